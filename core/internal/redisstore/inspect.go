package redisstore

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// maxHolders is how many holders Inspect lists.
const maxHolders = 1000

// The modes of the inspect script.
const (
	modeReport = ""
	modeForce  = "force"
)

// Inspect implements [driver.Inspector].
func (s *Store) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	info := driver.Info{Key: key.Name, Backend: s.name}
	reply, err := s.inspect(ctx, key, modeReport)
	if err != nil {
		return info, err
	}

	info.Waiters = int(reply.number(0))
	for _, entry := range element[[]any](reply, 1) {
		text, _ := entry.(string)
		_, ticket, _ := strings.Cut(text, " ") // it follows the lock mode
		info.Line = append(info.Line, driver.ReadTurn(ticket))
	}

	// The rest of the reply is the value and the remaining milliseconds of each holder.
	for i := 2; i+1 < len(reply); i += 2 {
		r, ours := parseValue(reply.text(i))
		info.Held, info.Foreign, info.Completed = r.kind != kindDone, !ours, r.kind == kindDone
		info.Answer, _ = strconv.Atoi(string(r.result)) // the script replaces a result by its length
		switch r.kind {
		case driver.Shared.String():
			info.Kind = driver.Shared
		case driver.Limited.String():
			info.Kind = driver.Limited
		}

		info.Holders = append(info.Holders, driver.Holder{
			Label: r.label, Note: r.note, Since: r.since, Count: 1,
			Remaining: time.Duration(reply.number(i+1)) * time.Millisecond,
		})
	}
	return info, nil
}

// ForceRelease implements [driver.Inspector].
func (s *Store) ForceRelease(ctx context.Context, key driver.Key) error {
	_, err := s.inspect(ctx, key, modeForce)
	return err
}

func (s *Store) inspect(ctx context.Context, key driver.Key, mode string) (reply, error) {
	r := newRequest(ctx, key)
	if err := s.prepare(r); err != nil {
		return nil, err
	}

	reply, err := s.run(s.scripts.inspect, r, mode, maxHolders, driver.MostInLine)
	if err != nil {
		return nil, err
	}
	if _, isReport := element[any](reply, 0).(int64); !isReport {
		err = reply.err(r)
	}
	return reply, err
}

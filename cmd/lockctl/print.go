package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/plain"
)

// jsonKey is a key in JSON output.
type jsonKey struct {
	Key    string `json:"key"`
	Quoted bool   `json:"quoted,omitempty"` // the key is not UTF-8, so Key is in quoted notation
}

func newJSONKey(key string) jsonKey {
	data := plain.KeyData(key)
	return jsonKey{Key: data, Quoted: data != key}
}

// entry is a lock in JSON output.
type entry struct {
	jsonKey
	Held      bool     `json:"held"`
	Completed bool     `json:"completed"`
	Foreign   bool     `json:"foreign"`
	Kind      string   `json:"kind"`
	Waiters   int      `json:"waiters"`          // a lower bound: one per engine except the holder's; -1 if unknown
	Line      []waiter `json:"line,omitempty"`   // the first 10 waiters
	Answer    int      `json:"answer,omitempty"` // size of the stored result in bytes
	Holders   []holder `json:"holders"`
	Similar   []hint   `json:"similar,omitempty"` // only for a free key
}

type holder struct {
	Label       string     `json:"label"`
	Request     string     `json:"request,omitempty"` // trace ID
	Since       *time.Time `json:"since,omitempty"`
	Remaining   float64    `json:"remaining"`
	Transferred bool       `json:"transferred,omitempty"` // and not yet resumed
}

type waiter struct {
	Label   string    `json:"label"`
	Request string    `json:"request,omitempty"` // trace ID
	Since   time.Time `json:"since"`
}

func describe(info core.Info, similar []hint) entry {
	e := entry{jsonKey: newJSONKey(info.Key), Held: info.Held, Completed: info.Completed, Foreign: info.Foreign, Kind: info.Kind.String(),
		Waiters: info.Waiters, Answer: info.Answer, Holders: []holder{}, Similar: similar}
	for _, h := range info.Holders {
		shown := holder{Label: h.Label, Request: plain.Request(h.Note), Remaining: h.Remaining.Seconds(), Transferred: h.Transferred}
		if !h.Since.IsZero() {
			shown.Since = &h.Since
		}
		e.Holders = append(e.Holders, shown)
	}
	for _, w := range info.Line {
		e.Line = append(e.Line, waiter{w.Label, plain.Request(w.Note), w.Since})
	}
	return e
}

var columns = []string{"KEY", "KIND", "HOLDER", "AGE", "LEFT", "WAIT", "REQUEST"}

// printLocks prints a table, limited to maxLines lines if that is above 0. Only in a terminal are
// columns shortened.
func printLocks(out io.Writer, all []core.Info, maxLines int) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "no locks")
		return err
	}
	rows := [][]string{columns}
	for _, info := range all {
		rows = append(rows, row(info))
	}

	width := math.MaxInt
	if isTerminal(out) {
		width, _ = terminalSize()
	}
	return printTable(out, rows, width, maxLines)
}

func row(info core.Info) []string {
	kind := info.Kind.String()
	switch {
	case info.Completed:
		kind = "done"
	case isTransferred(info):
		kind = "transferred"
	}
	var first core.Holder
	label := ""
	if len(info.Holders) > 0 {
		first = info.Holders[0]
		label = plain.Text(first.Label, 0)
	}
	if more := len(info.Holders) - 1; more > 0 {
		label += fmt.Sprintf(" +%d", more)
	}
	return []string{plain.Key(info.Key), kind, label, age(first.Since), plain.Duration(first.Remaining), waiters(info),
		cmp.Or(plain.Request(first.Note), "-")}
}

// isTransferred reports whether the key is held only for workers that have not resumed it yet.
func isTransferred(info core.Info) bool {
	return len(info.Holders) > 0 && !slices.ContainsFunc(info.Holders, func(h core.Holder) bool { return !h.Transferred })
}

func age(since time.Time) string {
	if since.IsZero() {
		return "?"
	}
	return plain.Duration(max(0, time.Since(since)))
}

func waiters(info core.Info) string {
	if info.Waiters < 0 {
		return "?"
	}
	return strconv.Itoa(info.Waiters)
}

// printLock prints all that is known about one key.
func printLock(out io.Writer, info core.Info) error {
	lines := [][2]string{{"key", plain.Key(info.Key)}, {"state", state(info)}}
	if info.Answer > 0 {
		lines = append(lines, [2]string{"stored", fmt.Sprintf("%d bytes, replayed to retries", info.Answer)})
	}
	if info.Held || info.Waiters > 0 {
		lines = append(lines, [2]string{"waiting", waiting(info)})
	}
	for _, h := range info.Holders {
		role := "holder"
		switch {
		case info.Completed:
			role = "done by"
		case h.Transferred:
			role = "sent by"
		}
		lines = append(lines, [2]string{}, [2]string{role, cmp.Or(plain.Text(h.Label, 0), "?")}, [2]string{"request", request(info, h.Note)},
			[2]string{"since", since(h.Since)}, [2]string{"left", plain.Duration(h.Remaining)})
	}
	for _, w := range info.Line {
		lines = append(lines, [2]string{}, [2]string{"waiter", cmp.Or(plain.Text(w.Label, 0), "?")}, [2]string{"request", request(info, w.Note)},
			[2]string{"since", since(w.Since)})
	}
	for _, line := range lines {
		if _, err := fmt.Fprintln(out, strings.TrimSpace(fmt.Sprintf("%-8s %s", line[0], line[1]))); err != nil {
			return err
		}
	}
	return nil
}

// waiting describes the waiters that Redis knows: the first of each engine, except the holder's.
func waiting(info core.Info) string {
	switch {
	case info.Waiters > 0:
		return fmt.Sprintf("at least %d", info.Waiters)
	case info.Waiters == 0:
		return "none in other processes"
	default:
		return "?"
	}
}

func state(info core.Info) string {
	switch {
	case info.Foreign:
		return "held by another library"
	case info.Completed:
		return "done: the work has completed, and the key is blocked for the time left"
	case isTransferred(info):
		return "transferred, " + info.Kind.String() + ": locked for the time left, unless a worker resumes it"
	case info.Held:
		return "held, " + info.Kind.String()
	default:
		return "free"
	}
}

// request returns the trace ID of a holder or waiter, or says how to get one.
func request(info core.Info, note string) string {
	switch trace := plain.Request(note); {
	case trace != "":
		return trace
	case info.Foreign:
		return "?"
	default:
		return "? (needs otellock.WithHolderLink in the service and a sampled trace)"
	}
}

func since(t time.Time) string {
	if t.IsZero() {
		return "?"
	}
	return t.Local().Format(time.DateTime) + " (" + age(t) + " ago)"
}

// printHints prints the command that shows each key, and its holder.
func (c *command) printHints(hints []hint) error {
	if len(hints) == 0 {
		return nil
	}
	fmt.Fprint(c.out, "\nSimilar keys that are held or done:\n\n")
	for _, h := range hints {
		command := c.invocation
		if h.Prefix != "" {
			command += "-prefix " + shellQuote(plain.KeyData(h.Prefix)) + " "
		}
		command += "show "
		if strings.HasPrefix(h.key, "-") {
			command += "-- " // Otherwise the key is parsed as a flag.
		}
		state := "held by "
		if h.Completed {
			state = "done by "
		}
		if _, err := fmt.Fprintf(c.out, "  %s   # %s\n", command+plain.Key(h.key), state+plain.Text(h.Label, 0)); err != nil {
			return err
		}
	}
	return nil
}

// shellQuote quotes text for a shell.
func shellQuote(text string) string {
	if strings.IndexFunc(text, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(":/._-@%+=,", r)
	}) < 0 {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

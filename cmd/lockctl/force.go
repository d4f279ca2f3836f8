package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/plain"
)

func (c *command) force(ctx context.Context, text string) error {
	info, err := c.find(ctx, text)
	switch {
	case err != nil:
		return err
	case isFree(info) && c.json:
		return notHeld(info.Key)
	case isFree(info):
		return errors.Join(c.printHints(c.findSimilar(ctx, info.Key)), notHeld(info.Key))
	}

	if !c.yes {
		if err := c.confirm(ctx, info); err != nil {
			return err
		}
	}
	if err := c.engine.ForceRelease(ctx, info.Key); err != nil {
		return err
	}

	if c.json {
		return c.encode(struct {
			Forced bool `json:"forced"`
			jsonKey
		}{true, newJSONKey(info.Key)})
	}
	if _, err := fmt.Fprintf(c.out, "%s: free\n", plain.Key(info.Key)); err != nil {
		return err
	}
	return c.printHints(c.findSimilar(ctx, info.Key))
}

// confirm shows the lock and returns nil if the user agrees to release it.
func (c *command) confirm(ctx context.Context, shown core.Info) error {
	prompt := c.out
	if c.json {
		prompt = c.stderr
	}
	if err := printLock(prompt, shown); err != nil {
		return err
	}

	consequence := "The holder keeps working until its next renewal fails, and another holder may start at once."
	if shown.Completed {
		consequence = "The stored result is deleted, and the next request runs the work again."
	}
	fmt.Fprintf(prompt, "\n%s\nForce the release? (yes/no) ", consequence)
	if c.readLine(ctx) != "yes" {
		return fmt.Errorf("%s: not released", plain.Key(shown.Key))
	}

	// The confirmation covers only the holder that was shown.
	switch now, err := c.inspect(ctx, shown.Key); {
	case err != nil:
		return err
	case isFree(now):
		return notHeld(shown.Key)
	case !sameHolders(shown, now):
		return fmt.Errorf("%s: not released, because the holder has changed", plain.Key(shown.Key))
	}
	return nil
}

// readLine reads a line of input. It returns "" if ctx ends first.
func (c *command) readLine(ctx context.Context) string {
	line := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(c.in).ReadString('\n')
		line <- strings.TrimSpace(text)
	}()
	select {
	case text := <-line:
		return text
	case <-ctx.Done():
		fmt.Fprintln(c.out)
		return ""
	}
}

// sameHolders reports whether a and b have the same state and holders. It ignores their order,
// which changes with every renewal.
func sameHolders(a, b core.Info) bool {
	sameState := a.Completed == b.Completed && a.Foreign == b.Foreign && a.Kind == b.Kind
	return sameState && slices.Equal(holderIDs(a), holderIDs(b))
}

func holderIDs(info core.Info) (all []string) {
	for _, h := range info.Holders {
		all = append(all, fmt.Sprintf("%d %q %q", h.Since.UnixNano(), h.Label, h.Note))
	}
	slices.Sort(all)
	return all
}

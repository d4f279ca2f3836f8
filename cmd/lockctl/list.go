package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core"
)

func (c *command) list(ctx context.Context, start string) error {
	all, err := c.locks(ctx, start)
	if err != nil && len(all) == 0 {
		return err
	}
	return errors.Join(c.print(all, 0), err) // One master of a Cluster may be down.
}

// watch lists the locks until it is interrupted, and keeps running through an outage. In a terminal
// each list replaces the previous one.
func (c *command) watch(ctx context.Context, start string) error {
	height := 0
	if !c.json && isTerminal(c.out) {
		_, height = terminalSize()
	}

	for round := 0; ; round++ {
		all, err := c.locks(ctx, start)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && len(all) == 0 && round == 0:
			return err
		}

		if height > 0 {
			fmt.Fprint(c.out, "\x1b[H\x1b[2J") // Move the cursor home and clear the screen.
		}
		if !c.json {
			fmt.Fprintf(c.out, "%s   %s, every %v\n\n", time.Now().Format(time.TimeOnly), c.address, c.every)
		}
		if err != nil {
			fmt.Fprintln(c.stderr, "lockctl:", err)
		}

		// A script would take a partial list for a complete one.
		isPrintable := err == nil || len(all) > 0 && !c.json
		if isPrintable {
			if err := c.print(all, height-4); err != nil {
				return err
			}
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(c.every):
		}
		if height == 0 && !c.json {
			fmt.Fprintln(c.out)
		}
	}
}

// print prints locks. A maxLines above 0 limits the table.
func (c *command) print(all []core.Info, maxLines int) error {
	if c.json {
		entries := make([]entry, 0, len(all))
		for _, info := range all {
			entries = append(entries, describe(info, nil))
		}
		return c.encode(entries)
	}
	return printLocks(c.out, all, maxLines)
}

func (c *command) encode(v any) error { return json.NewEncoder(c.out).Encode(v) }

package main

import (
	"encoding/json"
	"errors"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/plain"
)

const submission = `user\:7:Idempotency-Key\:a\\\:b`

func TestShow_PastedKeys(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		for _, key := range []string{submission, "POST /pay order:42", "a\xff\\:$(false)\n", "订单\u202e"} {
			mustAcquire(t, locks, key)
			throughShell, err := exec.Command("sh", "-c", "printf %s "+plain.Key(key)).Output()
			if err != nil {
				t.Fatal(err)
			}

			for source, text := range map[string]string{
				"ls or the debug page": plain.Key(key),
				"the same, in a shell": string(throughShell),
				"an error":             driver.Quote(key),
				"a log line":           strconv.Quote(plain.KeyData(key)),
				"redis-cli":            plain.Quote("shop:" + key),
				"redis-cli --raw":      "shop:" + key,
				"an older lockctl":     plain.Text(key, 0),
			} {
				for _, command := range []string{"show", "ls"} {
					if out, err := lockctl(t, addr, "", command, text); err != nil || !strings.Contains(out, plain.Key(key)) {
						t.Errorf("%s %s, from %s: %v\n%s", command, text, source, err, out)
					}
				}
			}
		}
	})
}

func TestForce_AmbiguousKey(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		for _, key := range []string{`a\\b`, `a\b`, "shop:1", "1"} {
			mustAcquire(t, locks, key)
		}
		if _, err := lockctl(t, addr, "", "-yes", "force", `a\\b`); err == nil || !strings.Contains(err.Error(), `'"a\\\\b"'`) {
			t.Errorf("two keys fit: %v", err)
		}
		for _, text := range []string{`"a\\\\b"`, "shop:1"} {
			if out, err := lockctl(t, addr, "", "-yes", "force", text); err != nil || !strings.HasPrefix(out, text+": free") {
				t.Errorf("force %s returned %v, want that key reported as free in:\n%s", text, err, out)
			}
		}
	})
}

func TestList_JoinedAndBinaryKeys(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		for _, key := range []string{submission, `cart\:1:user\:7`, `user\:70:cart\:1`, `superuser\:7:cart\:1`, "bin:\xfe", "bin:\xff"} {
			mustAcquire(t, locks, key)
		}
		for start, want := range map[string][]jsonKey{
			"user:7": {{Key: `cart\:1:user\:7`}, {Key: submission}},
			"bin:":   {{`"bin:\xfe"`, true}, {`"bin:\xff"`, true}},
		} {
			var got []jsonKey
			out, err := lockctl(t, addr, "", "-json", "ls", start)
			if err := errors.Join(err, json.Unmarshal([]byte(out), &got)); err != nil || !slices.Equal(got, want) {
				t.Errorf("ls %s: %+v, %v; want %+v", start, got, err, want)
			}
		}
	})
}

package redisconn_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// Envoy stays up while Redis is down, and replies in its place.
func TestOutage_BehindEnvoy(t *testing.T) {
	for reply, isOutage := range map[string]bool{
		"no upstream host": true,
		"upstream failure": false, // one connection has failed, and the command may have been executed
	} {
		store := open(t, clientOfFailingProxy(t, reply))
		shared := hold("k")
		shared.Kind = driver.Shared

		for _, err := range []error{
			errorOf(store.Acquire(t.Context(), hold("k"))),
			errorOf(store.Acquire(t.Context(), shared)),
			errorOf(store.Extend(t.Context(), hold("k"))),
			release(store, hold("k")),
		} {
			want(t, err, driver.ErrUnavailable)
			wantText(t, err, reply)
			if driver.IsOutage(err) != isOutage {
				t.Errorf("%v: want outage %v", err, isOutage)
			}
		}
	}
}

// clientOfFailingProxy returns a client whose server replies to every command with an error.
func clientOfFailingProxy(t *testing.T, reply string) *redis.Client {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	must(t, err)
	rdb := redis.NewClient(&redis.Options{Addr: listener.Addr().String()})
	t.Cleanup(func() {
		rdb.Close()
		listener.Close()
	})

	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go failCommands(conn, "-"+reply+"\r\n")
		}
	}()
	return rdb
}

func failCommands(conn net.Conn, reply string) {
	defer conn.Close()
	for in := bufio.NewReader(conn); ; {
		args, err := readCommand(in)
		if err != nil {
			return
		}

		if keys := len(args) - 1; args[0] == "MGET" { // Envoy splits it, and reports each key's error
			fmt.Fprintf(conn, "*%d\r\n%s", keys, strings.Repeat(reply, keys))
		} else {
			fmt.Fprint(conn, reply)
		}
	}
}

func readCommand(in *bufio.Reader) (args []string, err error) {
	var count, size int
	if _, err := fmt.Fscanf(in, "*%d\n", &count); err != nil {
		return nil, err
	}
	for range count {
		if _, err := fmt.Fscanf(in, "$%d\n", &size); err != nil {
			return nil, err
		}
		arg := make([]byte, size+len("\r\n"))
		if _, err := io.ReadFull(in, arg); err != nil {
			return nil, err
		}
		args = append(args, string(arg[:size]))
	}
	return args, nil
}

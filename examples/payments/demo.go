package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/latchkit/latchkit/examples/internal/demo"
)

// The arguments of an instance.
const (
	withoutSQLLock  = "Without sqllock"
	withSQLLock     = "With sqllock"
	killAfterCommit = "kill"
	stayAlive       = "stay"
)

func demonstrate(ctx context.Context, out io.Writer, cfg config, db *store) error {
	for _, protection := range []string{withoutSQLLock, withSQLLock} {
		fmt.Fprintln(out, protection)
		if err := crashAndRetry(ctx, out, cfg, db, protection); err != nil {
			return err
		}
	}
	return nil
}

// crashAndRetry sends a payment to an instance that dies after the commit, and again to another.
func crashAndRetry(ctx context.Context, out io.Writer, cfg config, db *store, protection string) error {
	order, key := time.Now().UnixMicro(), rand.Text()
	if err := db.createOrder(ctx, order, 100_00); err != nil {
		return err
	}

	a, addrA, err := startInstance(cfg, protection, killAfterCommit)
	if err != nil {
		return err
	}
	defer a.Kill()
	if status, body, err := postPayment(ctx, addrA, fmt.Sprint(order), key, `{"cents": 2500}`); err == nil {
		return fmt.Errorf("instance A responded instead of dying: %d %s", status, body)
	}
	fmt.Fprintln(out, "  The client pays 25.00. Instance A commits, and is killed before it responds.")

	b, addrB, err := startInstance(cfg, protection, stayAlive)
	if err != nil {
		return err
	}
	status, _, err := postPayment(ctx, addrB, fmt.Sprint(order), key, `{"cents": 2500}`)
	if err := errors.Join(err, b.Stop()); err != nil {
		return err
	}
	fmt.Fprintf(out, "  The client retries on instance B: %d %s\n", status, http.StatusText(status))

	var charges, cents int64
	err = db.QueryRowContext(ctx, `SELECT count(*), coalesce(sum(cents), 0) FROM example_charges WHERE order_id = $1`, order).Scan(&charges, &cents)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "  Charges: %d, in total %d.%02d\n\n", charges, cents/100, cents%100)
	return nil
}

func startInstance(cfg config, protection, afterCommit string) (_ *demo.Process, addr string, err error) {
	process, err := demo.Start(cfg.redisAddr, cfg.postgresURL, cfg.sqliteFile, protection, afterCommit)
	if err != nil {
		return nil, "", err
	}
	line, err := process.Line()
	if err != nil {
		process.Kill()
		return nil, "", fmt.Errorf("an instance did not start: %w", err)
	}
	return process, strings.TrimPrefix(line, "Listening on "), nil
}

// runInstance is the main function of a process that startInstance has started.
func runInstance(ctx context.Context, out io.Writer, args []string) error {
	cfg := config{listenAddr: "127.0.0.1:0", redisAddr: args[0], postgresURL: args[1], sqliteFile: args[2]}
	protection, afterCommit := args[3], args[4]

	db, err := openStore(ctx, cfg)
	if err != nil {
		return err
	}
	defer db.Close()

	pay := db.pay
	if protection == withoutSQLLock {
		pay = db.payWithoutRecord
	}
	return serve(ctx, out, cfg, db, func(ctx context.Context, order, cents int64) (payment, error) {
		paid, err := pay(ctx, order, cents)
		if err == nil && afterCommit == killAfterCommit {
			err = killThisProcess()
		}
		return paid, err
	})
}

// payWithoutRecord relies on the locks and the stored response alone.
func (s *store) payWithoutRecord(ctx context.Context, order, cents int64) (payment, error) {
	tx, err := s.BeginTx(ctx, nil)
	if err != nil {
		return payment{}, err
	}
	defer func() { _ = tx.Rollback() }()

	paid, err := charge(ctx, tx, order, cents)
	if err != nil {
		return payment{}, err
	}
	return paid, tx.Commit()
}

// killThisProcess is kill -9. It returns only if that fails.
func killThisProcess() error {
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	if err := self.Kill(); err != nil {
		return err
	}
	select {}
}

func postPayment(ctx context.Context, addr, order, key, body string) (status int, response string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/orders/"+order+"/payments", strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	request.Header.Set("Idempotency-Key", key)
	request.Close = true

	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer reply.Body.Close()

	text, err := io.ReadAll(reply.Body)
	return reply.StatusCode, string(text), err
}

//go:build unix

package sqltest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// DistantOptions are the delays of a [Distant].
type DistantOptions struct {
	// RoundTrip is the time to [Distant.Socket] and back.
	RoundTrip time.Duration
	// Commit is how long a commit waits for the standby.
	Commit time.Duration
	// Sleep is passed to the proxies as [Delay.Sleep].
	Sleep func(time.Duration)
}

// Distant is a PostgreSQL like a managed one: it is some milliseconds away, and commits wait for a
// synchronous standby. A commit that writes nothing, or has synchronous_commit=off, does not wait.
type Distant struct {
	// Primary and Standby are reached without delay at their own sockets. While the standby is down,
	// commits on the primary block. Commits on a promoted standby do not wait.
	Primary, Standby *Server

	socket string
	stops  []func() // in the order of their starts
}

// StartDistantPostgres starts an empty PostgreSQL and its standby, and returns once that is
// synchronous.
func StartDistantPostgres(opts DistantOptions) (*Distant, error) {
	d := new(Distant)
	if err := d.start(opts); err != nil {
		d.Stop()
		return nil, err
	}
	return d, nil
}

// Socket returns the path of the Unix socket at which the primary is a round trip away.
func (d *Distant) Socket() string { return d.socket }

// Stop ends the servers and the proxies, and removes their files.
func (d *Distant) Stop() {
	for _, stop := range slices.Backward(d.stops) {
		stop()
	}
	d.stops = nil
}

func (d *Distant) start(opts DistantOptions) (err error) {
	// On the command line the setting applies from the first commit on, and the standby does not copy it.
	if d.Primary, err = startPostgres(PostgresOptions{}, "synchronous_standby_names=*"); err != nil {
		return err
	}
	d.stops = append(d.stops, d.Primary.Stop)

	if d.socket, err = d.startProxy("clients", opts.RoundTrip, opts.Sleep); err != nil {
		return err
	}
	replication, err := d.startProxy("replication", opts.Commit, opts.Sleep)
	if err != nil {
		return err
	}

	d.Standby, err = startPostgresStandby(d.Primary,
		"primary_conninfo=user=postgres host="+filepath.Dir(replication),
		"wal_retrieve_retry_interval=100ms") // to reconnect soon after a crash of the primary
	if err != nil {
		return err
	}
	d.stops = append(d.stops, d.Standby.Stop)

	return d.awaitSynchronous()
}

// startProxy returns a socket in a new folder, at which the primary is roundTrip away.
func (d *Distant) startProxy(folder string, roundTrip time.Duration, sleep func(time.Duration)) (socket string, err error) {
	socket = filepath.Join(d.Primary.dir, folder, PostgresSocketName)
	if err := os.Mkdir(filepath.Dir(socket), 0o755); err != nil {
		return "", err
	}

	stop, err := Delay{
		Network: "unix", Listen: socket, Upstream: d.Primary.socket,
		Requests: roundTrip / 2, Replies: roundTrip / 2, Sleep: sleep,
	}.Start()
	if err != nil {
		return "", err
	}
	d.stops = append(d.stops, stop)

	return socket, os.Chmod(socket, 0o777) // the standby may run as another user
}

func (d *Distant) awaitSynchronous() error {
	const query = `SELECT state, sync_state FROM pg_stat_replication`
	for deadline := time.Now().Add(startTimeout); ; time.Sleep(10 * time.Millisecond) {
		state, err := d.Primary.psql(d.Primary.socket, query)
		switch {
		case err != nil:
			return err
		case state == "streaming|sync":
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("the standby is not synchronous after %s: its state is %q", startTimeout, state)
		}
	}
}

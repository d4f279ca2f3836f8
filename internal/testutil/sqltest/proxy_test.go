package sqltest

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestDelay_ChunksWaitTogether(t *testing.T) {
	const delay = time.Hour
	var waits []time.Duration
	sent := make(chan struct{})
	proxy := Delay{Sleep: func(d time.Duration) {
		<-sent
		waits = append(waits, d)
	}}

	// A write to a pipe returns only when it has been read, so both are read while the first waits.
	client, from := net.Pipe()
	to, server := net.Pipe()
	go proxy.forward(to, from, delay)
	client.Write([]byte("one "))
	client.Write([]byte("two"))
	client.Close()
	close(sent)

	if got, err := io.ReadAll(server); string(got) != "one two" || err != nil {
		t.Errorf("the server read %q and got error %v, want %q", got, err, "one two")
	}
	if len(waits) != 2 || waits[1] > delay || waits[1] < delay-time.Minute {
		t.Errorf("the chunks waited for %v, want the rest of %s for each of two", waits, delay)
	}
}

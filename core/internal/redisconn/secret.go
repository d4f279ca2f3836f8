package redisconn

import (
	"sync/atomic"
	"time"
)

// Secret is a command argument that hooks must not print. They see "?".
//
// It also shows whether and when its command was written, because go-redis calls MarshalBinary each
// time it does that.
type Secret struct {
	value  []byte
	clock  *writeClock // notified of writes; may be nil
	writes atomic.Int32
}

// NewSecret returns value as a secret argument.
func NewSecret(value []byte) *Secret { return &Secret{value: value} }

// MarshalBinary implements [encoding.BinaryMarshaler].
func (s *Secret) MarshalBinary() ([]byte, error) {
	s.writes.Add(1)
	if s.clock != nil {
		s.clock.noteWrite()
	}
	return s.value, nil
}

func (*Secret) String() string   { return "?" }
func (*Secret) GoString() string { return "?" }

// writeClock measures how long it takes a pipeline to get a connection and begin to write.
type writeClock struct {
	started time.Time    // set before go-redis is called
	written atomic.Int64 // the time from started to the first write; 0 until then
}

func (c *writeClock) noteWrite() {
	if c.written.Load() == 0 {
		c.written.Store(int64(max(time.Since(c.started), 1)))
	}
}

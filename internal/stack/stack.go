// Package stack starts goroutines that call go-redis.
package stack

// Go runs f on a new goroutine whose stack is already large enough for a go-redis call. Otherwise
// the stack would grow and be copied several times, which costs 2 to 4 % of an uncontended lock.
func Go(f func()) {
	go func() {
		_ = grow(0)
		f()
	}()
}

//go:noinline
func grow(i uint8) byte {
	var room [8 << 10]byte
	return room[i]
}

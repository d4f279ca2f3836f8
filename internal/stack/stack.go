// Package stack starts goroutines that make a trip through go-redis.
package stack

// Go runs f in a goroutine whose stack has room for such a trip. It would grow all the same, several times, and copy each time what is
// on it: that costs a lone caller 2 to 4 % of a lock's time.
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

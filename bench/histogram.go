package main

import (
	"math"
	"math/bits"
	"time"
)

// bucketBits makes a bucket at most 1/128 as wide as its durations are long, so that a ratio of two
// quantiles is good to about 1 %.
const bucketBits = 7

// histogram counts durations. Recording one costs about as much as reading the clock.
type histogram struct {
	Counts []uint32
	Max    time.Duration
}

func (h *histogram) add(d time.Duration) {
	i := bucketOf(d)
	h.grow(i + 1)
	h.Counts[i]++
	h.Max = max(h.Max, d)
}

func (h *histogram) merge(other histogram) {
	h.grow(len(other.Counts))
	for i, n := range other.Counts {
		h.Counts[i] += n
	}
	h.Max = max(h.Max, other.Max)
}

func (h *histogram) grow(buckets int) {
	if missing := buckets - len(h.Counts); missing > 0 {
		h.Counts = append(h.Counts, make([]uint32, missing)...)
	}
}

// quantileMillis returns the quantile q in milliseconds, or NaN if the histogram is empty.
func (h histogram) quantileMillis(q float64) float64 {
	var total uint64
	for _, n := range h.Counts {
		total += uint64(n)
	}
	if total == 0 {
		return math.NaN()
	}

	rank := uint64(q * float64(total))
	for i, n := range h.Counts {
		if uint64(n) > rank {
			return min(middleOf(i), h.Max).Seconds() * 1e3
		}
		rank -= uint64(n)
	}
	return h.Max.Seconds() * 1e3
}

// bucketOf keeps the bucketBits bits after the leading one, like a floating-point number.
func bucketOf(d time.Duration) int {
	n := uint64(max(d, 0))
	shift := max(bits.Len64(n)-bucketBits-1, 0)
	return shift<<bucketBits + int(n>>shift)
}

func middleOf(bucket int) time.Duration {
	shift := max(bucket>>bucketBits-1, 0)
	lowest := (bucket - shift<<bucketBits) << shift
	return time.Duration(lowest + 1<<shift/2)
}

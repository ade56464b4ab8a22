package userlimit

import "time"

// bucket is a token bucket, kept as the time at which it will be full again. The zero bucket is full.
type bucket struct{ fullAt time.Time }

// take removes what the bucket gains in d.
func (b *bucket) take(now time.Time, d time.Duration) {
	if b.fullAt.Before(now) {
		b.fullAt = now
	}
	b.fullAt = b.fullAt.Add(d)
}

// wait returns how long the bucket remains empty, or 0 if it is not. It holds what it gains in burst.
func (b *bucket) wait(now time.Time, burst time.Duration) time.Duration {
	if left := b.fullAt.Sub(now); left >= burst {
		return left - burst + 1
	}
	return 0
}

func (b *bucket) isFull(now time.Time) bool { return !b.fullAt.After(now) }

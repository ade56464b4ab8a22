package memlimit

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/kvnode/kvnode/kv"
)

const (
	// smallBytes is the size up to which a reservation may use the last part of the room, so that
	// large requests cannot crowd out ordinary ones.
	smallBytes = 64 << 10
	// maxWait is how long Reserve waits for room. A request may wait a few times, and must still be
	// refused within a second.
	maxWait = 300 * time.Millisecond
	// recheckInterval is how often it looks again, since gauges and the collector free memory silently.
	recheckInterval = 50 * time.Millisecond
)

// errNoRoom is created once, since a node that is short of memory may refuse very many requests.
var errNoRoom = fmt.Errorf("%w: the node has no memory free for this now (see --max-memory)", kv.ErrOverloaded)

// TryReserve reserves memory for work in progress, to be returned with Release. If there is no room,
// it returns an error that wraps kv.ErrOverloaded.
func (l *Limit) TryReserve(bytes int64) error {
	if l == nil || l.take(bytes) {
		return nil
	}
	return l.refuse(bytes)
}

// Reserve is TryReserve, but waits up to 0.3 s for other work to finish. A caller that holds
// a reservation already may wait for others that do the same, so it should ask for all at once.
// An end user waits longer; see [WithUser].
func (l *Limit) Reserve(ctx context.Context, bytes int64) error {
	if l == nil {
		return nil
	}
	mustQueue := bytes > smallBytes && l.queue.length.Load() > 0 && UserOf(ctx) != nil
	if !mustQueue && l.take(bytes) {
		return nil
	}
	if u := UserOf(ctx); u != nil {
		return l.reserveInTurn(ctx, u, bytes)
	}
	l.numWaiting.Add(1)
	defer l.numWaiting.Add(-1)
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	for {
		released := l.nextRelease()
		if l.take(bytes) {
			return nil
		}
		if bytes > l.room(bytes) {
			return l.refuse(bytes)
		}
		select {
		case <-released:
		case <-time.After(recheckInterval):
		case <-timer.C:
			return l.refuse(bytes)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Force counts memory that cannot be refused, to be returned with Release. Other work gets less.
func (l *Limit) Force(bytes int64) {
	if l != nil {
		l.reserved.Add(bytes)
	}
}

// Release returns reserved memory.
func (l *Limit) Release(bytes int64) {
	if l != nil {
		l.reserved.Add(-bytes)
		l.wakeWaiters()
	}
}

// Room returns the largest reservation that would succeed if there were no others.
func (l *Limit) Room() int64 { return l.room(math.MaxInt64) }

// NumRefused returns the number of reservations that were refused.
func (l *Limit) NumRefused() uint64 {
	if l == nil {
		return 0
	}
	return l.numRefused.Load()
}

// NumShortages returns a number that grows with each refusal, and while end users are kept waiting.
func (l *Limit) NumShortages() uint64 {
	if l == nil {
		return 0
	}
	return l.numRefused.Load() + l.numDelayed.Load()
}

// IsCrowded reports whether data, caches and connections leave less room than work in progress always gets. That work
// then takes memory which is meant for garbage.
func (l *Limit) IsCrowded() bool {
	limit := l.Bytes()
	return limit > 0 && l.untracked(limit) < limit/8
}

func (l *Limit) untracked(limit int64) int64 {
	return limit - limit/4 - programBytes - l.tracked.Load()
}

func (l *Limit) take(bytes int64) bool {
	if bytes > smallBytes && l.Bytes() > 0 {
		if l.Refresh(); l.process != nil && l.process.IsShortOfMemory() {
			return false
		}
	}
	room := l.room(bytes)
	for {
		reserved := l.reserved.Load()
		if bytes > room-reserved {
			return false
		}
		if l.reserved.CompareAndSwap(reserved, reserved+bytes) {
			return true
		}
	}
}

// room returns how much may be reserved in all, for a reservation of this size. An eighth of the
// limit is available at a full node. Data in the reserve take up to half of that, and the rest remains
// even if they are above the limit, so that users can read and free space.
func (l *Limit) room(bytes int64) int64 {
	limit := l.Bytes()
	if limit == 0 {
		return math.MaxInt64
	}
	inReserve := min(max(0, l.data.Load()-limit/2), limit/16)
	room := max(limit/8-inReserve, l.untracked(limit))
	if bytes > smallBytes {
		room -= limit / 64
	}
	return room
}

func (l *Limit) refuse(bytes int64) error {
	l.numRefused.Add(1)
	if room := l.room(bytes); bytes > room {
		return fmt.Errorf("%w: this needs %d MiB of memory, and the node has %d MiB for requests (see --max-memory)",
			kv.ErrOverloaded, (bytes+1<<20-1)>>20, room>>20)
	}
	return errNoRoom
}

// nextRelease returns a channel that is closed when there may be more room.
func (l *Limit) nextRelease() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.released == nil {
		l.released = make(chan struct{})
	}
	return l.released
}

func (l *Limit) wakeWaiters() {
	if l.numWaiting.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.released != nil {
		close(l.released)
		l.released = nil
	}
}

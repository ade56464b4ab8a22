package memlimit

// End users queue for memory.
//
// Other clients are refused quickly, so that they slow down or try another node. A stranger who ignores refusals
// would then get the memory that the others give up. So an end user's reservation waits, and no other end user's
// can take its turn:
//
//   - The order is that of arrival, but each is put back in proportion to all that its user holds and waits for.
//     A small request thus overtakes those of a greedy user, but not for ever.
//   - Users who wait may already hold memory, such as the bodies of their requests. If that alone leaves no room
//     for the first in the queue, they would wait for each other, so the greediest is refused.

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxQueueWait is how long an end user's reservation waits.
	MaxQueueWait = 15 * time.Second
	// delayPerByte puts a reservation back by about a second for each MiB.
	delayPerByte = time.Microsecond
)

// User is an end user. All requests of one user share it.
type User struct {
	// Held is the memory of the user's requests in progress. Whoever admits them keeps it up to date.
	Held atomic.Int64
}

type userKey struct{}

// WithUser returns a context with which [Limit.Reserve] waits for the user's turn.
func WithUser(ctx context.Context, u *User) context.Context {
	return context.WithValue(ctx, userKey{}, u)
}

// UserOf returns what WithUser has set, or nil.
func UserOf(ctx context.Context) *User {
	u, _ := ctx.Value(userKey{}).(*User)
	return u
}

// queue has the reservations that wait. The limits on requests bound its length.
type queue struct {
	length atomic.Int32

	mu      sync.Mutex
	waiters []*waiter // sorted by due
}

type waiter struct {
	user  *User
	bytes int64
	due   time.Time
	// refused is closed to end a deadlock.
	refused chan struct{}
}

// ReserveAfterOwn is Reserve, but first lets an end user's other reservations leave the queue. It is for loading a value,
// whose response then queues again. If all the user's loads went before those, their values would wait there uncounted.
func (l *Limit) ReserveAfterOwn(ctx context.Context, bytes int64) error {
	for began := time.Now(); l != nil && l.queue.has(UserOf(ctx)); {
		if time.Since(began) >= MaxQueueWait {
			return l.refuse(bytes)
		}
		select {
		case <-time.After(recheckInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return l.Reserve(ctx, bytes)
}

func (l *Limit) reserveInTurn(ctx context.Context, u *User, bytes int64) error {
	l.numWaiting.Add(1)
	defer l.numWaiting.Add(-1)
	w, began := l.queue.add(u, bytes), time.Now()
	defer l.wakeWaiters()
	defer l.queue.remove(w)
	for {
		released := l.nextRelease()
		isFirst := l.queue.isFirst(w)
		if hasTurn := isFirst || bytes <= smallBytes; hasTurn && l.take(bytes) {
			return nil
		}
		waited := time.Since(began)
		if bytes > l.room(bytes) || waited >= MaxQueueWait {
			return l.refuse(bytes)
		}
		if isFirst && waited >= maxWait {
			l.numDelayed.Add(1)
			l.queue.endDeadlock(l.room(bytes) - bytes)
		}
		select {
		case <-released:
		case <-time.After(recheckInterval):
		case <-w.refused:
			return l.refuse(bytes)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (q *queue) add(u *User, bytes int64) *waiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	demand := u.Held.Load() + bytes
	for _, other := range q.waiters {
		if other.user == u {
			demand += other.bytes
		}
	}
	w := &waiter{user: u, bytes: bytes, due: time.Now().Add(time.Duration(demand) * delayPerByte), refused: make(chan struct{})}
	at := slices.IndexFunc(q.waiters, func(other *waiter) bool { return other.due.After(w.due) })
	if at < 0 {
		at = len(q.waiters)
	}
	q.waiters = slices.Insert(q.waiters, at, w)
	q.length.Add(1)
	return w
}

func (q *queue) remove(w *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiters = slices.DeleteFunc(q.waiters, func(other *waiter) bool { return other == w })
	q.length.Add(-1)
}

func (q *queue) has(u *User) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.waiters, func(w *waiter) bool { return w.user == u })
}

func (q *queue) isFirst(w *waiter) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiters) > 0 && q.waiters[0] == w
}

// endDeadlock refuses the last reservation of the user who holds most, if all who wait hold more than maxHeld.
func (q *queue) endDeadlock(maxHeld int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var total, most int64
	greediest, isCounted := -1, map[*User]bool{}
	for i, w := range slices.Backward(q.waiters) {
		if isCounted[w.user] {
			continue
		}
		isCounted[w.user] = true
		held := w.user.Held.Load()
		total += held
		if held > most {
			greediest, most = i, held
		}
	}
	if greediest >= 0 && total > maxHeld {
		close(q.waiters[greediest].refused)
		q.waiters = slices.Delete(q.waiters, greediest, greediest+1)
	}
}

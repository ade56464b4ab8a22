package httpserver

// A stranger could open connections until a node has no more, and keep them open without a request that any limit
// would count. So a node with issuers makes room for a new connection by closing an unused one. It spares those on
// which a user from the users file has logged in.

import (
	"cmp"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	// searchInterval is the least time between two searches for unused connections.
	searchInterval = 50 * time.Millisecond
	// minUnusedTime leaves a connection time to send its request, or to receive the end of a response.
	minUnusedTime = 100 * time.Millisecond
	// New connections, and sparedPerUser of each user, are the last to be closed until they have been unused for
	// sparedTime. Browsers open as many.
	sparedPerUser = 6
	sparedTime    = 5 * time.Second
	// maxUncountedStreams is how many streams of HTTP/2 a connection in use may have that no user's limit counts. Otherwise
	// one watch would protect a hundred stalled requests for /healthz, each of which counts as a connection.
	maxUncountedStreams = 4
)

// use is how a connection has been used. It is safe for concurrent use.
type use struct {
	// numRequests counts the requests in progress that have logged in.
	numRequests atomic.Int32
	// numStreams counts the open streams of HTTP/2.
	numStreams atomic.Int32
	// last is when the connection was accepted, or such a request ended, as a result of sinceStart.
	last      atomic.Int64
	isTrusted atomic.Bool
	// isGone is set once the connection has been evicted, or has ended by itself.
	isGone atomic.Bool
	// hasServed is set once such a request has ended.
	hasServed atomic.Bool
	// user is a hash of the name of its last end user.
	user atomic.Uint64
}

// mayBeEvicted reports whether the connection has been unused since a time, or is mostly used without a login.
func (u *use) mayBeEvicted(unusedSince int64) bool {
	if u.isTrusted.Load() || u.isGone.Load() {
		return false
	}
	numRequests := u.numRequests.Load()
	isUnused := numRequests == 0 && u.last.Load() <= unusedSince
	return isUnused || u.numStreams.Load() > numRequests+maxUncountedStreams
}

// sinceStart returns a monotonic time.
func (all *connections) sinceStart() int64 { return int64(time.Since(all.began)) }

// beginUse marks a connection as in use by a request, until endUse. It returns nil if that needs no end.
func (c *connection) beginUse(user access.Session) *use {
	switch {
	case c == nil || c.use == nil:
	case user.IsEndUser():
		c.use.numRequests.Add(1)
		c.use.user.Store(xxh3.HashString(user.Name()))
		return c.use
	case !c.use.isTrusted.Load():
		c.use.isTrusted.Store(true)
	}
	return nil
}

func (all *connections) endUse(u *use) {
	u.last.Store(all.sinceStart())
	u.hasServed.Store(true)
	u.numRequests.Add(-1)
}

// add is gateway.Connections.Add, but closes another connection if that makes room.
func (all *connections) add() (isWithinLimit, mayAnswer bool) {
	isWithinLimit, mayAnswer = all.limit.Add()
	if !all.users.HasIssuers() || isWithinLimit && !all.limit.AreCrowded() {
		return isWithinLimit, mayAnswer
	}
	sockets := all.evictor.choose(&all.open, all.sinceStart(), !isWithinLimit)
	for _, socket := range sockets {
		_ = socket.Close() // this waits for the goroutine that reads from it
	}
	hasMadeRoom := len(sockets) > 0
	return isWithinLimit || hasMadeRoom, mayAnswer || hasMadeRoom
}

// evictor has the connections that may be closed. One search serves many evictions, because a search for each would
// make all new connections wait during a flood.
type evictor struct {
	mu sync.Mutex // guards the fields below
	// nextSearch is a result of sinceStart.
	nextSearch int64
	// A request may be on its way on a spared connection: its first, or the next of a user who has few. Closing that
	// would fail a write, so it is done only at the limit, and when none that was left open remains.
	leftOpen, spared candidates
}

// choose returns the sockets that the caller must close for one new connection.
func (e *evictor) choose(open *sync.Map, now int64, isAtLimit bool) []io.Closer {
	e.mu.Lock()
	defer e.mu.Unlock()
	if now >= e.nextSearch {
		e.searchLocked(open, now)
	}
	if !isAtLimit {
		return e.leftOpen.take(2) // a second one, so that their number falls
	}
	if sockets := e.leftOpen.take(1); len(sockets) > 0 {
		return sockets
	}
	return e.spared.take(1)
}

func (e *evictor) searchLocked(open *sync.Map, now int64) {
	unusedSince := now - int64(minUnusedTime)
	var found candidates
	for _, value := range open.Range {
		if c, _ := value.(*connection); c.use.mayBeEvicted(unusedSince) {
			found = append(found, candidate{use: c.use, socket: c.socket, unusedSince: c.use.last.Load()})
		}
	}
	slices.SortFunc(found, func(a, b candidate) int { return cmp.Compare(b.unusedSince, a.unusedSince) })

	e.nextSearch = now + int64(searchInterval)
	e.leftOpen, e.spared = nil, nil
	numIdle := map[uint64]int{}
	for _, c := range found {
		var isOneOfMany bool
		if c.use.hasServed.Load() {
			user := c.use.user.Load()
			numIdle[user]++
			isOneOfMany = numIdle[user] > sparedPerUser
		}
		if isOneOfMany || c.use.mayBeEvicted(unusedSince-int64(sparedTime)) {
			e.leftOpen = append(e.leftOpen, c)
		} else {
			e.spared = append(e.spared, c)
		}
	}
}

// candidate is a connection that was unused at the last search.
type candidate struct {
	use         *use
	socket      io.Closer
	unusedSince int64
}

// candidates are sorted so that the least recently used is the last.
type candidates []candidate

// take removes up to n of the least recently used connections that are still unused, and returns their sockets.
func (all *candidates) take(n int) (sockets []io.Closer) {
	for len(*all) > 0 && len(sockets) < n {
		last := len(*all) - 1
		c := (*all)[last]
		*all = slices.Delete(*all, last, last+1)
		if c.use.mayBeEvicted(c.unusedSince) && !c.use.isGone.Swap(true) {
			sockets = append(sockets, c.socket)
		}
	}
	return sockets
}

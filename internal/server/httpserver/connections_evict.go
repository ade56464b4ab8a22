package httpserver

// A stranger could open connections until a node has no more, and keep them open without a request that any limit
// would count. So a node with issuers makes room for a new connection by closing an unused one. It spares those on
// which a user from the users file has logged in.

import (
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	// evictionSample is the number of unused connections among which the least recently used is closed.
	evictionSample = 32
	// minUnusedTime leaves a connection time to send its request, or to receive the end of a response.
	minUnusedTime = 100 * time.Millisecond
	// A user keeps sparedPerUser connections for sparedTime, unless the node is at its limit. Browsers open as many.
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
	last                 atomic.Int64
	isTrusted, isEvicted atomic.Bool
	// hasServed is set once such a request has ended.
	hasServed atomic.Bool
	// user is a hash of the name of its last end user.
	user atomic.Uint64
}

// mayBeEvicted reports whether the connection has been unused since a time, or is mostly used without a login.
func (u *use) mayBeEvicted(unusedSince int64) bool {
	if u.isTrusted.Load() || u.isEvicted.Load() {
		return false
	}
	numRequests := u.numRequests.Load()
	isUnused := numRequests == 0 && u.last.Load() <= unusedSince
	return isUnused || u.numStreams.Load() > numRequests+maxUncountedStreams
}

// leftOpen returns a test for one search. It is mayBeEvicted, but spares a connection on which a request may be on its way:
// its first, or the next of a user who has few. Closing that would fail a write.
func leftOpen() func(u *use, unusedSince int64) bool {
	numIdle := map[uint64]int{}
	return func(u *use, unusedSince int64) bool {
		if !u.hasServed.Load() || !u.mayBeEvicted(unusedSince) {
			return false
		}
		user := u.user.Load()
		numIdle[user]++
		return numIdle[user] > sparedPerUser || u.mayBeEvicted(unusedSince-int64(sparedTime))
	}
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
	if !all.users.HasIssuers() {
		return isWithinLimit, mayAnswer
	}
	if !isWithinLimit && all.evictOne((*use).mayBeEvicted) {
		return true, true
	}
	if all.limit.AreCrowded() && all.evictOne(leftOpen()) {
		all.evictOne(leftOpen()) // a second one, so that their number falls
	}
	return isWithinLimit, mayAnswer
}

func (all *connections) evictOne(isCandidate func(u *use, unusedSince int64) bool) bool {
	var oldest *connection
	sampled, unusedSince := 0, all.sinceStart()-int64(minUnusedTime)
	all.open.Range(func(_, value any) bool {
		c, _ := value.(*connection)
		if !isCandidate(c.use, unusedSince) {
			return true
		}
		if oldest == nil || c.use.last.Load() < oldest.use.last.Load() {
			oldest = c
		}
		sampled++
		return sampled < evictionSample
	})
	if oldest == nil || oldest.use.isEvicted.Swap(true) {
		return false
	}
	_ = oldest.socket.Close()
	return true
}

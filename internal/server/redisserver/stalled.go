package redisserver

// Closing the connections that hold too much memory.

import (
	"fmt"
	"sync/atomic"
	"time"
)

const (
	checkInterval = 200 * time.Millisecond
	// stalledAfter is how long a client may take to send or receive keptBufferBytes of something large,
	// while others need the memory.
	stalledAfter = 2 * time.Second
	// deadlockedAfter applies if a memory limit has paused the reading, since the client may be waiting
	// for that before it reads.
	deadlockedAfter = 10 * time.Second
)

// stallCheck is the state of a timer that runs only while connections wait for their clients.
type stallCheck struct {
	isDue      atomic.Bool
	numRefused atomic.Uint64 // by the limit, at the last check
}

// watchForStalls is called when a connection has begun to wait for its client.
func (s *Server) watchForStalls() {
	if s.usage.isLimited() && !s.isClosing.Load() && s.stalls.isDue.CompareAndSwap(false, true) {
		time.AfterFunc(checkInterval, s.closeStalled)
	}
}

func (s *Server) closeStalled() {
	s.stalls.isDue.Store(false)
	numRefused, isAnyWaiting := s.cfg.Memory.NumRefused(), false
	isNeeded := s.stalls.numRefused.Swap(numRefused) != numRefused || s.cfg.Memory.HasWaiters() || s.usage.isAt(pausesReading)
	s.eachConn(func(c *conn) {
		switch stalledFor, isPaused := c.outbox.checkProgress(); {
		case isNeeded && stalledFor > stalledAfter:
			c.drop("it has stalled in a large request or reply, and others need the memory")
		case isPaused && stalledFor > deadlockedAfter:
			c.drop("it does not read its replies, and the node has no memory for more: use shorter pipelines")
		case stalledFor > 0:
			isAnyWaiting = true
		}
	})
	if isAnyWaiting {
		s.watchForStalls()
	}
}

// limitMemory closes the largest connections until the buffers are within their limits.
func (s *Server) limitMemory() {
	if exceeded, _ := s.exceededLimit(); exceeded == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		exceeded, isOfUnreserved := s.exceededLimit()
		if exceeded == 0 {
			return
		}
		largest := s.largestLocked(isOfUnreserved)
		if largest == nil {
			return
		}
		largest.drop(fmt.Sprintf("all connections together buffer more than %d MiB, and this one the most", exceeded>>20))
	}
}

// exceededLimit returns 0 if there is none.
func (s *Server) exceededLimit() (bytes int64, isOfUnreserved bool) {
	if budget := s.usage.budget(); s.usage.unreserved.Load() > budget {
		return budget, true
	}
	if s.usage.buffered() > maxBufferedBytes {
		return maxBufferedBytes, false
	}
	return 0, false
}

func (s *Server) largestLocked(onlyUnreserved bool) (largest *conn) {
	most := 0
	for c := range s.conns {
		covered, size := c.outbox.heldBytes()
		if !onlyUnreserved {
			size += covered
		}
		if size > most {
			largest, most = c, size
		}
	}
	return largest
}

package gateway

import (
	"log/slog"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

const (
	// maxExcess is how many connections over the limit are accepted, in order to send each one error
	// response. Any further ones are closed at once.
	maxExcess = 128
	// reservedFiles is the number of file descriptors kept for storage, peers and logs, or half of
	// all if that is less.
	reservedFiles = 4096
	// connectionBytes is the memory of an idle connection: its buffers and a stack.
	connectionBytes = 32 << 10
	// limitPerConnection gives connections at most an eighth of the memory limit.
	limitPerConnection = 8 * connectionBytes
	// connectionsPerStream is the ratio between the limits on connections and on streams.
	connectionsPerStream = 4
	// crowdedDivisor reduces the connections and requests that end users may keep at a small node that is nearly full.
	crowdedDivisor = 4
)

// Connections limits the connections of clients. The servers of one node share it, as they share the
// process's file descriptors. It is safe for concurrent use.
type Connections struct {
	limit, excess     int64
	count, numStreams atomic.Int64
	memory            *memlimit.Limit
}

// NewConnections allows the wanted number, or fewer if the process has too few file descriptors.
func NewConnections(wanted int, log *slog.Logger) *Connections {
	files := maxOpenFiles()
	served, excess := connectionsWithin(files)
	if served < wanted {
		log.Info("connections are limited by the limit on open files", "max_connections", served, "open_files", files)
	}
	return &Connections{limit: int64(min(wanted, served)), excess: int64(excess)}
}

// connectionsWithin divides the file descriptors that clients may have between those that are served and those
// that get an error.
func connectionsWithin(files int) (served, excess int) {
	room := files - min(reservedFiles, files/2)
	excess = min(maxExcess, room/8)
	return room - excess, excess
}

// ConnectionLimits returns how many of the wanted connections the file descriptors of this process allow, and
// how many a memory limit does. The smaller number applies.
func ConnectionLimits(wanted int, memory *memlimit.Limit) (byFiles, byMemory int) {
	served, _ := connectionsWithin(maxOpenFiles())
	return min(wanted, served), int(fitInto(memory, int64(wanted), limitPerConnection))
}

// Within counts the connections towards a memory limit, allows no more than fit, and returns c. Call
// it before c is used.
func (c *Connections) Within(memory *memlimit.Limit) *Connections {
	c.memory = memory
	memory.Track(memlimit.Connections, func() int64 { return (c.count.Load() + c.numStreams.Load()) * connectionBytes })
	return c
}

// Limit returns the number of connections that are served.
func (c *Connections) Limit() int64 { return fitInto(c.memory, c.limit, limitPerConnection) }

// AreCrowded reports whether idle connections take memory that requests need, even if they are within the limit.
func (c *Connections) AreCrowded() bool {
	return c.memory.IsCrowded() && c.count.Load() > c.memory.Bytes()/limitPerConnection/crowdedDivisor
}

// Add counts a connection, until Remove. One that is over the limit may get an error as its answer,
// unless there are too many of those as well.
func (c *Connections) Add() (isWithinLimit, mayAnswer bool) {
	n, limit := c.count.Add(1), c.Limit()
	return n <= limit, n-c.excess <= limit
}

// AddStream counts a stream of a multiplexed connection, until RemoveStream. It returns false, and counts
// nothing, if there are too many. A stream takes as much memory as a connection, but does not count towards
// the limit on connections.
func (c *Connections) AddStream() bool {
	if c.numStreams.Add(1) > c.Limit()/connectionsPerStream {
		c.RemoveStream()
		return false
	}
	return true
}

// RemoveStream undoes one AddStream.
func (c *Connections) RemoveStream() { c.numStreams.Add(-1) }

// Remove undoes one Add.
func (c *Connections) Remove() { c.count.Add(-1) }

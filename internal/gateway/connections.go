package gateway

import (
	"log/slog"
	"sync/atomic"
)

const (
	// maxExcess is how many connections over the limit are accepted, in order to send each one error
	// response. Any further ones are closed at once.
	maxExcess = 128
	// reservedFiles is the number of file descriptors kept for storage, peers and logs, or half of
	// all if that is less.
	reservedFiles = 4096
)

// Connections limits the connections of clients. The servers of one node share it, as they share the
// process's file descriptors. It is safe for concurrent use.
type Connections struct {
	limit, excess int64
	count         atomic.Int64
}

// NewConnections allows the wanted number, or fewer if the process has too few file descriptors.
func NewConnections(wanted int, log *slog.Logger) *Connections {
	files := maxOpenFiles()
	room := files - min(reservedFiles, files/2)
	excess := min(maxExcess, room/8)
	if room-excess < wanted {
		log.Info("connections are limited by the limit on open files", "max_connections", room-excess, "open_files", files)
	}
	return &Connections{limit: int64(min(wanted, room-excess)), excess: int64(excess)}
}

// Limit returns the number of connections that are served.
func (c *Connections) Limit() int64 { return c.limit }

// Add counts a connection, until Remove. One that is over the limit may get an error as its answer,
// unless there are too many of those as well.
func (c *Connections) Add() (isWithinLimit, mayAnswer bool) {
	n := c.count.Add(1)
	return n <= c.limit, n-c.excess <= c.limit
}

// Remove undoes one Add.
func (c *Connections) Remove() { c.count.Add(-1) }

package redisserver

import (
	"bytes"
	"time"

	"github.com/kvnode/kvnode/internal/model/requeststats"
)

// commandCounts counts commands until they are recorded, which happens once for each read.
type commandCounts struct{ commands, clientErrors, serverErrors uint64 }

// countError counts an error reply by its first word.
func (c *conn) countError(text []byte) {
	switch s := c.server; {
	case bytes.HasPrefix(text, []byte(unavailable)):
		s.unavailable.Add(1)
		c.noteFailure()
	case bytes.HasPrefix(text, []byte(inDoubt)):
		s.inDoubt.Add(1)
		c.noteFailure()
	case bytes.HasPrefix(text, []byte(outOfMemory)):
		s.outOfMemory.Add(1)
	default:
		c.counts.clientErrors++
		return
	}
	c.counts.serverErrors++
}

func (c *conn) recordCommands(began time.Time) {
	n := c.counts
	if n == (commandCounts{}) {
		return
	}
	c.counts = commandCounts{}
	c.server.commands.Add(n.commands)
	failed := min(n.clientErrors+n.serverErrors, n.commands) // a protocol error has no command
	p := requeststats.Pipeline{Succeeded: n.commands - failed, ClientErrors: n.clientErrors, ServerErrors: n.serverErrors}
	c.server.requests.Record(c.table, p, time.Since(began))
}

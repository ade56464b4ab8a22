// Package client is a minimal Redis client for the export, tests, benchmarks and the demo. It never
// resends a command.
package client

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

const timeout = time.Minute

// Conn is one connection. It is not safe for concurrent use.
type Conn struct {
	net.Conn

	// NoDeadlines saves the cost of limiting each read and write to a minute.
	NoDeadlines bool

	// input has the bytes that were received and not yet returned. It is a part of buffer.
	input, buffer []byte
}

// Do sends a command and returns its reply, as Receive does.
func (c *Conn) Do(args ...string) (string, error) {
	if err := c.Send(args); err != nil {
		return "", err
	}
	return c.Receive()
}

// Send writes commands as one pipeline.
func (c *Conn) Send(commands ...[]string) error {
	var request []byte
	for _, args := range commands {
		request = resp.AppendCommand(request, args...)
	}
	c.limit(c.SetWriteDeadline)
	if _, err := c.Write(request); err != nil {
		return fmt.Errorf("send commands: %w", err)
	}
	return nil
}

// Receive returns the next reply as text: a scalar or an error as it is, a null as "nil", and an
// aggregate as "[a b]".
func (c *Conn) Receive() (string, error) {
	reply, err := c.Next()
	switch {
	case reply.Type == resp.Null:
		return "nil", nil
	case !slices.Contains([]resp.Type{resp.Array, resp.Map, resp.Set, resp.Push}, reply.Type):
		return string(reply.Bytes), err
	}
	elements := make([]string, reply.Number)
	for i := 0; i < len(elements) && err == nil; i++ {
		elements[i], err = c.Receive()
	}
	return "[" + strings.Join(elements, " ") + "]", err
}

// Next returns the next scalar, or the header of an aggregate.
func (c *Conn) Next() (resp.Reply, error) {
	for {
		if reply, size := resp.ParseReply(c.input); size > 0 {
			c.input = c.input[size:]
			return reply, nil
		}
		if len(c.input) == cap(c.input) {
			c.input = slices.Grow(c.input, max(len(c.input), 16<<10))
			c.buffer = c.input
		}
		c.limit(c.SetReadDeadline)
		n, err := c.Read(c.input[len(c.input):cap(c.input)])
		if c.input = c.input[:len(c.input)+n]; n == 0 && err != nil {
			return resp.Reply{}, fmt.Errorf("receive a reply: %w", err)
		}
	}
}

// ReuseBuffer lets later replies overwrite those that Next has returned, so that they need no new memory.
// All replies must have been read.
func (c *Conn) ReuseBuffer() { c.input = c.buffer[:0] }

func (c *Conn) limit(setDeadline func(time.Time) error) {
	if !c.NoDeadlines {
		_ = setDeadline(time.Now().Add(timeout)) // if it is closed, the read or write says so
	}
}

package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
)

// redisClient does as little as a client can, because it shares the cores with the servers and its
// cost would count against them. Each concurrent call has its own connection, makes one write, and
// parses replies in place. There are no retries or deadlines: a worker that hangs is killed.
type redisClient struct {
	addr string
	idle chan *redisConn
}

func newRedisClient(addr string) redisClient {
	const maxCallers = 1024
	return redisClient{addr, make(chan *redisConn, maxCallers)}
}

// with lends a connection to use.
func (c redisClient) with(ctx context.Context, use func(*redisConn) error) error {
	var conn *redisConn
	select {
	case conn = <-c.idle:
	default:
		socket, err := new(net.Dialer).DialContext(ctx, "tcp", c.addr)
		if err != nil {
			return err
		}
		conn = &redisConn{Conn: client.Conn{Conn: socket, NoDeadlines: true}}
	}
	if err := use(conn); err != nil {
		_ = conn.Close() // it may have unread replies
		return err
	}
	c.idle <- conn
	return nil
}

// do sends a command that has a scalar reply.
func (c redisClient) do(ctx context.Context, args ...string) (reply []byte, err error) {
	return c.doAndWait(ctx, 0, args...)
}

// doAndWait is like do, and waits for so many replicas in the same round trip.
func (c redisClient) doAndWait(ctx context.Context, replicas int, args ...string) (reply []byte, err error) {
	err = c.with(ctx, func(conn *redisConn) error {
		conn.request = resp.AppendCommand(conn.request[:0], args...)
		reply, err = conn.exchange(nil, replicas)
		reply = slices.Clone(reply)
		return err
	})
	return reply, err
}

// set sends SET and WAIT without allocating, and without copying the value.
func (c redisClient) set(ctx context.Context, replicas int, key string, value []byte) error {
	return c.with(ctx, func(conn *redisConn) error {
		r := strconv.AppendInt(append(conn.request[:0], "*3\r\n$3\r\nSET\r\n$"...), int64(len(key)), 10)
		r = append(append(append(r, "\r\n"...), key...), "\r\n$"...)
		conn.request = append(strconv.AppendInt(r, int64(len(value)), 10), "\r\n"...)
		_, err := conn.exchange(value, replicas)
		return err
	})
}

// pipeline sends so many encoded commands, and one WAIT. It discards their scalar replies.
func (c redisClient) pipeline(ctx context.Context, replicas int, commands []byte, count int) error {
	return c.with(ctx, func(conn *redisConn) error {
		conn.request = append(conn.request[:0], commands...)
		if err := conn.send(nil, replicas); err != nil {
			return err
		}
		for range count {
			if _, err := conn.next(); err != nil {
				return err
			}
		}
		return conn.confirm(replicas)
	})
}

// redisConn is a connection and its reusable buffers.
type redisConn struct {
	client.Conn

	request []byte
	parts   [3][]byte
	unsent  net.Buffers
}

// exchange returns the reply to the request, which is valid until the next one.
func (c *redisConn) exchange(lastArgument []byte, replicas int) ([]byte, error) {
	if err := c.send(lastArgument, replicas); err != nil {
		return nil, err
	}
	reply, err := c.next()
	if err != nil {
		return nil, err
	}
	return reply.Bytes, c.confirm(replicas)
}

// send writes the request, the bytes of its last argument if they are separate, and any WAIT.
func (c *redisConn) send(lastArgument []byte, replicas int) (err error) {
	c.ReuseBuffer()
	head := len(c.request)
	if lastArgument != nil {
		c.request = append(c.request, "\r\n"...)
	}
	if replicas > 0 {
		c.request = resp.AppendCommand(c.request, "WAIT", strconv.Itoa(replicas), "0")
	}
	c.unsent = append(c.parts[:0], c.request[:head], lastArgument, c.request[head:])
	_, err = c.unsent.WriteTo(c.Conn.Conn) // only the socket itself takes them in one system call
	return err
}

// confirm reads the reply to WAIT, if one was sent.
func (c *redisConn) confirm(replicas int) error {
	if replicas == 0 {
		return nil
	}
	reply, err := c.next()
	if err == nil && reply.Number < int64(replicas) {
		return fmt.Errorf("%d of %d replicas confirmed", reply.Number, replicas)
	}
	return err
}

// next is Next, but fails at an error reply.
func (c *redisConn) next() (resp.Reply, error) {
	reply, err := c.Next()
	if reply.Type == resp.Error {
		return reply, fmt.Errorf("the server replied %s", reply.Bytes)
	}
	return reply, err
}

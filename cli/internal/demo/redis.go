package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
)

// anyLoopbackPort lets the system pick a port.
const anyLoopbackPort = "127.0.0.1:0"

// exchange is a command that a Redis client sends to a node, and the reply that it must get.
type exchange struct{ node, command, reply string }

// runRedisDemo shows two Redis clients that count and fill a cart across a network split.
func runRedisDemo(ctx context.Context, out io.Writer) (err error) {
	d := &demo{narrator: newNarrator(out)}
	d.title("kvnode: Redis clients keep writing during a network split")
	if d.lab, err = kvnode.OpenLab(ctx, demoNames(), func(c *kvnode.Config) { c.RESP = anyLoopbackPort }); err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	defer func() { err = errors.Join(err, d.lab.Close(context.WithoutCancel(ctx))) }()
	return d.runSteps(ctx, d.countTogether, d.countApart, d.addUp)
}

func (d *demo) countTogether(ctx context.Context) error {
	d.step("1", "One client connects to ada, and one to bob")
	return d.converse(ctx,
		exchange{"ada", "SET visits 10", "OK"}, exchange{"ada", "HSET cart apples 1 tea 1", "2"}, exchange{"bob", "GET visits", "10"})
}

func (d *demo) countApart(ctx context.Context) error {
	if err := d.cut(ctx); err != nil {
		return err
	}
	return d.converse(ctx,
		exchange{"ada", "INCRBY visits 3", "13"}, exchange{"ada", "HINCRBY cart apples 2", "3"}, exchange{"ada", "HDEL cart tea", "1"},
		exchange{"bob", "INCRBY visits 4", "14"}, exchange{"bob", "HINCRBY cart apples 1", "2"}, exchange{"bob", "HSET cart pears 2", "1"})
}

func (d *demo) addUp(ctx context.Context) error {
	d.step("3", "The network heals; the counts add up, and the cart has all changes")
	d.lab.Heal()
	for _, node := range []string{"ada", "bob"} {
		for _, e := range []exchange{{node, "GET visits", "17"}, {node, "HGETALL cart", "[apples 4 pears 2]"}} {
			if err := d.awaitReply(ctx, e); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *demo) awaitReply(ctx context.Context, e exchange) error {
	err := poll(ctx, func() (bool, error) {
		reply, err := sendRedis(ctx, d.lab.Node(e.node), e.command)
		return reply == e.reply, err
	})
	if err != nil {
		return fmt.Errorf("wait for %s at %s: %w", e.reply, e.node, err)
	}
	return d.converse(ctx, e)
}

func (d *demo) converse(ctx context.Context, all ...exchange) error {
	for _, e := range all {
		reply, err := sendRedis(ctx, d.lab.Node(e.node), e.command)
		if err == nil {
			err = d.check(reply == e.reply, "%s> %-26s %s", e.node, e.command, d.bold(reply))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendRedis repeats a command for as long as the node says that it has not run it.
func sendRedis(ctx context.Context, n *kvnode.Node, command string) (reply string, err error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", n.RESPAddr())
	if err != nil {
		return "", fmt.Errorf("connect a Redis client: %w", err)
	}
	conn := client.Conn{Conn: socket}
	err = poll(ctx, func() (_ bool, err error) {
		reply, err = conn.Do(strings.Fields(command)...)
		return !strings.HasPrefix(reply, "UNAVAILABLE"), err
	})
	return reply, errors.Join(err, socket.Close())
}

package redisserver_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/server/redisserver"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file again")

const (
	goldenFrames = "testdata/frames.golden"
	// releasedFrames has what the last release without versions sent in the same conversation. It
	// is never written again.
	releasedFrames = "testdata/frames_unversioned.golden"
)

// The frames of a conversation, in the order of the golden files.
const (
	hello = iota
	_     // the hello that answers that of a new node
	message
	count
	counts
	// The release without versions has none of the following.
	shardMessage
	shardCount
	shardCounts
)

func TestFramesAreThoseOfTheGoldenFile(t *testing.T) {
	if *rewrite {
		var text []byte
		for _, frame := range converse(t, readFrames(t, goldenFrames)) {
			text = fmt.Appendf(text, "%q\n", frame)
		}
		require.NoError(t, os.WriteFile(goldenFrames, text, 0o600))
	}
	golden := readFrames(t, goldenFrames)
	require.Equal(t, golden[:shardMessage], converse(t, readFrames(t, releasedFrames)))
	require.Equal(t, golden, converse(t, golden))
}

// A release without versions skips the first byte of a frame without looking at it, and the
// arguments of a hello.
func TestFramesDifferFromUnversionedOnesOnlyInTheirFirstByte(t *testing.T) {
	released := readFrames(t, releasedFrames)
	sent := converse(t, released)
	require.Len(t, sent, len(released))
	for i := message; i < len(sent); i++ {
		require.Equal(t, released[i][1:], sent[i][1:])
	}
}

func TestNobodyWaitsForTheShardChannelsOfAnOlderNode(t *testing.T) {
	released := readFrames(t, releasedFrames)
	synctest.Test(t, func(t *testing.T) {
		p, began := newPeer(t), time.Now()
		p.send(released[hello])
		c := p.listener.dial()
		p.call(c, "PUBSUB SHARDNUMSUB news")
		p.expect(c, "[news 0]")
		require.Zero(t, time.Since(began))
	})
}

func TestFramesOfAnUnknownVersionAreIgnored(t *testing.T) {
	frames := readFrames(t, goldenFrames)
	synctest.Test(t, func(t *testing.T) {
		p := newPeer(t)
		subscriber := p.subscribe()
		for _, frame := range frames {
			p.send("\x02" + strings.Replace(frame[1:], "text", "next", 1))
		}
		p.send("")
		p.send(frames[message])
		p.expect(subscriber, "[message news text]")
		require.Equal(t, []string{frames[hello]}, p.received)
	})
}

func readFrames(t *testing.T, path string) (frames []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		frame, err := strconv.Unquote(strings.TrimSpace(line))
		require.NoError(t, err)
		frames = append(frames, frame)
	}
	return frames
}

// converse sends every kind of frame to a server, checks what its clients see, and returns the
// frames that the server has sent.
func converse(t *testing.T, frames []string) (sent []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := newPeer(t)
		subscriber, c := p.subscribe(), p.listener.dial()
		p.send(frames[hello])

		p.call(c, "PUBLISH news text")
		p.expect(c, "1")
		p.expect(subscriber, "[message news text]")
		p.send(frames[message])
		p.expect(subscriber, "[message news text]")

		p.call(c, "PUBSUB NUMSUB news")
		p.send(frames[counts])
		p.expect(c, "[news 2]")
		p.send(frames[count])
		if len(frames) > shardMessage {
			p.converseOnShards(c, frames)
		}
		sent = p.received
	})
	return sent
}

func (p *peer) converseOnShards(c *client.Conn, frames []string) {
	subscriber := p.listener.dial()
	p.call(subscriber, "SSUBSCRIBE news")
	p.expect(subscriber, "[ssubscribe news 1]")
	p.call(c, "SPUBLISH news text")
	p.expect(c, "1")
	p.expect(subscriber, "[smessage news text]")
	p.send(frames[shardMessage])
	p.expect(subscriber, "[smessage news text]")

	p.call(c, "PUBSUB SHARDNUMSUB news")
	p.send(frames[shardCounts])
	p.expect(c, "[news 2]")
	p.send(frames[shardCount])
}

// peer is the other node of a server's relay.
type peer struct {
	t        *testing.T
	listener pipeListener
	port     *bus.Port
	received []string
}

func newPeer(t *testing.T) *peer {
	t.Helper()
	network := bus.NewMemory(bus.MemoryConfig{})
	t.Cleanup(network.Close)
	open := func(node string) *bus.Port {
		port, err := network.Node(node).Port(redisserver.PortName)
		require.NoError(t, err)
		return port
	}
	s, listener := start(t, nil, func(context.Context, *redis.Batch) error { return nil })
	p := &peer{t: t, listener: listener, port: open("peer")}
	p.port.Listen(func(_ string, _ int, frame []byte) { p.received = append(p.received, string(frame)) })
	go s.Connect(open("server"), "192.0.2.1:6379").Run(t.Context().Done())
	synctest.Wait()
	return p
}

func (p *peer) send(frame string) {
	require.NoError(p.t, p.port.Broadcast(bus.LaneBulk, []byte(frame)))
	synctest.Wait()
}

func (p *peer) subscribe() *client.Conn {
	c := p.listener.dial()
	p.call(c, "SUBSCRIBE news")
	p.expect(c, "[subscribe news 1]")
	return c
}

func (p *peer) call(c *client.Conn, command string) {
	require.NoError(p.t, c.Send(strings.Fields(command)))
	synctest.Wait()
}

func (p *peer) expect(c *client.Conn, want string) {
	got, err := c.Receive()
	require.NoError(p.t, err)
	require.Equal(p.t, want, got)
}

package rediscompat_test

import (
	"bufio"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// step is a pipeline on one of two connections. An empty command only reads a further reply.
type step struct {
	conn     int
	commands [][]string
}

// play runs steps on an empty database, and returns a reply for each command. It starts again if a
// node has run out of time, which a stalled machine can always cause.
func (s server) play(t *testing.T, protocol int, steps []step) []string {
	t.Helper()
	const attempts = 5
	setup := []step{{0, [][]string{{"FLUSHALL"}, {"SCRIPT", "FLUSH"}}}}
	for i := range 2 {
		setup = append(setup, step{i, [][]string{{"HELLO", strconv.Itoa(protocol)}}})
	}
	timedOut := regexp.MustCompile(`-(UNAVAILABLE|INDOUBT|ERR the transaction has run for).*`)
	for attempt := 1; ; attempt++ {
		conns := [2]*conn{s.connect(t), s.connect(t)}
		prelude, replies := exchange(conns, setup), exchange(conns, steps)
		for _, c := range conns {
			c.quit()
		}
		failure := timedOut.FindString(strings.Join(append(prelude, replies...), "\n"))
		if failure == "" {
			return replies
		}
		require.Less(t, attempt, attempts, failure)
		t.Log("starting again after", failure)
	}
}

func exchange(conns [2]*conn, steps []step) (replies []string) {
	for _, s := range steps {
		c := conns[s.conn]
		c.send(s.commands)
		for _, args := range s.commands {
			replies = append(replies, c.receive(args))
		}
	}
	return replies
}

// conn has its own parser, because that of package resp does not tell the kinds of null apart.
type conn struct {
	t      *testing.T
	socket net.Conn
	input  *bufio.Reader
	// queued has the names of all commands that were answered with QUEUED.
	queued []string
}

func (s server) connect(t *testing.T) *conn {
	t.Helper()
	socket, err := s.dial(t.Context())
	require.NoError(t, err)
	require.NoError(t, socket.SetDeadline(time.Now().Add(testTimeout)))
	return &conn{t: t, socket: socket, input: bufio.NewReader(socket)}
}

// quit waits until the server has dropped the connection's subscriptions. A case may have quit already.
func (c *conn) quit() {
	_, _ = io.WriteString(c.socket, "RESET\r\nQUIT\r\n")
	_, _ = io.Copy(io.Discard, c.input)
	require.NoError(c.t, c.socket.Close())
}

func (c *conn) send(commands [][]string) {
	var request []byte
	for _, args := range commands {
		if len(args) > 0 {
			request = resp.AppendCommand(request, args...)
		}
	}
	_, err := c.socket.Write(request)
	require.NoError(c.t, err)
}

func (c *conn) receive(args []string) string {
	r, name := c.read(), nameOf(args)
	if r.String() == "+QUEUED" {
		c.queued = append(c.queued, name)
	}
	if name == "EXEC" {
		for i, name := range c.queued[len(c.queued)-len(r.elements):] {
			r.elements[i].normalize(name)
		}
	}
	r.normalize(name)
	return r.String()
}

func (c *conn) read() reply {
	line, err := c.input.ReadString('\n')
	require.NoError(c.t, err)
	line = strings.TrimSuffix(line, "\r\n")
	if null, isNull := map[string]string{"_": "null", "$-1": "nil", "*-1": "nil-array"}[line]; isNull {
		return reply{text: null}
	}
	prefix := map[byte]string{'=': "text", '%': "map", '~': "set", '>': "push"}[line[0]]
	switch n, _ := strconv.Atoi(line[1:]); line[0] {
	case ':':
		return reply{text: line[1:]}
	case '$', '=':
		content := make([]byte, n+2)
		_, err := io.ReadFull(c.input, content)
		require.NoError(c.t, err)
		return reply{text: prefix + strconv.Quote(strings.TrimSuffix(string(content), "\r\n"))}
	case '%':
		return reply{prefix, c.readElements(2 * n)}
	case '*', '~', '>':
		return reply{prefix, c.readElements(n)}
	}
	return reply{text: line}
}

func (c *conn) readElements(n int) []reply {
	elements := make([]reply, n)
	for i := range elements {
		elements[i] = c.read()
	}
	return elements
}

func nameOf(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return strings.ToUpper(args[0])
}

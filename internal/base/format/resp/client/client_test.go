package client_test

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp/client"
)

// replaying is a connection that only reads. Setting a deadline panics.
type replaying struct {
	net.Conn

	replies io.Reader
}

func (r replaying) Read(p []byte) (int, error) { return r.replies.Read(p) }

func TestRepliesStayValidUntilTheBufferIsReused(t *testing.T) {
	t.Parallel()
	replies := io.MultiReader(strings.NewReader("+one\r\n"), strings.NewReader("+two\r\n"), strings.NewReader("+new\r\n"))
	conn := client.Conn{Conn: replaying{replies: replies}, NoDeadlines: true}
	next := func() []byte {
		reply, err := conn.Next()
		require.NoError(t, err)
		return reply.Bytes
	}
	first := next()
	require.Equal(t, "two", string(next()))
	require.Equal(t, "one", string(first))
	conn.ReuseBuffer()
	require.Equal(t, "new", string(next()))
	require.Equal(t, "new", string(first))
}

package redisexport

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/format/resp/client"
)

// replaying is a connection that ignores commands, and has its replies in advance.
type replaying struct {
	net.Conn

	replies io.Reader
}

func (r replaying) Read(p []byte) (int, error) { return r.replies.Read(p) }
func (replaying) Write(p []byte) (int, error)  { return len(p), nil }

func TestAKeyThatChangesDuringTheExportIsReadAgain(t *testing.T) {
	t.Parallel()
	const asString, set = " +string :-1 $1 v", "*3 $3 SET $1 k $1 v"
	for name, c := range map[string]struct{ replies, want, err string }{
		"deleted before its type":  {replies: "+none"},
		"deleted before its value": {replies: "+hash :5 *0"},
		"expired":                  {replies: "+string :5 $-1"},
		"another type":             {replies: "+hash :-1 -WRONGTYPE" + asString, want: set},
		"created after its expiry": {replies: "+set :-2 *2 $1 a $1 b" + asString, want: set},
		"always another type":      {replies: strings.Repeat("+hash :-1 -WRONGTYPE ", maxAttempts), err: "keeps changing"},
		"cut off":                  {replies: "+set :-1 *2 $1 a", err: "EOF"},
	} {
		var out strings.Builder
		replies := strings.NewReader(strings.Join(strings.Fields(c.replies), "\r\n") + "\r\n")
		e := exporter{conn: &client.Conn{Conn: replaying{replies: replies}, NoDeadlines: true}, out: bufio.NewWriter(&out), onProgress: func(int) {}}
		err := e.exportKeys([]string{"k"})
		if c.err != "" {
			require.ErrorContains(t, err, c.err, name)
			continue
		}
		require.NoError(t, err, name)
		require.NoError(t, e.out.Flush())
		require.Equal(t, c.want, strings.Join(strings.Fields(out.String()), " "), name)
	}
}

package redisexport

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp/client"
)

// replaying is a connection that ignores commands, and has its replies in advance.
type replaying struct {
	net.Conn

	replies io.Reader
}

func (r replaying) Read(p []byte) (int, error) { return r.replies.Read(p) }
func (replaying) Write(p []byte) (int, error)  { return len(p), nil }

func connTo(replies string) *client.Conn {
	return &client.Conn{Conn: replaying{replies: strings.NewReader(replies)}, NoDeadlines: true}
}

// exporterOf gets each word of replies as a line. Its buffer is shorter than a command.
func exporterOf(replies string, out io.Writer) *exporter {
	conn := connTo(strings.Join(strings.Fields(replies), "\r\n") + "\r\n")
	return &exporter{conn: conn, out: bufio.NewWriterSize(out, 16), onProgress: func(int) {}}
}

func TestAFailedExportEndsWithWholeCommandsAndFailsItsLoad(t *testing.T) {
	t.Parallel()
	const firstOfTwoKeys = "+OK *2 $1 0 *2 $1 k $1 l +string +string :-1 $1 v "
	for ending, suggestsOneDatabase := range map[string]bool{"": false, "-UNAVAILABLE": false, "-NOPERM": true, "-ERR": true} {
		var out strings.Builder
		err := exporterOf(firstOfTwoKeys+ending, &out).run("")
		require.Error(t, err)
		require.Equal(t, suggestsOneDatabase, strings.Contains(err.Error(), "export one database"), err)
		require.Equal(t, "*2 $6 SELECT $1 0 *3 $3 SET $1 k $1 v *1 $25 "+incompleteCommand, strings.Join(strings.Fields(out.String()), " "))
	}
}

func TestALargeHashTakesFewCommandsOfWholeFields(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	e := exporterOf("+hash :7 *120000"+strings.Repeat(" $1 f $1 v", 60_000), &out)
	require.NoError(t, e.exportKeys([]string{"k"}))
	require.NoError(t, e.out.Flush())
	commands := strings.ReplaceAll(strings.Join(strings.Fields(out.String()), " "), " $1 f $1 v", "")
	require.Equal(t, "*2 $3 DEL $1 k *50002 $4 HSET $1 k *50002 $4 HSET $1 k *20002 $4 HSET $1 k *3 $9 PEXPIREAT $1 k $1 7", commands)
}

func TestAWrongAddressIsToldFromABusyServer(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]string{
		"":                             `does not answer PING: .* rediss://`,
		"HTTP/1.1 400 Bad Request\r\n": `"HTTP/1.1 400 Bad Request": .* --resp`,
		"-LOADING the dataset\r\n":     `refuses PING: LOADING the dataset$`,
	} {
		_, err := ping(connTo(reply), "host:1")
		require.Error(t, err)
		require.Regexp(t, want, err.Error())
	}
}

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
		e := exporterOf(c.replies, &out)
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

package redisapis_test

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	loopback = "127.0.0.1:0"
	// lookalike is a string that starts like a typed value.
	lookalike = "\xff\x00kvR\x01x"
	// everyType writes the keys of everyTypeShown, and two that read as absent.
	everyType = "INCRBY counter 7; HSET hash a x; HINCRBY hash n 2; SET lookalike " + lookalike + "; SADD set b a; SET string v EX 3000;" +
		"PERSIST string; SADD empty x; SREM empty x; SET deleted x; DEL deleted"
	everyTypeShown = `counter=7 hash={"a":"x","n":"2"} lookalike=` + lookalike + ` set=["a","b"] string=v`
)

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func errOf[T any](_ T, err error) error { return err }

func open(t *testing.T) *kvnode.Node {
	t.Helper()
	n := must(kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: loopback, Route: loopback, RESP: loopback}))
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	return n
}

func clientOf(t *testing.T, addr string) *rest.Client {
	t.Helper()
	c := must(rest.NewClient(addr))
	t.Cleanup(c.Close)
	return c
}

// create creates a Redis table with a key of every type.
func create(t *testing.T, n *kvnode.Node, table string, c kv.Consistency) {
	t.Helper()
	must(n.CreateTable(t.Context(), table, kv.TableOptions{Type: kv.Redis, Consistency: c, Storage: kv.InMemory, WatchPrevious: c == kv.Strong}))
	send(t, n, table, everyType)
}

// onBothKinds runs a test on a node whose table t has a key of every type.
func onBothKinds(t *testing.T, test func(*testing.T, *kvnode.Node, kv.Consistency)) {
	t.Helper()
	for _, c := range []kv.Consistency{kv.Eventual, kv.Strong} {
		t.Run(string(c), func(t *testing.T) {
			t.Parallel()
			n := open(t)
			create(t, n, "t", c)
			test(t, n, c)
		})
	}
}

// send runs Redis commands that are separated by semicolons.
func send(t *testing.T, n *kvnode.Node, table, commands string) {
	t.Helper()
	c := client.Conn{Conn: must(new(net.Dialer).DialContext(t.Context(), "tcp", n.RESPAddr()))}
	defer func() { require.NoError(t, c.Close()) }()
	for line := range strings.SplitSeq("SELECT "+table+";"+commands, ";") {
		reply := "UNAVAILABLE"
		for end := time.Now().Add(time.Minute); strings.Contains(reply, "UNAVAILABLE") && time.Now().Before(end); {
			reply = must(c.Do(strings.Fields(line)...))
		}
		require.NotRegexp(t, "ERR|UNAVAILABLE|WRONGTYPE|CONFLICT", reply, line)
	}
}

type scanner interface {
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
}

func contents(ctx context.Context, s scanner, table string) string {
	var all []string
	for e, err := range s.Scan(ctx, table, kv.Query{}) {
		if err != nil {
			return err.Error()
		}
		all = append(all, fmt.Sprintf("%s=%s", e.Key, e.Value))
	}
	return strings.Join(all, " ")
}

func awaitContents(t *testing.T, s scanner, table, want string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
		if contents(t.Context(), s, table) == want {
			return
		}
	}
	require.Equal(t, want, contents(t.Context(), s, table))
}

func command(t *testing.T, n *kvnode.Node, stdin, line string) (stdout, stderr string) {
	t.Helper()
	var out, errOut bytes.Buffer
	// Under the race detector, a busy machine needs more than the default timeout to compile a handler.
	cli.Run(t.Context(), strings.Fields("kvnode --timeout 5m --addr "+n.HTTPAddr()+" "+line), strings.NewReader(stdin), &out, &errOut)
	return out.String(), errOut.String()
}

func backupOf(t *testing.T, n *kvnode.Node) []byte {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, n.Backup(t.Context(), &file))
	return file.Bytes()
}

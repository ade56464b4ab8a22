package cli_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/rest"
)

// redisServer is a node's Redis port, or Redis itself.
type redisServer struct {
	addr, dir string
	conn      *client.Conn
}

func connectRedis(t *testing.T, addr, dir string) redisServer {
	t.Helper()
	s := redisServer{addr: addr, dir: dir}
	require.Eventually(t, func() bool {
		socket, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		s.conn = &client.Conn{Conn: socket}
		return err == nil
	}, scriptTimeout, 10*time.Millisecond)
	t.Cleanup(func() { require.NoError(t, s.conn.Close()) })
	s.do(t, "PING")
	return s
}

func startRedisNode(t *testing.T) redisServer {
	t.Helper()
	const anyPort = "127.0.0.1:0"
	node, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: anyPort, Route: anyPort, RESP: anyPort})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.Background())) })
	return connectRedis(t, node.RESPAddr(), "")
}

func startRealRedis(t *testing.T, flags ...string) redisServer {
	t.Helper()
	port, dir := strconv.Itoa(reservePort(t)), t.TempDir()
	flags = append(flags, "--bind", "127.0.0.1", "--port", port, "--dir", dir, "--save", "", "--enable-debug-command", "yes")
	process := exec.CommandContext(t.Context(), "redis-server", flags...)
	require.NoError(t, process.Start())
	t.Cleanup(func() { _ = process.Wait() }) // the end of the context has killed it
	return connectRedis(t, "127.0.0.1:"+port, dir)
}

func (s redisServer) do(t *testing.T, args ...string) string {
	t.Helper()
	reply, err := s.conn.Do(args...)
	require.NoError(t, err)
	return reply
}

// export repeats an export for which a busy machine has been too slow.
func (s redisServer) export(t *testing.T, path string) (out string) {
	t.Helper()
	errOut, code := "", rest.ExitUnavailable
	for attempt := 0; attempt < 5 && code == rest.ExitUnavailable; attempt++ {
		out, errOut, code = run(t, []string{"redis", "export", s.addr + path})
	}
	require.Zero(t, code, errOut)
	return out
}

// load repeats a load for the same reason.
func (s redisServer) load(t *testing.T, commands string) {
	t.Helper()
	for attempt := 1; ; attempt++ {
		pipe := exec.CommandContext(t.Context(), "redis-cli", "-u", "redis://"+s.addr, "--pipe")
		pipe.Stdin = strings.NewReader(commands)
		out, err := pipe.CombinedOutput()
		if err == nil {
			return
		}
		require.Regexp(t, "UNAVAILABLE|INDOUBT", string(out))
		require.Less(t, attempt, 5, "%s", out)
	}
}

const distantExpiry = "4000000000123"

// fill writes the keys that are easy to get wrong.
func (s redisServer) fill(t *testing.T) {
	t.Helper()
	const binary = "\x00\xff\r\n*1"
	large := []string{"HSET", "large"}
	for i := range 2500 {
		large = append(large, strconv.Itoa(i), strings.Repeat("x", i%300))
	}
	commands := [][]string{
		{"SET", binary, binary},
		{"SET", "empty", ""},
		{"SET", "session", "s", "PXAT", distantExpiry},
		{"INCRBY", "counter", "-7"},
		{"HSET", "hash", binary, binary, "", ""},
		{"HINCRBY", "hash", "n", "3"},
		{"PEXPIREAT", "hash", distantExpiry},
		large,
		{"SADD", "emptied", "x"},
		{"SREM", "emptied", "x"},
		{"SELECT", "15"},
		{"SADD", "set", binary, "\xfe", "\xfd"},
		{"SELECT", "0"},
	}
	for i := range 500 {
		commands = append(commands, []string{"SET", fmt.Sprint("key", i), strconv.Itoa(i)})
	}
	for _, command := range commands {
		require.NotRegexp(t, "^[A-Z]{3,} ", s.do(t, command...))
	}
}

func TestDataMovesFromRedisToANodeAndBackUnchanged(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	first := startRealRedis(t, "--aof-use-rdb-preamble", "no")
	first.fill(t)
	first.do(t, "BGREWRITEAOF")
	require.Eventually(t, func() bool {
		info, _ := first.conn.Do("INFO", "persistence")
		return strings.Contains(info, "aof_rewrite_in_progress:0")
	}, scriptTimeout, 10*time.Millisecond)
	aof, err := os.ReadFile(filepath.Join(first.dir, "appendonlydir", "appendonly.aof.1.base.aof"))
	require.NoError(t, err)

	for name, commands := range map[string]string{"export": first.export(t, ""), "append-only file": string(aof)} {
		node, last := startRedisNode(t), startRealRedis(t)
		node.load(t, commands)
		last.do(t, "HSET", "hash", "stale", "field")
		last.load(t, node.export(t, ""))
		require.Equal(t, first.do(t, "DEBUG", "DIGEST"), last.do(t, "DEBUG", "DIGEST"), name)
		require.Equal(t, distantExpiry, last.do(t, "PEXPIRETIME", "session"), name)
		require.Equal(t, distantExpiry, last.do(t, "PEXPIRETIME", "hash"), name)
	}
}

func TestAnExportSelectsDatabasesUnlessItHasOnlyOne(t *testing.T) {
	t.Parallel()
	node := startRedisNode(t)
	require.Empty(t, node.export(t, ""))
	node.do(t, "SELECT", "3")
	node.do(t, "SET", "k", "v", "PXAT", distantExpiry)
	const set = "*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n$4\r\nPXAT\r\n$13\r\n" + distantExpiry + "\r\n"
	require.Equal(t, "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n"+set, node.export(t, ""))
	require.Equal(t, set, node.export(t, "/3"))

	_, errOut, code := run(t, []string{"redis", "export", node.addr + "/carts"})
	require.Equal(t, rest.ExitError, code)
	require.Contains(t, errOut, `there is no table "carts"`)
}

func TestAnExportNamesWhatItLeavesOutAndNeverThePassword(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	server := startRealRedis(t, "--requirepass", "s3cret", "--databases", "20")
	for _, command := range [][]string{{"AUTH", "s3cret"}, {"RPUSH", "jobs", "1"}, {"SET", "kept", "v"}, {"SELECT", "17"}, {"SET", "k", "v"}} {
		server.do(t, command...)
	}
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"redis://:s3cret@" + server.addr}, rest.ExitError, `left out the databases 17.* the list "?jobs`},
		{[]string{"--token-file", fileWith(t, "s3cret\n"), server.addr + "/0"}, rest.ExitError, `left out 1 key .* the list "?jobs`},
		{[]string{"redis://s3cret@" + server.addr + "/17"}, 0, "exported 1 key"},
		{[]string{server.addr}, rest.ExitDenied, "needs a login"},
		{[]string{"redis://:s3cret2@" + server.addr}, rest.ExitDenied, "WRONGPASS"},
		{[]string{"redis://:s3cret#@" + server.addr}, rest.ExitUsage, "%23"},
		{[]string{"http://:s3cret@" + server.addr}, rest.ExitUsage, "--resp"},
	} {
		out, errOut, code := run(t, append([]string{"redis", "export"}, c.args...))
		require.Equal(t, c.code, code, errOut)
		require.Regexp(t, c.want, errOut)
		require.NotContains(t, errOut, "s3cret")
		require.Equal(t, c.code == rest.ExitError, strings.Contains(out, "kept"))
	}
}

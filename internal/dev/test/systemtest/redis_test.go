package systemtest_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// respSession is a Redis client that fails its test if the connection does.
type respSession struct {
	*client.Conn

	t *testing.T
}

func servingRESP(c *kvnode.Config) { c.RESP = "127.0.0.1:0" }

func respNode(t *testing.T, configure ...func(*kvnode.Config)) *kvnode.Node {
	t.Helper()
	cfg := local(t, "a")
	for _, change := range append(configure, servingRESP) {
		change(&cfg)
	}
	return open(t, cfg)
}

func respAt(t *testing.T, n *kvnode.Node) respSession {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", n.RESPAddr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return respSession{&client.Conn{Conn: conn}, t}
}

// do runs commands that are separated by semicolons, and returns the last reply.
func (s respSession) do(commands string) (reply string) {
	s.t.Helper()
	for command := range strings.SplitSeq(commands, ";") {
		if args := strings.Fields(command); len(args) > 0 {
			reply = s.call(args...)
		}
	}
	return reply
}

// call repeats a command that a stalled machine has kept from running.
func (s respSession) call(args ...string) string {
	s.t.Helper()
	for end := time.Now().Add(testTimeout); ; {
		reply, err := s.Do(args...)
		require.NoError(s.t, err)
		if !strings.HasPrefix(reply, "UNAVAILABLE") || time.Now().After(end) {
			return reply
		}
	}
}

func (s respSession) await(command, want string) {
	s.t.Helper()
	got := s.do(command)
	for end := time.Now().Add(testTimeout); got != want && time.Now().Before(end); got = s.do(command) {
		<-time.After(20 * time.Millisecond)
	}
	require.Equal(s.t, want, got, command)
}

// requireClosed discards any replies that are still on their way.
func (s respSession) requireClosed() {
	s.t.Helper()
	for {
		if _, err := s.Next(); err != nil {
			require.NotContains(s.t, err.Error(), "timeout")
			return
		}
	}
}

// redisConflict is what happens to the key K before and during a network split. The side "other" writes later.
type redisConflict struct{ table, before, one, other, read, want string }

func redisConflicts() []redisConflict {
	return []redisConflict{
		{"0", "SET K a", "SET K b", "SET K c", "GET K", "c"},
		{"0", "HSET K f a", "HSET K f b", "HSET K f c", "HGET K f", "c"},
		{"0", "SET K a", "SET K b", "DEL K", "GET K", "nil"},
		{"0", "SET K a", "DEL K", "SET K c", "GET K", "c"},
		{"0", "SET K a", "DEL K", "EXPIRE K 900", "GET K", "nil"},
		{"0", "SET K 1", "DEL K", "INCR K", "GET K", "nil"},
		{"0", "HSET K f a", "DEL K", "HSET K g b", "HGET K g", "nil"},
		{"0", "SADD K x", "DEL K", "SADD K y", "GET K", "nil"},
		{"0", "SET K a", "SET K b EXAT 4000000000", "EXPIREAT K 4100000000", "MULTI; GET K; EXPIRETIME K; EXEC", "[b 4000000000]"},
		{"0", "INCR K", "SET K 100", "INCR K", "GET K", "100"},
		{"0", "SET K 10", "INCRBY K 3", "INCRBY K 4", "GET K", "17"},
		{"0", "", "SET K 0 EX 900 NX; INCRBY K 3", "SETNX K 0; INCRBY K 4", "GET K", "7"},
		{"0", "", "HINCRBY K n 3", "HINCRBY K n 4", "HGET K n", "7"},
		{"0", "HSET K f a g a", "HSET K f b; HDEL K g", "HSET K h c", "HGETALL K", "[f b h c]"},
		{"0", "HSET K x a", "HSET K x a", "HDEL K x", "HGETALL K", "[x a]"},
		{"0", "SADD K x", "SADD K x", "SREM K x", "SMEMBERS K", "[x]"},
		{"0", "SADD K x", "SADD K y", "SREM K x", "SMEMBERS K", "[y]"},
		{"0", "SADD K x y", "SREM K x", "SREM K y", "GET K", "nil"},
		{"0", "SET K a", "EXPIREAT K 4100000000", "EXPIREAT K 4000000000", "EXPIRETIME K", "4100000000"},
		{"0", "SET K a EX 900", "PERSIST K", "EXPIRE K 9000", "TTL K", "-1"},
		{"0", "SET K 10.50", "INCRBYFLOAT K 0.25", "INCRBYFLOAT K -2", "GET K", "8.75"},
		{"0", "", "HINCRBYFLOAT K n 0.1", "HINCRBYFLOAT K n 0.2", "HGET K n", "0.3"},
		{"0", "SADD K x", "SADD K y; SDIFFSTORE K K none", "SADD K z", "SMEMBERS K", "[x y]"},
		{"0", "SADD K x", "SADD K y; SUNIONSTORE K K", "SADD K z; SINTERSTORE K K", "SMEMBERS K", "[x z]"},
		{"0", "SADD K x", "SINTERSTORE K K none", "SADD K z", "GET K", "nil"},
		{"0", "SADD K x", "SPOP K; SADD K y", "SPOP K; SADD K z", "SMEMBERS K", "[y z]"},
		{"0", "SADD K x", "SADD K x", "SPOP K", "SMEMBERS K", "[x]"},
		{"0", "SADD K x y", "SMOVE K K.one x", "SMOVE K K.other x", "MULTI; SMEMBERS K; SINTER K.one K.other; EXEC", "[[y] [x]]"},

		{"best", "SET K 1", "SET K 9", "SET K 5", "GET K", "9"},
		{"best", "SET K 1", "SET K 9", "DEL K", "GET K", "9"},
		{"best", "SET K 1", "DEL K", "EXPIRE K 900", "GET K", "nil"},
		{"best", "HSET K f 1", "HSET K f 9 g 1", "HSET K f 5 h 2", "HGETALL K", "[f 9 g 1 h 2]"},
		{"best", "SET K 10", "INCRBY K 3", "INCRBY K 4", "GET K", "17"},
		{"best", "SET undecided 1", "SET undecided b", "SET undecided c", "GET undecided", "c"},
	}
}

func TestRedisKeysMergeAfterANetworkSplit(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, servingRESP, "a", "b", "c")
	must(l.Node("a").CreateTable(ctx, "best", kv.TableOptions{Type: kv.Redis, Handler: "max"}))
	a, b, c := respAt(t, l.Node("a")), respAt(t, l.Node("b")), respAt(t, l.Node("c"))
	each := func(do func(row redisConflict, on func(string) string)) {
		for i, row := range redisConflicts() {
			do(row, func(commands string) string {
				return "SELECT " + row.table + ";" + strings.ReplaceAll(commands, " K", fmt.Sprint(" k", i))
			})
		}
	}
	each(func(row redisConflict, on func(string) string) { a.do(on(row.before)) })
	awaitSameData := func() {
		for _, name := range []string{"b", "c"} {
			awaitStatus(t, l.Node(name), func(s kvnode.Status) bool { return s.Digest == must(l.Node("a").Status(ctx)).Digest })
		}
	}
	awaitSameData()
	l.Cut([]string{"a"}, []string{"b", "c"})
	for name, peers := range map[string]int{"a": 0, "b": 1, "c": 1} {
		require.NoError(t, l.AwaitPeers(ctx, name, peers))
	}
	each(func(row redisConflict, on func(string) string) { a.do(on(row.one)) })
	<-time.After(2 * time.Millisecond) // timestamps have milliseconds
	each(func(row redisConflict, on func(string) string) { b.do(on(row.other)) })
	l.Heal()
	require.NoError(t, l.AwaitWhole(ctx))
	awaitSameData()
	numKeys := 2 // the destinations of SMOVE
	each(func(row redisConflict, on func(string) string) {
		for _, s := range []respSession{a, b, c} {
			s.await(on(row.read), row.want)
		}
		if row.table == "0" && row.want != "nil" {
			numKeys++
		}
	})

	require.Contains(t, c.do("APPEND undecided x"), "CONFLICT")
	require.Equal(t, "2", c.do("SET undecided 1; INCR undecided"))
	require.Equal(t, "18", c.do("SELECT 0; INCR k10"))
	require.Equal(t, strconv.Itoa(numKeys), c.do("DBSIZE"))
	await(t, func() bool { return must(l.Node("c").Table(ctx, "0")).Keys == numKeys }) // deleted keys are cleaned up
}

func TestRedisClientsAtAllNodesShareKeysAndChannels(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := lab(t, func(c *kvnode.Config) { servingRESP(c); c.DataDir = filepath.Join(dir, c.Name) }, "a", "b", "c")
	must(l.Node("a").CreateTable(testContext(t), "1", kv.TableOptions{Type: kv.Redis, Consistency: kv.Strong}))
	all := []respSession{respAt(t, l.Node("a")), respAt(t, l.Node("b")), respAt(t, l.Node("c"))}
	for _, table := range []string{"1", "0"} {
		for i, s := range all {
			require.Equal(t, strconv.Itoa(i+1), s.do("SELECT "+table+"; INCR n; GET n"))
		}
		all[0].do("WATCH n; MULTI; INCR n")
		all[1].do("SET n 3")
		require.Equal(t, "nil", all[0].do("EXEC"), "a write of an equal value is a change")
	}

	await(t, func() bool {
		home := must(l.Node("a").Table(t.Context(), "0")).Home
		return home != "" && home == must(l.Node("b").Table(t.Context(), "0")).Home
	})
	large := strings.Repeat("x", 200<<10)
	for _, s := range all {
		require.Equal(t, "[1 "+large+"]", s.do("MSET once 0 large "+large+"; MULTI; INCR once; GETDEL large; EXEC"))
	}

	for i := range 100 {
		all[0].call("SET", fmt.Sprint("k", i), "v")
	}
	var keys []string
	for i, cursor := 0, "0"; i == 0 || cursor != "0"; i++ {
		page := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(all[i%3].do("SCAN " + cursor + " MATCH k* COUNT 7")))
		cursor, keys = page[0], append(keys, page[1:]...)
		require.Less(t, must(strconv.Atoi(cursor)), 1<<53)
	}
	require.Len(t, keys, 100)
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(keys))), 100, "each node continues from another's cursor")

	require.Equal(t, "[subscribe news 1]", all[1].do("SUBSCRIBE news"))
	require.Equal(t, "[psubscribe n* 1]", all[2].do("HELLO 3; PSUBSCRIBE n*"))
	all[0].await("PUBSUB NUMSUB news other", "[news 1 other 0]")
	all[0].await("PUBSUB CHANNELS", "[news]")
	all[0].do("PUBLISH news 1; WATCH n; SET n 0; MULTI; PUBLISH news aborted; EXEC")
	require.Equal(t, "[1 0 2]", all[0].do("MULTI; INCR n; PUBLISH news 2; INCR n; EXEC"))
	require.Equal(t, "0", all[0].call("EVAL", "return redis.call('publish', 'news', 3)", "0"))
	for _, text := range []string{"1", "2", "3"} {
		require.Equal(t, "[message news "+text+"]", must(all[1].Receive()))
		require.Equal(t, "[pmessage n* news "+text+"]", must(all[2].Receive()))
	}

	// Some of these publishers are not at the home node.
	sharded := respAt(t, l.Node("b"))
	require.Equal(t, "[ssubscribe news 1]", sharded.do("SSUBSCRIBE news"))
	all[0].await("PUBSUB SHARDNUMSUB news", "[news 1]")
	all[0].await("PUBSUB SHARDCHANNELS", "[news]")
	for name, receivers := range map[string]string{"a": "0", "b": "1", "c": "0"} {
		s := respAt(t, l.Node(name))
		require.Equal(t, "[OK "+receivers+"]", s.do("MULTI; SET n 0; SPUBLISH news 1; EXEC"))
		s.do("EVAL redis.call('spublish','news',2) 0; PUBLISH news 3")
		require.Equal(t, "[smessage news 1]", must(sharded.Receive()))
		require.Equal(t, "[smessage news 2]", must(sharded.Receive()))
		require.Equal(t, "[message news 3]", must(all[1].Receive()))
		require.Equal(t, "[pmessage n* news 3]", must(all[2].Receive()))
	}
}

func TestRedisConnectionsSurviveARestartInPlace(t *testing.T) {
	t.Parallel()
	var starts atomic.Int64
	n := respNode(t, func(c *kvnode.Config) {
		c.Events = func(e kvnode.Event) {
			if e.Kind == kvnode.EventStarted {
				starts.Add(1)
			}
		}
	})
	s, listener := respAt(t, n), respAt(t, n)
	listener.do("SUBSCRIBE news")
	trapOn(t, n)
	sent, inDoubt := 0, 0
	for end := time.Now().Add(testTimeout); starts.Load() < 2; sent++ {
		require.True(t, time.Now().Before(end))
		if strings.HasPrefix(s.do("INCR n"), "INDOUBT") {
			inDoubt++
		}
		<-time.After(time.Millisecond)
	}
	require.InDelta(t, sent+1, must(strconv.Atoi(s.do("INCR n"))), float64(inDoubt))
	require.Equal(t, "1", s.do("PUBLISH news hello"))
}

func TestRedisClientsHaveTheUsersAndTLSOfHTTP(t *testing.T) {
	t.Parallel()
	root, reader, cfg := newTokenUser("root", "admin"), newTokenUser("reader", "read"), local(t, "a")
	app := newTokenUser("app", "write")
	app.line = strings.Replace(app.line, "['*']", "['0']", 1)
	slow := newTokenUser("slow", "requests_per_second: 1, read")
	cfg.RESP, cfg.TLS, cfg.UsersFile = "127.0.0.1:0", nodeCertificate(t), fileWith(t, usersText(root, reader, app, slow))
	n := open(t, cfg)
	connect := func() respSession {
		s, secured := respAt(t, n), must(certs.Open(certs.Files{CA: cfg.TLS.CA}, nil)).Client()
		secured.ServerName = "localhost"
		s.Conn.Conn = tls.Client(s.Conn.Conn, secured)
		return s
	}
	s := connect()
	for _, step := range [][2]string{
		{"GET k", "NOAUTH"},
		{"PING", "NOAUTH"},
		{"HELLO 3", "NOAUTH"},
		{"AUTH wrong", "WRONGPASS"},
		{"AUTH root " + app.token, "WRONGPASS"},
		{"AUTH " + app.token + "; SET k v", "OK"},
		{"FLUSHALL", "NOPERM"},
		{"SUBSCRIBE c", "NOPERM"},
		{"PUBLISH c m", "NOPERM"},
		{"EVAL return(redis.call('publish','c','m')) 0", "NOPERM"},
		{"SELECT 1; KEYS *", "NOPERM"},
		{"SELECT other", "NOPERM"},
		{"GET k", "ERR no table is selected"},
		{"RESET; GET k", "NOAUTH"},
		{"HELLO 3 AUTH reader " + reader.token + "; MULTI; GET k; EXEC", "[v]"},
		{"SET k w", "NOPERM"},
		{"EVAL return(1) 0", "NOPERM"},
		{"SCRIPT FLUSH", "NOPERM"},
		{"MULTI; DEL k; EXEC", "EXECABORT"},
		{"SUBSCRIBE c", "[subscribe c 1]"},
	} {
		require.Contains(t, s.do(step[0]), step[1], step[0])
	}
	limited := connect()
	limited.do("AUTH default " + slow.token)
	require.NoError(t, limited.Send([]string{"GET", "k"}, []string{"GET", "k"}))
	require.Equal(t, "v", must(limited.Receive()))
	require.Contains(t, must(limited.Receive()), "UNAVAILABLE")

	overwrite(t, cfg.UsersFile, usersText(root))
	must(n.Reload(t.Context(), cfg))
	s.requireClosed()

	require.Contains(t, respAt(t, n).do("PING"), "rediss://")
	anonymous := connect()
	require.Contains(t, anonymous.call("AUTH", strings.Repeat("x", 17<<10)), "unauthenticated")
	anonymous.requireClosed()
}

func TestRedisClientsShareTheConnectionLimitWithHTTP(t *testing.T) {
	t.Parallel()
	n := respNode(t, func(c *kvnode.Config) { c.MaxConnections = 2 })
	require.Equal(t, "PONG", respAt(t, n).do("PING"))
	must(clientOf(t, n).Tables(t.Context()))
	require.Equal(t, "ERR max number of clients reached", must(respAt(t, n).Receive()))
}

func TestRedisPortClosesOnHTTPAndOnMalformedInput(t *testing.T) {
	t.Parallel()
	n := respNode(t)
	for _, input := range []string{"POST / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: x\r\n", "*1\r\n$999999999\r\n", "*x\r\n"} {
		s := respAt(t, n)
		must(s.Write([]byte(input + "SET k v\r\n")))
		s.requireClosed()
	}
	require.Equal(t, "nil", respAt(t, n).do("GET k"))
}

func TestRedisClientMaySendAWholePipelineBeforeItReads(t *testing.T) {
	t.Parallel()
	s, text := respAt(t, respNode(t)), strings.Repeat("x", 100<<10)
	var pipeline [][]string
	for i := range 200 { // more than the sockets' buffers hold
		pipeline = append(pipeline, []string{"ECHO", strconv.Itoa(i) + text})
	}
	require.NoError(t, s.Send(pipeline...))
	for _, command := range pipeline {
		require.Equal(t, command[1], must(s.Receive()))
	}
}

func TestRedisClientsThatDoNotReadAreClosedAndDisturbNobody(t *testing.T) {
	testsize.SkipUnlessFull(t)
	logger, log := captureLog()
	n := respNode(t, func(c *kvnode.Config) { c.Logger = logger })
	s, listener, text := respAt(t, n), respAt(t, n), strings.Repeat("x", 1<<20)
	listener.do("SUBSCRIBE news")
	for range 120 {
		s.call("PUBLISH", "news", text)
	}
	listener.requireClosed()

	s.call("SET", "k", text)
	for i := 0; !strings.Contains(log(), "512 MiB"); i++ {
		require.Less(t, i, 300)
		require.NoError(t, respAt(t, n).Send(slices.Repeat([][]string{{"GET", "k"}}, 100)...))
		<-time.After(100 * time.Millisecond)
	}
	require.Equal(t, "1048576", s.do("STRLEN k"))
}

func TestRedisGetAllocatesNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	s := respAt(t, respNode(t))
	s.do("SET key value EX 1000")
	const commands = 10_000
	request := []byte(strings.Repeat("*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n", commands))
	allocations := testing.AllocsPerRun(5, func() {
		must(s.Write(request))
		for range commands {
			must(s.Next())
		}
	})
	require.Less(t, allocations/commands, 0.5, "the rest are those of the node's timers")
}

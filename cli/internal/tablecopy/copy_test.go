package tablecopy_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/dev/test/transporttest"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	timeout = time.Minute
	poll    = 5 * time.Millisecond
)

func TestMain(m *testing.M) {
	transporttest.KeepIdleConnections()
	m.Run()
}

func kinds() map[string]kv.TableOptions {
	return map[string]kv.TableOptions{
		"eventual":     {},
		"three-way":    {Handler: testsize.UnderRace("", "text-merge")},
		"local":        {Local: true},
		"content":      {Copies: 1},
		"redis":        {Type: kv.Redis},
		"strong":       {Consistency: kv.Strong},
		"strong-redis": {Consistency: kv.Strong, Type: kv.Redis},
		"bag":          {Consistency: kv.Strong, Type: kv.Bag},
		"sharded":      {Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: 2}},
	}
}

// node is a running node, with shorthands that fail the test.
type node struct {
	*kvnode.Node

	t *testing.T
}

func start(t *testing.T, cfg kvnode.Config) node {
	t.Helper()
	cfg.HTTP, cfg.Route = "127.0.0.1:0", "127.0.0.1:0"
	if cfg.Name == "" {
		cfg.Name = "a"
	}
	cfg.ReadyWait = time.Millisecond
	if cfg.Join != nil {
		cfg.ReadyWait = timeout
	}
	n, err := kvnode.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.Background())) })
	require.NoError(t, n.AwaitReady(t.Context()))
	return node{n, t}
}

func (n node) must(_ any, err error) {
	n.t.Helper()
	require.NoError(n.t, err)
}

func (n node) create(table string, o kv.TableOptions, pairs ...string) {
	n.t.Helper()
	n.must(n.CreateTable(n.t.Context(), table, o))
	n.put(table, pairs...)
}

func (n node) put(table string, pairs ...string) {
	n.t.Helper()
	var items []kv.KV
	for i := 0; i < len(pairs); i += 2 {
		items = append(items, kv.KV{Key: pairs[i], Value: []byte(pairs[i+1])})
	}
	if items != nil {
		n.must(n.Put(n.t.Context(), table, items))
	}
}

func (n node) get(table, key string) kv.Entry {
	n.t.Helper()
	e, err := n.Get(n.t.Context(), table, key)
	require.NoError(n.t, err)
	return e
}

// dump returns the value of each key. The values of a bag are joined by commas.
func (n node) dump(table string) map[string]string {
	n.t.Helper()
	all := map[string]string{}
	for e, err := range n.Scan(n.t.Context(), table, kv.Query{KeysOnly: true}) {
		require.NoError(n.t, err)
		e = n.get(table, e.Key)
		all[e.Key] = string(e.Value) + string(bytes.Join(e.Values, []byte(",")))
	}
	return all
}

// numbered returns n keys with their values.
func numbered(n int) (pairs []string) {
	for i := range n {
		pairs = append(pairs, fmt.Sprint("k", i), strconv.Itoa(i))
	}
	return pairs
}

// running is a command in the background, and its output.
type running struct {
	t         *testing.T
	interrupt context.CancelFunc
	code      chan int

	mu     sync.Mutex // guards output
	output bytes.Buffer
}

func (r *running) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output.Write(p)
}

func (r *running) said() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output.String()
}

func begin(t *testing.T, addr, args string) *running {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	r := &running{t: t, interrupt: cancel, code: make(chan int, 1)}
	go func() {
		r.code <- cli.Run(ctx, strings.Fields("kvnode --addr "+addr+" table copy "+args), strings.NewReader(""), r, r)
	}()
	return r
}

// follow starts a copy with --follow, and waits until it has scanned the table.
func follow(t *testing.T, addr, args string) *running {
	t.Helper()
	r := begin(t, addr, args+" --follow")
	require.Eventually(t, func() bool { return strings.Contains(r.said(), "following") || len(r.code) > 0 }, timeout, poll)
	require.Contains(t, r.said(), "following")
	return r
}

// ends waits for the exit code, and returns the output.
func (r *running) ends(want int) string {
	r.t.Helper()
	code := <-r.code
	require.Equal(r.t, want, code, r.said())
	return r.said()
}

func (r *running) stop(want int) string {
	r.t.Helper()
	r.interrupt()
	return r.ends(want)
}

func (n node) copy(args string, want int) string {
	n.t.Helper()
	return begin(n.t, n.HTTPAddr(), args).ends(want)
}

// proxy forwards the requests that the callback does not answer itself.
func (n node) proxy(answers func(w http.ResponseWriter, r *http.Request, forward http.Handler) bool) string {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.HTTPAddr()})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !answers(w, r, forward) {
			forward.ServeHTTP(w, r)
		}
	}))
	n.t.Cleanup(server.Close)
	return server.URL
}

// At the short size, each kind is copied into itself, and from and into an eventual table.
func TestEveryKindIsCopiedIntoEveryKind(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	expires := time.Now().Add(24 * time.Hour)
	for kind, o := range kinds() {
		n.create("from-"+kind, o, "plain", kind, "\x00\xff*", "\xfe\x00", "empty", "", "long", strings.Repeat(kind, 100))
		n.must(n.Put(t.Context(), "from-"+kind, []kv.KV{{Key: "expiring", Value: []byte("x"), Expires: expires}}))
		o.TTL = "1h"
		n.create("to-"+kind, o)
	}
	for from := range kinds() {
		for to := range kinds() {
			if from != to && testsize.Pick(from != "eventual" && to != "eventual", false) {
				continue
			}
			name := from + " to " + to
			n.put("to-"+to, "stale", "x")
			require.Contains(t, n.copy("from-"+from+" to-"+to+" --replace", 0), "copied 5 keys", name)
			require.Equal(t, n.dump("from-"+from), n.dump("to-"+to), name)
			require.WithinDuration(t, expires, n.get("to-"+to, "expiring").Expires, timeout, name)
			require.Zero(t, n.get("to-"+to, "long").Expires, name)
			require.Len(t, n.get("to-"+to, "plain").Siblings, 1, name)
		}
	}
}

func TestFollowEndsWithEveryWriteOfConcurrentWriters(t *testing.T) {
	t.Parallel()
	keys := testsize.UnderRace(200, 1200) // a page has 1000
	for from, to := range map[string]string{"eventual": "strong", "strong": "sharded", "sharded": "bag", "content": "eventual"} {
		t.Run(from+" to "+to, func(t *testing.T) {
			t.Parallel()
			a := start(t, kvnode.Config{})
			a.create("from", kinds()[from], numbered(keys)...)
			a.create("to", kinds()[to])
			var writers errgroup.Group
			var isFollowing atomic.Bool
			for seed := range uint64(3) {
				writers.Go(func() (err error) {
					random := rand.New(rand.NewPCG(seed, 1))
					for i, left := 0, 30; err == nil && left > 0 && i < 1000; i++ {
						if isFollowing.Load() {
							left--
						}
						if key := fmt.Sprint("k", random.IntN(keys+100)); i%3 == 0 {
							_, err = a.Delete(t.Context(), "from", []string{key})
						} else {
							err = a.Set(t.Context(), "from", key, fmt.Appendf(nil, "%200d", i))
						}
					}
					return err
				})
			}
			r := follow(t, a.HTTPAddr(), "from to")
			isFollowing.Store(true)
			require.NoError(t, writers.Wait())
			a.put("from", "last", "write")
			require.Contains(t, r.stop(0), "to has every write")
			require.Equal(t, a.dump("from"), a.dump("to"))
		})
	}
}

func TestFollowAppliesChangesOfExpiryTimes(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	n.create("from", kv.TableOptions{TTL: "1h"}, "kept", "1", "gone", "2")
	n.create("to", kinds()["strong"])
	r := follow(t, n.HTTPAddr(), "from to")
	n.must(n.Persist(t.Context(), "from", "kept"))
	n.must(n.Expire(t.Context(), "from", "gone", kv.MinTTL))
	require.Eventually(t, func() bool {
		count, err := n.Count(t.Context(), "to", kv.Query{})
		return err == nil && count == 1
	}, timeout, poll)
	r.stop(0)
	require.Zero(t, n.get("to", "kept").Expires)
}

func TestStopWaitsForOtherMembersAndReportsThoseThatAreDown(t *testing.T) {
	t.Parallel()
	// Node a keeps dialing the port of b, which a node of another test may get once b has stopped.
	cluster := fmt.Sprint("copy-", rand.Uint64())
	a := start(t, kvnode.Config{Cluster: cluster})
	b := start(t, kvnode.Config{Name: "b", Cluster: cluster, Join: []string{a.RouteAddr()}})
	require.Eventually(t, func() bool { // a learns only from b's next hello that b is ready
		members, err := a.Members(t.Context())
		return err == nil && len(members) == 2 && members[0].Ready && members[1].Ready
	}, timeout, poll)
	a.create("from", kv.TableOptions{Ack: kv.AckLocal})
	other := start(t, kvnode.Config{Name: "other", Cluster: cluster})
	other.create("from", kv.TableOptions{})
	require.Contains(t, a.copy("from from --to-addr "+b.HTTPAddr(), rest.ExitUsage), "the same table")

	var waits atomic.Int32
	addr := a.proxy(func(_ http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		if r.URL.Path == "/v1/backup" {
			waits.Add(1)
		}
		return false
	})
	r := follow(t, addr, "from from --to-addr "+other.HTTPAddr())
	b.put("from", numbered(100)...)
	r.stop(0)
	require.Equal(t, b.dump("from"), other.dump("from"))
	require.Positive(t, waits.Load())

	r = follow(t, b.HTTPAddr()+","+a.HTTPAddr(), "from from --replace --to-addr "+other.HTTPAddr())
	require.NoError(t, b.Close(t.Context()))
	a.put("from", "after", "failover")
	require.Contains(t, r.stop(rest.ExitUnavailable), "start b,")
	require.Equal(t, a.dump("from"), other.dump("from"))
}

func TestCopyStartsOverWhenTheSourceHasForgottenItsChanges(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	n.create("from", kv.TableOptions{}, "kept", "1", "gone", "2")
	n.create("to", kv.TableOptions{})
	var gate sync.Mutex
	var gaps atomic.Int32
	addr := n.proxy(func(w http.ResponseWriter, r *http.Request, forward http.Handler) bool {
		gate.Lock()
		isGap := r.URL.Query().Has("since") && r.URL.Query().Get("since") != kv.SinceNow && gaps.Add(-1) >= 0
		gate.Unlock()
		if isGap {
			r.URL.RawQuery = "since=start"
			forward.ServeHTTP(w, r)
		}
		return isGap
	})
	r := follow(t, addr, "from to")
	gate.Lock()
	gaps.Store(1)
	n.put("to", "missed", "delete")
	n.must(n.Delete(t.Context(), "from", []string{"gone"}))
	gate.Unlock()
	require.Eventually(t, func() bool { return strings.Count(r.said(), "and following") == 2 }, timeout, poll)
	require.Contains(t, r.stop(0), "copying all keys again")
	require.Equal(t, map[string]string{"kept": "1"}, n.dump("to"))

	gaps.Store(100)
	require.Contains(t, begin(t, addr, "from to --replace").ends(rest.ExitError), "changes faster")
}

func TestDroppedOrRestoredSourceLeavesTheDestinationAlone(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	for _, kind := range []string{"eventual", "strong"} {
		n.create(kind, kinds()[kind], "old", "1")
		var backup bytes.Buffer
		require.NoError(t, n.Backup(t.Context(), &backup, kv.BackupTables(kind)))
		n.put(kind, "new", "2")
		n.create("to-"+kind, kv.TableOptions{})
		r := follow(t, n.HTTPAddr(), kind+" to-"+kind)
		n.must(n.Restore(t.Context(), bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
		require.NotZero(t, <-r.code, kind)
		require.NotContains(t, r.said(), "again with --replace", kind)
		require.Len(t, n.dump("to-"+kind), 2, kind)

		r = follow(t, n.HTTPAddr(), kind+" to-"+kind+" --replace")
		require.NoError(t, n.DropTable(t.Context(), kind))
		r.ends(rest.ExitNotFound)
		require.Equal(t, map[string]string{"old": "1"}, n.dump("to-"+kind), kind)
	}
}

// restartable returns a node whose tables are in memory, its address, and a function that restarts it.
func restartable(t *testing.T) (n node, addr string, restart func() node) {
	t.Helper()
	cfg := kvnode.Config{Name: "restartable", DataDir: t.TempDir(), Storage: kv.InMemory}
	var current sync.RWMutex
	running := start(t, cfg)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		current.RLock()
		defer current.RUnlock()
		httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: running.HTTPAddr()}).ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return running, server.URL, func() node {
		current.Lock()
		defer current.Unlock()
		require.NoError(t, running.Close(t.Context()))
		running = start(t, cfg)
		return running
	}
}

func TestCopyStartsOverWhenARestartHasEmptiedTheDestination(t *testing.T) {
	t.Parallel()
	from := start(t, kvnode.Config{})
	from.create("t", kv.TableOptions{}, numbered(10)...)
	to, addr, restart := restartable(t)
	to.create("t", kv.TableOptions{})
	r := follow(t, from.HTTPAddr(), "t t --to-addr "+addr)
	to = restart()
	from.put("t", "late", "1")
	require.Eventually(t, func() bool { return strings.Count(r.said(), "and following") == 2 }, timeout, poll)
	require.Contains(t, r.stop(0), "the destination has restarted")
	require.Equal(t, from.dump("t"), to.dump("t"))
}

func TestCopyFailsIfTheDestinationRestartsJustBeforeTheEnd(t *testing.T) {
	t.Parallel()
	from := start(t, kvnode.Config{})
	from.create("t", kv.TableOptions{}, "k", "v")
	to, addr, restart := restartable(t)
	to.create("t", kv.TableOptions{})
	var isPaused atomic.Bool
	paused, resumed := make(chan struct{}), make(chan struct{})
	r := follow(t, from.proxy(func(http.ResponseWriter, *http.Request, http.Handler) bool {
		if isPaused.Swap(false) {
			close(paused)
			<-resumed
		}
		return false
	}), "t t --to-addr "+addr)
	isPaused.Store(true)
	<-paused
	restart()
	r.interrupt()
	close(resumed)
	require.Contains(t, r.ends(rest.ExitError), "the destination has restarted")
}

func TestSourceThatARestartHasEmptiedLeavesTheDestinationAlone(t *testing.T) {
	t.Parallel()
	from, addr, restart := restartable(t)
	from.create("t", kv.TableOptions{}, numbered(10)...)
	to := start(t, kvnode.Config{})
	to.create("t", kv.TableOptions{})
	r := follow(t, addr, "t t --to-addr "+to.HTTPAddr())
	restart()
	require.Contains(t, r.ends(rest.ExitError), "may now have keys that the source lacks")
	require.Contains(t, begin(t, addr, "t t --replace --to-addr "+to.HTTPAddr()).ends(rest.ExitConflict), "the source is empty")
	require.Len(t, to.dump("t"), 10)
}

func TestSecondRunCompletesAnInterruptedOne(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	n.create("from", kv.TableOptions{}, numbered(1500)...)
	n.create("to", kv.TableOptions{})
	isAtSecondPage := make(chan struct{})
	first := begin(t, n.proxy(func(_ http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		if !r.URL.Query().Has("after") {
			return false
		}
		close(isAtSecondPage)
		<-r.Context().Done()
		return true
	}), "from to --follow")
	<-isAtSecondPage
	require.Contains(t, first.stop(rest.ExitError), "interrupted before all keys were copied")

	require.Contains(t, n.copy("from to", rest.ExitConflict), "add --replace")
	require.NoError(t, n.ClearTable(t.Context(), "from"))
	n.put("from", "a", "first", "z", "last")
	n.put("to", "b", "between", "zz", "behind")
	type result struct{ Keys, Removed int }
	var got result
	_, object, _ := strings.Cut(n.copy("from to --replace --output json", 0), "{\n")
	require.NoError(t, json.Unmarshal([]byte("{"+object), &got))
	require.Equal(t, result{Keys: 2, Removed: 1002}, got)
	require.Equal(t, n.dump("from"), n.dump("to"))
}

func TestWriteWithALostResponseIsRepeatedOnlyWithAnIdempotencyKey(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	n.create("from", kv.TableOptions{}, "a", "1", "b", "2")
	for kind, code := range map[string]int{"strong": 0, "eventual": rest.ExitUnavailable} {
		n.create(kind, kinds()[kind])
		var isLost atomic.Bool
		addr := n.proxy(func(_ http.ResponseWriter, r *http.Request, forward http.Handler) bool {
			if r.Method == http.MethodPost && !isLost.Swap(true) {
				forward.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			return false
		})
		begin(t, addr, "from "+kind).ends(code)
		require.Equal(t, n.dump("from"), n.dump(kind))
	}
}

func TestNoValueIsLostSilently(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	n.create("siblings", kv.TableOptions{}, "single", "1")
	n.must(n.Put(t.Context(), "siblings", []kv.KV{{Key: "k", Siblings: []kv.Version{{Value: []byte("x")}, {Value: []byte("y")}}}}))
	n.create("values", kinds()["bag"], "k", "x", "k", "y", "single", "1")
	for _, kind := range []string{"eventual", "strong", "bag"} {
		n.create(kind, kinds()[kind], "k", "outdated")
	}
	n.copy("siblings eventual --replace", 0)
	require.Len(t, n.get("eventual", "k").Siblings, 2)
	n.copy("values bag --replace", 0)
	require.Equal(t, "x,y", n.dump("bag")["k"])

	require.Contains(t, n.copy("values strong --replace", rest.ExitError), `not copied: "k": it has 2 values`)
	require.Contains(t, n.copy("siblings strong --replace", rest.ExitError), `not copied: "k": it has 2 unresolved siblings`)
	require.Equal(t, map[string]string{"single": "1"}, n.dump("strong"))

	r := follow(t, n.HTTPAddr(), "siblings strong --replace")
	require.Contains(t, r.said(), `cannot copy "k" for now`)
	n.put("siblings", "k", "chosen")
	r.stop(0)
	require.Equal(t, "chosen", n.dump("strong")["k"])
}

func TestRedisHashesAreNotTurnedIntoStrings(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{RESP: "127.0.0.1:0"})
	n.create("0", kinds()["redis"], "string", "s")
	n.create("to", kv.TableOptions{})
	require.Eventually(t, func() bool { return n.RESPAddr() != "" }, timeout, poll)
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", n.RESPAddr())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	n.must(io.WriteString(conn, "HSET hash f v\r\nINCR count\r\n"))
	n.must(io.ReadFull(conn, make([]byte, len(":1\r\n:1\r\n"))))
	require.Contains(t, n.copy("0 to", rest.ExitError), `not copied: "hash": it is a Redis hash`)
	require.Equal(t, map[string]string{"string": "s", "count": "1"}, n.dump("to"))
}

func TestCountersKeepCounting(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	n.create("from", kv.TableOptions{Handler: "counter"})
	n.must(n.Incr(t.Context(), "from", "k", 7))
	for table, o := range map[string]kv.TableOptions{"counter2": {Handler: "counter"}, "strong": kinds()["strong"], "redis": kinds()["redis"]} {
		n.create(table, o)
		n.must(n.Incr(t.Context(), table, "k", 100))
		n.copy("from "+table+" --replace", 0)
		counted, err := n.Incr(t.Context(), table, "k", 1)
		require.NoError(t, err)
		require.EqualValues(t, 8, counted.Number, table)
	}
}

func TestUniqueIndexRefusesOnlyTrueDuplicates(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	n.create("from", kv.TableOptions{}, "a", `{"n":1}`, "b", `{"n":2}`)
	n.create("to", kinds()["strong"], "a", `{"n":2}`, "b", `{"n":1}`)
	var said bytes.Buffer
	require.Zero(t, cli.Run(t.Context(), strings.Fields("kvnode table index add to n --unique --addr "+n.HTTPAddr()), nil, &said, &said), &said)
	n.copy("from to --replace", 0)
	require.Equal(t, n.dump("from"), n.dump("to"))
	n.put("from", "c", `{"n":2}`)
	require.Contains(t, n.copy("from to --replace", rest.ExitError), `not copied: "c": `)
}

func TestLargeValuesKeepTheirTypeAndExpiryTime(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	for _, table := range []string{"from", "to"} {
		n.create(table, kinds()["content"])
	}
	n.create("small", kv.TableOptions{})
	large := bytes.Repeat([]byte("large"), kv.MaxValueBytes/5+1)
	n.must(n.PutFrom(t.Context(), "from", "expiring", bytes.NewReader(large), kv.WithContentType("video/mp4"), kv.WithTTL(time.Hour)))
	n.must(n.PutFrom(t.Context(), "from", "large", bytes.NewReader(large)))
	n.must(n.PutFrom(t.Context(), "from", "medium", bytes.NewReader(large[:1000]), kv.WithContentType("image/png")))
	n.copy("from to", 0)
	for want, err := range n.Scan(t.Context(), "from", kv.Query{}) {
		require.NoError(t, err)
		got, _ := n.Get(t.Context(), "to", want.Key) // a large value is an error
		require.Equal(t, want.Content, got.Content)
		require.WithinDuration(t, want.Expires, got.Expires, timeout)
	}
	require.Contains(t, n.copy("from small", rest.ExitError), `not copied: "large": it has more than 8 MiB`)
	require.Len(t, n.dump("small"), 1)
}

func TestOtherClusterGetsOnlyItsOwnLogin(t *testing.T) {
	t.Parallel()
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	token, hash := access.NewToken()
	_, adminHash := access.NewToken()
	users := write(fmt.Sprintf("users:\n- {name: u, tokens: [%q], read: [from], write: [to]}\n- {name: admin, tokens: [%q], admin: ['*']}\n", hash, adminHash))
	a, b := start(t, kvnode.Config{UsersFile: users}), start(t, kvnode.Config{UsersFile: users})
	a.create("from", kv.TableOptions{}, "k", "v")
	b.create("from", kv.TableOptions{})
	b.create("to", kv.TableOptions{})
	flags := " --token-file " + write(token) + " --to-addr " + b.HTTPAddr()
	require.Contains(t, a.copy("from to"+flags, rest.ExitDenied), "--to-token-file")
	flags += " --to-token-file " + write(token)
	a.copy("from from"+flags, rest.ExitDenied)
	a.copy("from to"+flags, 0)
	require.Equal(t, a.dump("from"), b.dump("to"))
}

func TestMistakesAreExplained(t *testing.T) {
	t.Parallel()
	n := start(t, kvnode.Config{})
	n.create("t", kv.TableOptions{}, "k", "v")
	n.create("owned", kv.TableOptions{Owned: "1m"})
	for args, want := range map[string]struct {
		code int
		text string
	}{
		"t":                           {rest.ExitUsage, "TO is missing"},
		"t t --replace":               {rest.ExitUsage, "the same table"},
		"t owned":                     {rest.ExitUsage, "owned table"},
		"t new":                       {rest.ExitNotFound, "'kvnode table create new'"},
		"old t":                       {rest.ExitNotFound, "'kvnode table ls'"},
		"t new --to-user u":           {rest.ExitUsage, "needs --to-addr"},
		"t new --to-addr 127.0.0.1:x": {rest.ExitUsage, "--to-addr: "},
	} {
		require.Contains(t, n.copy(args, want.code), want.text, args)
	}
	require.Len(t, n.dump("t"), 1)
}

package memorytest_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// load is one kind of client, all of which use one node.
type load struct {
	name string
	// numClients repeat request. i is different for each request of a test.
	numClients int
	request    func(ctx context.Context, n *node, i int64) response
	// numStalled clients each send stalled once, and read nothing. Only HTTP requests start with "GET".
	numStalled int
	stalled    []byte
	// want must be among the outcomes when the load runs alone, and if isStrict the only one.
	want     outcome
	isStrict bool
}

const largeBytes = 8_000_000

// createTables creates what the loads use.
func (c *cluster) createTables(t *testing.T) {
	t.Helper()
	for table, options := range map[string]string{
		"plain": `{}`, "filled": `{"storage":"disk"}`, "filled-redis": `{"type":"redis"}`, "0": `{"type":"redis"}`, "cache": `{"evict":"lru"}`,
		"strong": `{"consistency":"strong"}`, "files": `{"copies":2,"storage":"disk"}`, "documents": `{"handler":"json-merge"}`,
	} {
		c.must(t, http.MethodPut, "/v1/tables/"+table, []byte(options))
	}
	for key, size := range map[string]int{
		"plain/keys/large": largeBytes, "plain/keys/small": 100, "plain/keys/replaced": largeBytes, "0/keys/large": largeBytes,
		"strong/keys/medium": 1_000_000, "strong/keys/large": largeBytes, "files/keys/large": 40_000_000, "files/keys/small": 5000,
	} {
		c.must(t, http.MethodPut, "/v1/tables/"+key, randomBytes(uint64(size), size))
	}
}

func (c *cluster) loads() []load {
	type request = func(context.Context, *node, int64) response
	overHTTP := func(method, path string, body []byte) request {
		return func(ctx context.Context, n *node, i int64) response {
			return c.send(ctx, n, method, strings.Replace(path, "{i}", strconv.FormatInt(i, 10), 1), body)
		}
	}
	overRedis := func(args ...string) request {
		command := resp.AppendCommand(nil, args...)
		return func(ctx context.Context, n *node, _ int64) response { return sendRedis(ctx, n, "0", command) }
	}
	get := func(path string) request { return overHTTP(http.MethodGet, "/v1/tables/"+path, nil) }
	put := func(path string, size int) request {
		return overHTTP(http.MethodPut, "/v1/tables/"+path, randomBytes(1, size))
	}
	post := func(path, field, item string, count int) request {
		return overHTTP(http.MethodPost, path, fmt.Appendf(nil, `{%q:[%s%s]}`, field, bytes.Repeat([]byte(item+","), count-1), item))
	}
	stalledGet := func(path string) []byte {
		return []byte("GET /v1/tables/" + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n")
	}
	receipt := func(ctx context.Context, n *node, i int64) response {
		body := fmt.Appendf(nil, `{"then":[{"op":"get","table":"strong","key":"medium"},{"op":"put","table":"strong","key":"k%d","value":"v"}]}`, i)
		return c.send(ctx, n, http.MethodPost, "/v1/txn", body, "Idempotency-Key", fmt.Sprintf("%032d", i))
	}
	return []load{
		{name: "tiny entries", numClients: 4, request: post("/v1/tables/plain/entries", "entries", `{"key":"k1234","value":"v"}`, 1_900_000), want: tooLarge},
		{name: "tiny steps", numClients: 4, request: post("/v1/txn", "then", `{"op":"get","table":"strong","key":"k"}`, 200_000), want: tooLarge},
		{name: "large gets", numClients: 100, request: get("plain/keys/large?siblings=true"), want: done, isStrict: true},
		{name: "large batch gets", numClients: 20, request: post("/v1/tables/plain/entries/get", "keys", `{"key":"large"}`, 5), want: done},
		{name: "large puts", numClients: 50, request: put("plain/keys/replaced", largeBytes), want: done},
		{name: "large strong gets", numClients: 100, request: get("strong/keys/large?siblings=true"), want: done},
		{name: "large strong puts", numClients: 20, request: put("strong/keys/replaced", largeBytes-mib), want: done},
		{name: "transactions that read", numClients: 30, request: post("/v1/txn", "then", `{"op":"get","table":"strong","key":"large"}`, 3), want: done},
		{name: "receipts", numClients: 4, request: receipt, want: done, isStrict: true},
		{name: "backups", numClients: 8, request: overHTTP(http.MethodGet, "/v1/backup?tables=plain,strong", nil), want: done},
		{name: "uploads", numClients: 50, request: put("files/keys/upload{i}", 20_000_000), want: done},
		{name: "expiring keys", numClients: 4, request: put("plain/keys/expiring{i}?ttl=500ms", 100_000), want: done},
		{
			name: "Redis, stalled replies", numStalled: 8, stalled: bytes.Repeat(resp.AppendCommand(nil, "GET", "large"), 20),
			numClients: 1, request: overRedis("GET", "large"), want: done, isStrict: true,
		},
		// The cache stays, so the later loads have little room.
		{name: "cache", numClients: 4, request: put("cache/keys/{i}", 500_000), want: done, isStrict: true},
		{name: "paused downloads", numStalled: 256, stalled: stalledGet("files/keys/large"), numClients: 2, request: get("files/keys/small"), want: done, isStrict: true},
		{name: "paused gets", numStalled: 100, stalled: stalledGet("strong/keys/large"), numClients: 2, request: get("plain/keys/small"), want: done, isStrict: true},
		{name: "idle watchers", numStalled: 500, stalled: stalledGet("plain/watch"), numClients: 2, request: put("plain/keys/watched", 100_000), want: done, isStrict: true},
		{name: "Redis, large gets", numClients: 100, request: overRedis("GET", "large"), want: done},
		{name: "Redis, large replies", numClients: 20, request: overRedis(append([]string{"MGET"}, slices.Repeat([]string{"large"}, 3)...)...), want: done},
		{name: "Redis, large sets", numClients: 50, request: overRedis("SET", "large", string(randomBytes(1, largeBytes))), want: done},
		{name: "Redis, tiny arguments", numClients: 8, request: overRedis(append([]string{"EXISTS"}, slices.Repeat([]string{"k"}, 3_000_000)...)...), want: tooLarge},
	}
}

// tally counts the outcomes of a load.
type tally struct {
	mu             sync.Mutex
	counts         map[outcome]int
	examples       map[outcome]response
	slowestRefusal time.Duration
}

func (y *tally) add(r response) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.counts[r.outcome]++
	y.examples[r.outcome] = r
	if r.outcome.isRefusal() {
		y.slowestRefusal = max(y.slowestRefusal, r.delay)
	}
}

// checkRefusals fails the test if a refusal took more than a second.
func (y *tally) checkRefusals(t *testing.T) {
	t.Helper()
	if y.slowestRefusal > time.Duration(*slowdown)*time.Second {
		t.Errorf("a refusal took %v", y.slowestRefusal)
	}
}

// start runs the load until isOver returns true. wait waits for that, and fails the test if a request has failed.
func (l load) start(t *testing.T, n *node, counter *atomic.Int64, isOver func() bool) (wait func() *tally) {
	t.Helper()
	addr := n.resp
	if bytes.HasPrefix(l.stalled, []byte("GET")) {
		addr = n.http
	}
	var conns []net.Conn
	for range l.numStalled {
		conns = append(conns, stall(t, addr, l.stalled))
	}
	y := &tally{counts: map[outcome]int{}, examples: map[outcome]response{}}
	var clients sync.WaitGroup
	for range l.numClients {
		clients.Go(func() {
			for isFirst := true; isFirst || !isOver(); isFirst = false {
				r := l.request(t.Context(), n, counter.Add(1))
				if y.add(r); r.outcome != done {
					<-time.After(time.Second) // as Retry-After asks
				}
			}
		})
	}
	return func() *tally {
		clients.Wait()
		for _, conn := range conns {
			_ = conn.Close()
		}
		t.Logf("%s at %s: %v, slowest refusal %v", l.name, n.name, y.counts, y.slowestRefusal.Round(time.Millisecond))
		if r, ok := y.examples[failed]; ok {
			t.Errorf("%s: %s", l.name, r)
		}
		return y
	}
}

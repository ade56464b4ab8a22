package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// addSite adds nodes that are named after their site, such as eu0 and eu1. It does not start them.
func (w *world) addSite(site string, size int) (nodes []*node) {
	for i := range size {
		n := w.node(site + strconv.Itoa(i))
		n.site, nodes = site, append(nodes, n)
	}
	return nodes
}

// startSites returns a quiet cluster whose sites are 100 ms apart.
func startSites(t *testing.T, o Options, size int, names ...string) *world {
	t.Helper()
	w := newWorld(o)
	w.profile = faultProfile{oneSecret: true, latency: 3 * time.Millisecond, jitter: time.Millisecond}
	w.net.link.delay = 100 * time.Millisecond
	for _, site := range names {
		w.addSite(site, size)
	}
	for _, n := range w.nodes {
		n.boot(nil)
	}
	w.settle(t)
	return w
}

// settle waits until the nodes are equal.
func (w *world) settle(t *testing.T) {
	t.Helper()
	end := w.now.Add(quiesceTimeout)
	for w.run(time.Second); w.pendingWork() != ""; w.run(250 * time.Millisecond) {
		require.NoError(t, w.err)
		require.True(t, w.now.Before(end), w.pendingWork())
	}
	require.NoError(t, w.err)
}

// runAtHome makes a call that no oracle follows, and that its home node decides.
func (n *node) runAtHome(key string, call func(context.Context, *engine.Engine) error, told func(error)) {
	n.run(&homeCall{what: key, decides: func(*node, engine.Decision) engine.Observer {
		return observer{func(error) {}, func(int, error) {}}
	}}, []string{key}, call, told)
}

// putValue makes a put that no oracle follows.
func (n *node) putValue(table, key string, value []byte, told func(error)) {
	put := func(ctx context.Context, e *engine.Engine) error {
		_, err := e.Put(ctx, table, []kv.KV{{Key: key, Value: value}})
		return err
	}
	if n.table(table).Options.Order == kv.HomeOrder {
		n.runAtHome(key, put, told)
	} else if waits, err := n.begin("put "+key, put, func(_ int, err error) { told(err) }); !waits {
		told(err)
	}
}

// hotKey has one client at every node for each of its tables, which writes one key as fast as it can.
type hotKey struct {
	*world

	// think is the time between an answer and the client's next call.
	think  time.Duration
	isOver bool
	// latencies has an element for each call that was answered, by table.
	latencies map[string][]time.Duration
	numbers   map[string]bool
	// The rest is the number of functions that ran again, and the most siblings that a key has had.
	reruns, mostSiblings int
}

const hot = "hot"

// hotTables maps the tables of a hotKey to the modules of their handlers.
func hotTables() [][2]string {
	return [][2]string{{"counter", "latest"}, {"sum", "sum"}, {"updates", "base"}, {"puts", "latest"}}
}

func startHotKey(t *testing.T, seed uint64, names ...string) *hotKey {
	t.Helper()
	h := &hotKey{world: startSites(t, Options{Seed: seed}, 3, names...), latencies: map[string][]time.Duration{}, numbers: map[string]bool{}}
	for _, table := range hotTables() {
		require.NoError(t, h.nodes[0].install(table[0], table[1]))
		require.NoError(t, h.nodes[0].create(table[0], kv.TableOptions{Handler: table[0], Scope: kv.SiteScope, Ack: kv.AckQuorum}))
	}
	h.settle(t)
	for _, n := range h.nodes {
		for _, table := range hotTables() {
			h.repeat(n, table[0])
		}
	}
	return h
}

func (h *hotKey) repeat(n *node, table string) {
	began := h.now
	told := func(err error) {
		if err != nil {
			h.fail("%s writes to %s: %w", n.name, table, err)
		}
		held, _ := n.driver.Held(table, hot)
		h.latencies[table], h.mostSiblings = append(h.latencies[table], h.now.Sub(began)), max(h.mostSiblings, len(held.Versions))
		if !h.isOver {
			h.after(time.Millisecond+h.think, func() { h.repeat(n, table) })
		}
	}
	switch table {
	case "puts":
		n.putValue(table, hot, []byte(n.name+began.String()), told)
	case "counter":
		n.runAtHome(hot, func(ctx context.Context, e *engine.Engine) error {
			counted, err := e.Incr(ctx, table, hot, 1)
			h.checkUnique(n, table, counted.Number)
			return err
		}, told)
	default:
		n.runAtHome(hot, func(ctx context.Context, e *engine.Engine) error { return h.update(ctx, e, n, table) }, told)
	}
}

// update adds 1 to the number that the handler has merged, or else to the greatest sibling.
func (h *hotKey) update(ctx context.Context, e *engine.Engine, n *node, table string) error {
	number := int64(0)
	_, err := e.Update(ctx, table, hot, func(there kv.Entry) ([]byte, error) {
		if number != 0 {
			h.reruns++
		}
		number, _ = counter.Plain(there.Value)
		for i := 0; table != "sum" && i < len(there.Siblings); i++ {
			sibling, _ := counter.Plain(there.Siblings[i].Value)
			number = max(number, sibling)
		}
		number++
		return strconv.AppendInt(nil, number, 10), nil
	})
	h.checkUnique(n, table, number)
	return err
}

func (h *hotKey) checkUnique(n *node, table string, number int64) {
	id := fmt.Sprintf("%d in table %s and site %s", number, table, n.site)
	if h.numbers[id] && number != 0 {
		h.fail("two calls got %s", id)
	}
	h.numbers[id] = true
}

// flap cuts the link, and then restores it for a while. Most of a long cut passes with fewer calls.
func (h *hotKey) flap(down, up time.Duration) {
	const busy = 100 * time.Millisecond
	h.net.cutSite("us")
	h.run(busy)
	h.think = testsize.Pick(300*time.Millisecond, 0)
	h.run(down - busy)
	h.think = 0
	h.net.heal()
	h.run(up)
}

// finish stops the clients, and checks that every increment and edit counts once.
func (h *hotKey) finish(t *testing.T) {
	t.Helper()
	h.isOver = true
	h.net.heal()
	h.settle(t)
	for _, n := range h.nodes {
		var lines []counter.Counter
		for _, v := range n.get(tableKey{"counter", hot}).Siblings {
			c, err := counter.Parse(v.Value, uint64(v.Stamp))
			require.NoError(t, err)
			lines = append(lines, c)
		}
		sum, _ := counter.Merge(lines).Number()
		require.Equal(t, int64(len(h.latencies["counter"])), sum)
		require.Equal(t, strconv.Itoa(len(h.latencies["sum"])), string(n.get(tableKey{"sum", hot}).Value))
	}
	for _, all := range h.latencies {
		slices.Sort(all)
	}
}

func TestHotKeyInTwoSitesIsAsFastAsInOne(t *testing.T) {
	testsize.SkipUnlessFull(t)
	for seed := range uint64(2) {
		synctest.Test(t, func(t *testing.T) { // an update of an unavailable key pauses by the real clock
			began := time.Now()
			alone := startHotKey(t, seed, "eu")
			alone.run(600 * time.Millisecond)
			alone.finish(t)

			h := startHotKey(t, seed, "eu", "us")
			h.net.link.jitter, h.net.link.bytesPerSecond = 50*time.Millisecond, 4<<20
			h.run(600 * time.Millisecond)
			h.flap(100*time.Millisecond, 250*time.Millisecond) // too short for repair
			h.flap(7*time.Second, time.Second)
			h.finish(t)

			require.Zero(t, time.Since(began), "an update has paused")
			require.Positive(t, h.counts[string(engine.EventMemberDown)])
			require.Zero(t, h.reruns)
			require.LessOrEqual(t, h.mostSiblings, len(h.nodes))
			for _, table := range hotTables() {
				one, two := alone.latencies[table[0]], h.latencies[table[0]]
				t.Logf("%s: median %v and %v, slowest %v and %v, of %d and %d", table[0], one[len(one)/2], two[len(two)/2], one[len(one)-1], two[len(two)-1], len(one), len(two))
				require.LessOrEqual(t, two[len(two)/2], one[len(one)/2]*12/10, table[0])
				require.LessOrEqual(t, two[len(two)-1], 2*one[len(one)-1], table[0])
			}
		})
	}
}

func TestSlowLinkDoesNotSlowDownATableOfScopeSite(t *testing.T) {
	w := startSites(t, Options{Seed: 1}, 2, "eu", "us")
	n := w.nodes[0]
	require.NoError(t, n.create("large", kv.TableOptions{Scope: kv.SiteScope}))
	w.settle(t)
	w.net.stallLink(time.Second)
	for i := range 10 { // more than a send window
		outcome := errors.New("no answer")
		n.putValue("large", hot, append(make([]byte, 1<<20), byte(i)), func(err error) { outcome = err })
		w.run(30 * time.Millisecond)
		require.NoError(t, outcome, "write %d", i)
	}
	w.settle(t)
}

func TestRemoteWritesSurviveTheLossOfASite(t *testing.T) {
	for seed := range testsize.Pick[uint64](8, 24) {
		w := startSites(t, Options{Seed: seed, Discs: seed&1 != 0}, 2, "eu", "us")
		o := kv.TableOptions{Ack: kv.AckRemote, Storage: w.storage()}
		o.Scope, o.Order = []kv.Scope{kv.SiteScope, kv.ClusterScope}[seed>>1&1], []kv.Order{kv.AnyOrder, kv.HomeOrder}[seed>>2&1]
		require.NoError(t, w.nodes[0].create("orders", o))
		w.settle(t)
		var acknowledged []string
		for i := range 100 {
			if i == 80 && w.chance(0.5) {
				w.net.cutSite("eu")
			}
			key := strconv.Itoa(i)
			pick(w, w.nodes).putValue("orders", key, []byte("paid"), func(err error) {
				if err == nil {
					acknowledged = append(acknowledged, key)
				}
			})
			w.run(w.upTo(40 * time.Millisecond))
		}
		w.destroySite(pick(w, w.nodes).site)
		for _, n := range w.staying() {
			if w.options.Discs { // the other site loses its power too
				n.crash()
				n.comeBack(time.Second, nil)
			}
		}
		w.run(10 * time.Second)
		require.NoError(t, w.err)
		require.Greater(t, len(acknowledged), 10)
		for _, key := range acknowledged {
			require.True(t, w.staying()[0].get(tableKey{"orders", key}).Exists(), "seed %d, key %s", seed, key)
		}
	}
}

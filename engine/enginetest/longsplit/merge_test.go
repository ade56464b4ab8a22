package longsplit_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

// numberTables returns a table for each way of resolving conflicts. Their values are numbers.
func numberTables() map[string]kv.TableOptions {
	return map[string]kv.TableOptions{
		"siblings": {},
		"lww":      {Unresolved: kv.LWW},
		"base":     {Handler: "base"},
		"remove":   {Handler: "remove", Deletes: kv.VisibleDeletes},
		"sum":      {Handler: "sum", Deletes: kv.VisibleDeletes},
	}
}

func numberKeys() []string { return []string{"both", "deleted", "edited-deleted", "new", "one"} }

// history is what clients do at the node a, which restarts, and at the node z, on the other side.
type history struct {
	*cluster

	side, otherSide string
	restarts        int
}

// restart restarts a node in place, or from its disk, which takes the test much longer.
func (h history) restart(name string, crashes bool) {
	if crashes {
		h.Crash(name)
		h.start(name, h.withData, func(cfg *engine.Config) { cfg.ReadyWait = 10 * time.Millisecond })
		return
	}
	require.NoError(h.t, h.Restart(name).AwaitReady(h.t.Context()))
}

// resolver adds the handler "counter" to those of enginetest.
type resolver struct{ enginetest.Handlers }

func (r resolver) Check(ctx context.Context, module []byte, l kv.Limits) (engine.ModuleInfo, error) {
	if string(module) == "counter" {
		return engine.ModuleInfo{}, nil
	}
	return r.Handlers.Check(ctx, module, l)
}

func (r resolver) Load(ctx context.Context, module []byte, l kv.Limits) (engine.LoadedHandler, error) {
	if string(module) == "counter" {
		return counterHandler{}, nil
	}
	return r.Handlers.Load(ctx, module, l)
}

type counterHandler struct{}

func (counterHandler) Judge(_ context.Context, _ string, versions []replica.Version, _ *replica.Version) (engine.Verdict, error) {
	var all []counter.Counter
	for _, v := range versions {
		c, err := counter.Parse(v.Value, uint64(v.Stamp))
		if err != nil {
			return engine.Verdict{}, err
		}
		all = append(all, c)
	}
	return engine.Verdict{Kind: kv.VerdictValue, Value: counter.Merge(all).Bytes()}, nil
}

func (counterHandler) Close() error { return nil }

func (h history) redis(at string, commands ...string) string {
	h.t.Helper()
	b := redis.Batch{Writes: true}
	for _, command := range commands {
		b.Commands = resp.AppendCommand(b.Commands, strings.Fields(command)...)
	}
	var r redis.Result
	require.NoError(h.t, engine.RedisTables(h.Node(at).Engine).Run(h.t.Context(), "redis", &b, &r))
	return strings.Join(strings.Fields(string(r.Replies)), " ")
}

func (h history) incr(at string) int64 {
	h.t.Helper()
	counted, err := h.Node(at).Incr(h.t.Context(), "counter", "k", 1)
	require.NoError(h.t, err)
	return counted.Number
}

// add adds to a number, as a client that reads it first.
func (h history) add(at, table, key string, by int) {
	h.t.Helper()
	e, err := h.Node(at).Get(h.t.Context(), table, key)
	if err != nil {
		require.ErrorIs(h.t, err, kv.ErrNotFound)
	}
	n, _ := strconv.Atoi(string(e.Value)) // an absent key counts as 0
	h.put(at, table, key, strconv.Itoa(n+by), kv.WithContext(e.Context))
}

func (h history) before() {
	h.UseResolver(resolver{})
	h.start(h.side+" "+h.otherSide, h.withData)
	tables := numberTables()
	tables["fields"], tables["counter"], tables["redis"] = kv.TableOptions{Handler: "fields"}, kv.TableOptions{Handler: "counter"}, kv.TableOptions{Type: kv.Redis}
	for _, handler := range []string{"base", "remove", "sum", "fields", "counter"} {
		_, err := h.Node("a").InstallPlugin(h.t.Context(), handler, []byte(handler), kv.Limits{})
		require.NoError(h.t, err)
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		o := tables[name]
		o.Storage = kv.OnDisk
		h.create(name, o)
	}
	for _, table := range slices.Sorted(maps.Keys(numberTables())) {
		for _, key := range []string{"both", "deleted", "edited-deleted", "one"} {
			h.put("z", table, key, "1")
		}
	}
	h.put("z", "fields", "k", `{"a":0,"z":0}`)
	h.incr("z")
	h.redis("z", "SET string old", "SET gone old", "INCR counter", "HSET hash x 0 y 0", "SADD set x y")
	h.Pass(2 * time.Second)
}

// edit is what each side does at the beginning of the split, and again at its end.
func (h history) edit(at string, by int) {
	for _, table := range slices.Sorted(maps.Keys(numberTables())) {
		h.add(at, table, "both", by)
		h.add(at, table, "new", by)
		if at == "a" {
			h.add(at, table, "one", by)
			h.add(at, table, "edited-deleted", by)
		} else {
			h.remove(at, table, "deleted")
			h.remove(at, table, "edited-deleted")
		}
	}
	h.put(at, "fields", "k", strings.Replace(`{"a":0,"z":0}`, `"`+at+`":0`, fmt.Sprintf("%q:%d", at, by), 1))
	h.count(at)
	h.redis(at, "SET string "+at, "HSET hash "+at+" 1", "SADD set "+at)
	if at == "z" {
		h.redis(at, "DEL gone", "HDEL hash x", "SREM set x")
	}
	h.Pass(10 * time.Millisecond) // so that the order of the timestamps is that of the calls
}

func (h history) count(at string) {
	h.incr(at)
	h.redis(at, "INCR counter", "HINCRBY hash count 1")
}

// play returns what readers see after a split that lasts for the history and the pause.
func (h history) play(pause func()) []string {
	h.before()
	h.cut(h.side, h.otherSide)
	h.edit("a", 10)
	h.edit("z", 1000)
	for i := range h.restarts {
		if i == h.restarts/2 {
			pause()
		}
		h.restart("a", i%20 == 0)
		h.count("a")
		h.add("a", "sum", "both", 1)
	}
	pause()
	h.edit("a", 10)
	h.edit("z", 1000)
	require.Empty(h.t, h.heal(), "nodes have restarted")
	require.Zero(h.t, h.Count(engine.EventForgotten)+h.Count(engine.EventAlarm))

	seen := h.read("a")
	for _, name := range h.Names() {
		require.Equal(h.t, seen, h.read(name), name)
	}
	counts := 5 + h.restarts
	require.Equal(h.t, fmt.Sprintf(":%d :%d", counts, counts-1), h.redis("z", "INCRBY counter 0", "HINCRBY hash count 0"))
	require.EqualValues(h.t, counts+1, h.incr("z"))
	return seen
}

// read describes the value, siblings and base of every key.
func (h history) read(at string) []string {
	seen := []string{h.describe(at, "fields", "k"), h.redis(at, "GET string", "EXISTS gone", "HMGET hash a x y z", "SMISMEMBER set a x y z")}
	for _, table := range slices.Sorted(maps.Keys(numberTables())) {
		for _, key := range numberKeys() {
			seen = append(seen, h.describe(at, table, key))
		}
	}
	return seen
}

func (h history) describe(at, table, key string) string {
	e, err := h.Node(at).Get(h.t.Context(), table, key)
	if err != nil {
		require.ErrorIs(h.t, err, kv.ErrNotFound)
	}
	parts := []string{fmt.Sprintf("%s/%s: %s, siblings", table, key, cmp.Or(string(e.Value), "-"))}
	for _, v := range e.Siblings {
		parts = append(parts, cmp.Or(string(v.Value), "deleted"))
	}
	text := strings.Join(parts, " ")
	if e.Base != nil {
		text += ", base " + string(e.Base.Value)
	}
	return text
}

func TestSplitOfSixWeeksMergesLikeOneOfSeconds(t *testing.T) {
	for _, h := range []history{
		{side: "a", otherSide: "x y z", restarts: testsize.Pick(4, 100)},
		{side: "a b c", otherSide: "x y z", restarts: testsize.Pick(4, 100)},
	} {
		t.Run(h.side, func(t *testing.T) {
			var short, long []string
			play(t, func(_ *testing.T, c *cluster) { h.cluster = c; short = h.play(func() {}) })
			play(t, func(_ *testing.T, c *cluster) { h.cluster = c; long = h.play(c.skipThreeWeeks) })
			require.Equal(t, short, long)
			require.Subset(t, long, []string{
				`fields/k: {"a":10,"z":1000}, siblings {"a":10,"z":0} {"a":0,"z":1000}, base {"a":0,"z":0}`,
				"base/both: 1>2001,21, siblings 21 2001, base 1",
				"remove/edited-deleted: -, siblings deleted 21, base 1",
				"siblings/deleted: -, siblings",
				fmt.Sprintf("sum/both: %d, siblings %d 2001", 2021+h.restarts, 21+h.restarts),
				"$1 z :0 *4 $1 1 $-1 $1 0 $1 1 *4 :1 :0 :1 :1",
			})
		})
	}
}

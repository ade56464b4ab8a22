package engine_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// paged reads all pages of a query, each at the next of the nodes.
func paged(t *testing.T, table string, q kv.Query, nodes ...*enginetest.Node) []string {
	t.Helper()
	keys := []string{}
	for i := 0; i == 0 || q.After != ""; i++ {
		var err error
		q.After, err = backend.EachOfPage(t.Context(), nodes[i%len(nodes)], table, q, func(e kv.Entry) error {
			keys = append(keys, e.Key)
			return nil
		})
		require.NoError(t, err)
		require.True(t, q.After == "" || len(keys) == (i+1)*q.Limit, "only the last page is short")
		require.True(t, i == 0 || len(keys) > i*q.Limit, "only the first page is empty")
	}
	return keys
}

func anyKey(r *rand.Rand, most int) string {
	key := make([]byte, r.IntN(most+1))
	for i := range key {
		key[i] = "\x00ab\xff"[r.IntN(4)]
	}
	return string(key)
}

func anyQuery(r *rand.Rand) kv.Query {
	q := kv.Query{
		Prefix: anyKey(r, 1), From: anyKey(r, 2), To: anyKey(r, 2), Limit: r.IntN(20),
		Reverse: r.IntN(3) == 0, AnyOrder: r.IntN(2) == 0, KeysOnly: r.IntN(2) == 0,
	}
	if q.To != "" && q.From > q.To {
		q.From, q.To = q.To, q.From
	}
	return q
}

// selected returns the sorted keys that a query should yield.
func selected(all []string, q kv.Query) []string {
	want := slices.DeleteFunc(slices.Clone(all), func(key string) bool {
		return !strings.HasPrefix(key, q.Prefix) || key < q.From || q.To != "" && key >= q.To
	})
	if q.Reverse {
		slices.Reverse(want)
	}
	return want
}

func TestPagesFromAnyNodeAreWhatASortedListHas(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, kind := range []kv.TableType{kv.Set, kv.OrderedSet} {
		synctest.Test(t, func(t *testing.T) {
			c, r := open(t, "", "a", "b"), rand.New(rand.NewPCG(1, 2))
			a, b := c.Node("a"), c.Node("b")
			_, err := a.CreateTable(t.Context(), "t", kv.TableOptions{Type: kind})
			require.NoError(t, err)
			var all []string
			for range 400 {
				if key := anyKey(r, 5); key != "" && !slices.Contains(all, key) {
					all = append(all, key)
					put(t, a, "t", key, "v")
				}
			}
			slices.Sort(all)
			for range 150 {
				q := anyQuery(r)
				want, got := selected(all, q), paged(t, "t", q, a, b)
				if q.AnyOrder && !q.Reverse && kind == kv.Set {
					slices.Sort(got)
				}
				require.Equal(t, want, got, "%s %#v", kind, q)
				q.Limit = 0
				n, err := b.Count(t.Context(), "t", q)
				require.NoError(t, err)
				require.Equal(t, len(want), n)
			}
		})
	}
}

func TestKeysAtWhichReadersSeeNothingAreNeitherListedNorCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := c.Node("a")
		_, err := a.CreateTable(t.Context(), "t", kv.TableOptions{Type: kv.OrderedSet, Deletes: kv.VisibleDeletes, Unresolved: kv.LWW})
		require.NoError(t, err)
		isolate(c) // so that neither tombstones nor expired keys are removed
		unseen := token(t, a, "t", "outvoted")
		for _, key := range []string{"stays", "deleted", "outvoted"} {
			put(t, a, "t", key, "v")
		}
		put(t, a, "t", "ended", "v", kv.WithTTL(time.Second))
		c.Pass(2 * time.Second)
		_, err = a.Delete(t.Context(), "t", []string{"deleted"})
		require.NoError(t, err)
		_, err = a.Delete(t.Context(), "t", []string{"outvoted"}, kv.WithContext(unseen))
		require.NoError(t, err)
		require.Equal(t, []string{"stays"}, paged(t, "t", kv.Query{KeysOnly: true}, a))
		require.Equal(t, []string{"outvoted", "stays"}, paged(t, "t", kv.Query{Deleted: true}, a))
		n, err := a.Count(t.Context(), "t", kv.Query{})
		require.NoError(t, err)
		require.Equal(t, 1, n)
	})
}

func TestCountOfAllKeysEqualsThatOfAScan(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.VisibleDeletes, kv.HiddenDeletes} {
		synctest.Test(t, func(t *testing.T) {
			c, random := open(t, "", "a", "b"), rand.New(rand.NewPCG(1, 1))
			a := c.Node("a")
			_, err := a.CreateTable(t.Context(), "t", kv.TableOptions{Deletes: deletes, Unresolved: kv.LWW})
			require.NoError(t, err)
			isolate(c) // so that neither tombstones nor expired keys are removed
			unseen := map[string]string{}
			for range 400 {
				key := strconv.Itoa(random.IntN(60))
				if unseen[key] == "" {
					unseen[key] = token(t, a, "t", key)
				}
				options := []kv.WriteOption{kv.WithContext(unseen[key])}[:random.IntN(2)]
				if random.IntN(3) == 0 {
					_, err = a.Delete(t.Context(), "t", []string{key}, options...)
					require.NoError(t, err)
				} else {
					put(t, a, "t", key, "v", append(options, kv.WithTTL(time.Duration(1+random.IntN(20))*time.Second))...)
				}
				c.Pass(100 * time.Millisecond)
				n, err := a.Count(t.Context(), "t", kv.Query{})
				require.NoError(t, err)
				require.Len(t, paged(t, "t", kv.Query{KeysOnly: true}, a), n)
			}
		})
	}
}

func TestDeleteMatchingContinuesBehindKeysThatAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(t, "", "a").Node("a")
		putMany(t, a, kv.MaxBatch+500, "v")
		put(t, a, "carts", "other", "v")
		for _, p := range []kv.Pattern{{}, {Key: "*", Value: "v"}} {
			_, err := a.DeleteMatching(t.Context(), "carts", p)
			require.ErrorIs(t, err, kv.ErrBadPattern)
		}
		n, err := a.DeleteMatching(t.Context(), "carts", kv.Pattern{Key: "k*"})
		require.NoError(t, err)
		require.Equal(t, kv.MaxBatch+500, n)
		require.Equal(t, []string{"other"}, paged(t, "carts", kv.Query{}, a))
		n, err = a.DeleteMatching(t.Context(), "carts", kv.Pattern{Key: "k*"})
		require.NoError(t, err, "that nothing matches is no error")
		require.Zero(t, n)
	})
}

// BenchmarkScanTen reads ten entries from anywhere in an ordered_set, forwards and backwards in turn.
func BenchmarkScanTen(b *testing.B) {
	for _, keys := range []int{1_000_000, 10_000_000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			n := filled(b, kv.OrderedSet, keys)
			var took []time.Duration
			for b.Loop() {
				q := kv.Query{From: numbered(10 + rand.IntN(keys-20)), Limit: 10}
				if q.Reverse = len(took)%2 == 1; q.Reverse {
					q.From, q.To = "", q.From
				}
				began, found := time.Now(), 0
				_, err := backend.EachOfPage(b.Context(), n, "t", q, func(kv.Entry) error {
					found++
					return nil
				})
				if took = append(took, time.Since(began)); err != nil || found != 10 {
					b.Fatal(found, err)
				}
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds()), "median-µs")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-µs")
		})
	}
}

func numbered(i int) string { return fmt.Sprintf("key-%09d", i) }

// filled returns a single node with the given number of keys in the table t.
func filled(b *testing.B, kind kv.TableType, keys int) *enginetest.Node {
	b.Helper()
	c := enginetest.NewCluster(b, 1)
	c.StartAll("a")
	_, err := c.Node("a").CreateTable(b.Context(), "t", kv.TableOptions{Type: kind, Local: true})
	require.NoError(b, err)
	kvs := make([]kv.KV, kv.MaxBatch)
	for done := 0; done < keys; done += len(kvs) {
		for i := range kvs {
			kvs[i] = kv.KV{Key: numbered(done + i), Value: []byte("sixteen bytes...")}
		}
		_, err := c.Node("a").Put(b.Context(), "t", kvs)
		require.NoError(b, err)
	}
	return c.Node("a")
}

func TestAScanThatFindsNothingEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(t, "", "a").Node("a")
		put(t, a, "carts", "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := a.Count(ctx, "carts", kv.Query{JSONKey: "[1]"})
		require.ErrorIs(t, err, context.Canceled)
	})
}

// matched lists the keys that a pattern selects, in the order yielded.
func matched(t *testing.T, n *enginetest.Node, table string, p kv.Pattern) []string {
	t.Helper()
	keys := []string{}
	for e, err := range n.Match(t.Context(), table, p) {
		require.NoError(t, err)
		keys = append(keys, e.Key)
	}
	return keys
}

func TestMatchSelectsByKeyGlob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		for _, key := range []string{"user/1", "user/2", "user/10", "item/1", "us*r", "über", "user/\xff"} {
			put(t, c.Node("a"), "carts", key, "v")
		}
		for pattern, want := range map[string][]string{
			"user/*":        {"user/1", "user/10", "user/2", "user/\xff"},
			"user/?":        {"user/1", "user/2", "user/\xff"},
			"*/1":           {"item/1", "user/1"},
			"user/[0-9]":    {"user/1", "user/2"},
			"user/[^0-9]":   {"user/\xff"},
			`us\*r`:         {"us*r"},
			"?ber":          {"über"},
			"user/\xff":     {"user/\xff"},
			"*e*/*1*":       {"item/1", "user/1", "user/10"},
			"user/1":        {"user/1"},
			"nobody":        {},
			"[iu]*/[1-15]":  {"item/1", "user/1"},
			"user/[1-9][0]": {"user/10"},
		} {
			got := matched(t, c.Node("a"), "carts", kv.Pattern{Key: pattern})
			slices.Sort(got)
			require.Equal(t, want, got, pattern)
		}
		require.Len(t, matched(t, c.Node("a"), "carts", kv.Pattern{}), 7)
	})
}

func TestMatchSelectsByPartialJSON(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		for key, value := range map[string]string{
			"1": `{"name":"Ann","age":30,"tags":["x","y"],"home":{"city":"Ulm","zip":null}}`,
			"2": `{"name":"Bob","age":30.0,"tags":["x"]}`,
			"3": `{"name":"Cid","age":31}`,
			"4": `[1,2]`,
			"5": `plain text`,
			"6": `{"name":"Dan"} {"age":30}`,
		} {
			put(t, c.Node("a"), "carts", key, value)
		}
		for pattern, want := range map[string][]string{
			`{"age":30}`:               {"1", "2"},
			`{"age":3e1,"name":"_"}`:   {"1", "2"},
			`{"name":"Cid"}`:           {"3"},
			`{"tags":["x","_"]}`:       {"1"},
			`{"tags":"_"}`:             {"1", "2"},
			`{"home":{"city":"Ulm"}}`:  {"1"},
			`{"home":{"zip":null}}`:    {"1"},
			`{"home":{"street":null}}`: {},
			`{}`:                       {"1", "2", "3"},
			`[1,"_"]`:                  {"4"},
			`[1]`:                      {},
			`*text`:                    {"5"},
			`[[]1*`:                    {"4"},
		} {
			got := matched(t, c.Node("a"), "carts", kv.Pattern{Value: pattern})
			slices.Sort(got)
			require.Equal(t, want, got, pattern)
		}
		require.Equal(t, []string{"1"}, matched(t, c.Node("a"), "carts", kv.Pattern{Key: "[12]", Value: `{"name":"Ann"}`}))
	})
}

func TestBadPatternsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, p := range []kv.Pattern{
			{Key: "[a"},
			{Key: `a\`},
			{Key: "[z-a]"},
			{Key: "["},
			{Key: "[]"},
			{Key: `[a\`},
			{Value: "[a"},
			{Value: `{"a":`},
			{Value: `{"a":1} {"b":2}`},
			{Value: "{a}"},
		} {
			for _, err := range c.Node("a").Match(ctx, "carts", p) {
				require.ErrorIs(t, err, kv.ErrBadPattern, "%+v", p)
			}
			n := 0
			for _, err := range c.Node("a").Watch(ctx, "carts", p) {
				require.ErrorIs(t, err, kv.ErrBadPattern, "%+v", p)
				n++
			}
			require.Equal(t, 1, n)
		}
	})
}

func TestBracketAfterAJSONPatternIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		for _, pattern := range []string{`{"a":1}}`, `{"a":1}]`} {
			refused := false
			for _, err := range c.Node("a").Match(t.Context(), "carts", kv.Pattern{Value: pattern}) {
				require.ErrorIs(t, err, kv.ErrBadPattern, pattern)
				refused = true
			}
			require.True(t, refused, pattern)
		}
	})
}

func TestOrderedSetMatchesInKeyOrderAcrossPartitions(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Type: kv.OrderedSet})
		require.NoError(t, err)
		var kvs []kv.KV
		var want []string
		for i := range 9000 {
			key := fmt.Sprintf("k%04d", i)
			kvs = append(kvs, kv.KV{Key: key, Value: []byte("v")})
			if i/1000 == 7 {
				want = append(want, key)
			}
		}
		_, err = c.Node("a").Put(t.Context(), "carts", kvs)
		require.NoError(t, err)
		for _, name := range c.Names() {
			all := matched(t, c.Node(name), "carts", kv.Pattern{})
			require.Len(t, all, len(kvs))
			require.True(t, slices.IsSorted(all))
			require.Equal(t, want, matched(t, c.Node(name), "carts", kv.Pattern{Key: "k7*"}))
		}
	})
}

func TestMatchShowsVerdictsAndOmitsWhatTheyDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b")
		create(t, c.Node("a"), "gone", "delete")
		fork(t, c.Node("a"), "k", "1", "2")
		before := token(t, c.Node("a"), "gone", "k")
		put(t, c.Node("a"), "gone", "k", "1", kv.WithContext(before))
		put(t, c.Node("a"), "gone", "k", "2", kv.WithContext(before))
		require.Equal(t, []string{"k"}, matched(t, c.Node("b"), "carts", kv.Pattern{Value: "1,2"}))
		require.Empty(t, matched(t, c.Node("b"), "gone", kv.Pattern{}))
	})
}

func TestMatchEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		put(t, c.Node("a"), "carts", "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for _, err := range c.Node("a").Match(ctx, "carts", kv.Pattern{}) {
			require.ErrorIs(t, err, context.Canceled)
		}
	})
}

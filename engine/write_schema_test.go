package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

const notNegative = `{"type":"integer","minimum":0}`

func setSchema(t *testing.T, at *enginetest.Node, schema string) {
	t.Helper()
	_, err := at.AlterTable(t.Context(), "carts", kv.TableOptions{Schema: schema})
	require.NoError(t, err)
}

func putCart(ctx context.Context, at *enginetest.Node, key, value string, opts ...kv.WriteOption) error {
	_, err := at.Put(ctx, "carts", []kv.KV{{Key: key, Value: []byte(value)}}, opts...)
	return err
}

func TestSchemaIsCheckedOnEveryWayIn(t *testing.T) {
	for _, order := range []kv.Order{kv.AnyOrder, kv.HomeOrder} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{Schema: notNegative, Order: order})
			b, ctx, invalid := c.Node("b"), t.Context(), []byte("-1")
			seen, before := get(t, b, "k"), digest(t, b)
			toInvalid := func(kv.Entry) ([]byte, error) { return invalid, nil }
			errOf := func(_ any, err error) error { return err }
			ways := map[string]error{
				"put":       putCart(ctx, b, "k", "-1"),
				"set":       b.Set(ctx, "carts", "k", invalid),
				"context":   putCart(ctx, b, "k", "-1", kv.WithContext(seen.Context)),
				"base":      putCart(ctx, b, "k", "1", kv.WithContext(seen.Context), kv.WithBase([]byte("{"))),
				"unchanged": putCart(ctx, b, "k", "-1", kv.IfUnchanged(seen.Context)),
				"absent":    putCart(ctx, b, "new", "-1", kv.IfAbsent()),
				"batch":     errOf(b.Put(ctx, "carts", []kv.KV{{Key: "new", Value: []byte("1")}, {Key: "k", Value: invalid}})),
				"siblings":  errOf(b.Put(ctx, "carts", []kv.KV{{Key: "k", Siblings: []kv.Version{{Value: []byte("1")}, {Value: invalid}}}})),
				"update":    errOf(b.Update(ctx, "carts", "k", toInvalid)),
				"incr":      errOf(b.Incr(ctx, "carts", "k", -11)),
				"function":  errOf(command(t, b, "k", setting("-1"))),
			}
			if order == kv.AnyOrder {
				ways["save"] = errOf(trySave(ctx, b, seen, -11))
			}
			for way, err := range ways {
				require.ErrorIs(t, err, kv.ErrInvalidValue, way)
			}
			require.Equal(t, before, digest(t, b))

			counted, err := b.Incr(ctx, "carts", "k", -10)
			require.NoError(t, err)
			require.Zero(t, counted.Number)
			deleteCart(t, b, "k")
			setSchema(t, c.Node("a"), kv.NoSchema)
			require.Empty(t, info(t, b, "carts").Options.Schema)
			require.NoError(t, putCart(ctx, b, "k", "text"))
		})
	}
}

func TestSaveOfAnAbsentKeyMaySendAnEmptyBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Schema: notNegative})
		ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "first"})
		absent := []kv.WriteOption{kv.WithContext(caller.AbsentContext), kv.WithBase([]byte{}), func(o *kv.WriteOptions) { o.Internal.Save = caller.FirstSave }}
		require.ErrorIs(t, putCart(ctx, c.Node("a"), "new", "-1", absent...), kv.ErrInvalidValue)
		require.NoError(t, putCart(ctx, c.Node("a"), "new", "1", absent...))
		everywhere(t, c, "new", "1")
	})
}

func TestMergedViolationIsToleratedOnlyWhileTheNodeShowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Schema: notNegative})
		a, ctx := c.Node("a"), t.Context()
		ten := get(t, a, "k")
		save(t, a, ten, -7)
		save(t, c.Node("b"), ten, -7)
		everywhere(t, c, "k", "-4")
		merged := get(t, a, "k")
		_, err := a.Resolve(ctx, merged.Conflict, kv.Resolution{Value: []byte("-5")})
		require.ErrorIs(t, err, kv.ErrInvalidValue)
		require.NoError(t, putCart(ctx, a, "k", "-4.0"))
		require.NoError(t, putCart(ctx, a, "k", "3"))
		require.ErrorIs(t, putCart(ctx, a, "k", "-4.0", kv.WithContext(merged.Context), kv.WithBase(merged.Value)), kv.ErrInvalidValue)
	})
}

func TestNewSchemaDoesNotRefuseAWriteThatAlreadyCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a, s := c.Node("a"), openShop(t, c.Node("a"))
		seen := get(t, a, "k")
		attempt := func(at *enginetest.Node, idempotencyKey string, retry time.Duration) error {
			ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: idempotencyKey, Retry: retry})
			return putCart(ctx, at, "k", "-1", kv.WithContext(seen.Context), kv.WithBase(seen.Value))
		}
		require.NoError(t, attempt(a, "first", 0))
		pushed := s.adds(seen, -20)
		s.delivers(a, pushed)
		put(t, a, "carts", "k", "5")
		setSchema(t, a, notNegative)
		requireNoHistory(t, c)

		c.Crash("c") // its new incarnation has to ask the others
		require.NoError(t, c.Start("c").AwaitReady(t.Context()))
		c.Converge()
		for _, name := range []string{"c", "a", "b"} {
			require.NoError(t, attempt(c.Node(name), "first", time.Minute), name)
			s.delivers(c.Node(name), pushed)
		}
		require.ErrorIs(t, attempt(a, "second", 0), kv.ErrInvalidValue)
		everywhere(t, c, "k", "5")
	})
}

func TestTheSchemaChecksALateEditsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b"})
		a := c.Node("a")
		put(t, a, "carts", "k", "10")
		seen := get(t, a, "k")
		put(t, a, "carts", "k", "50")
		setSchema(t, a, notNegative)
		require.ErrorIs(t, putCart(t.Context(), a, "k", "-41", kv.WithContext(seen.Context)), kv.ErrInvalidValue)
		require.NoError(t, putCart(t.Context(), a, "k", "-1", kv.WithContext(seen.Context)))
		everywhere(t, c, "k", "39")
	})
}

func TestPushThatBreaksTheSchemaIsBlocked(t *testing.T) {
	withShop(t, kv.TableOptions{Schema: notNegative}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		seen := get(t, a, "k")
		s.isBlocked(a, s.adds(seen, -11), kv.BlockedInvalidValue)
		s.isBlocked(a, s.adds(kv.Entry{Key: "k", Value: []byte("{")}, 1), kv.BlockedInvalidValue)

		// The device has discarded the write of -1. Its next edit counts, although its value still contains that one.
		rebased := s.adds(kv.Entry{Key: "k", Value: []byte("-1"), Context: push.RebaseContext}, -2)
		s.delivers(a, rebased)
		s.delivers(a, s.creates("new", 1))
		everywhere(t, c, "k", "8")
	})
}

func TestSchemaIsRestoredAndTheValuesAreNotChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := openWith(t, kv.TableOptions{}).Node("a"), tagCluster(t, 2, "z").Node("z")
		put(t, from, "carts", "k", "text")
		setSchema(t, from, "{\n \"type\": \"integer\", \"minimum\": 0 }")
		restoreAt(t, to, from)
		require.JSONEq(t, notNegative, info(t, to, "carts").Options.Schema)
		require.Equal(t, "text", string(get(t, to, "k").Value))
		require.ErrorIs(t, putCart(t.Context(), to, "k", "-1"), kv.ErrInvalidValue)
	})
}

func TestSchemaSurvivesARestartOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, restart := openSumsOnDisks(t)
		setSchema(t, c.Node("a"), notNegative)
		restart()
		require.ErrorIs(t, putCart(t.Context(), c.Node("b"), "k", "-1"), kv.ErrInvalidValue)
	})
}

func TestTableThatMergesWithARedisTableLosesItsSchema(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := tagCluster(t, 1, "a", "b")
		c.Net().Cut([]string{"a"}, []string{"b"})
		c.Pass(10 * time.Second)
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Schema: kv.AnyJSON})
		require.NoError(t, err)
		c.Pass(time.Second)
		_, err = c.Node("b").CreateTable(t.Context(), "carts", kv.TableOptions{Type: kv.Redis})
		require.NoError(t, err)
		c.Converge()
		require.Empty(t, info(t, c.Node("a"), "carts").Options.Schema)
		require.NoError(t, putCart(t.Context(), c.Node("a"), "k", "text"))
	})
}

const exportsCheck = "\x00asm\x01\x00\x00\x00\x07\x0f\x01\x0bcheck_write\x00\x00"

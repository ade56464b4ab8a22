package engine_test

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

func TestWritesReturnWhatTheyReplace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b")
		put(t, c.Node("a"), "carts", "one", "1")
		fork(t, c.Node("a"), "two", "x", "y")
		w, err := c.Node("b").Put(t.Context(), "carts", []kv.KV{{Key: "one"}, {Key: "two", Value: []byte("z")}, {Key: "new", Value: []byte("n")}})
		require.NoError(t, err)
		require.Len(t, w.Previous, 3)
		require.Equal(t, "1", string(w.Previous[0].Value))
		require.Equal(t, "x,y", string(w.Previous[1].Value))
		require.Len(t, w.Previous[1].Siblings, 2)
		require.Empty(t, w.Previous[2].Siblings)
		require.Equal(t, 2, w.Acked)
		w, err = c.Node("a").Delete(t.Context(), "carts", []string{"new", "one"})
		require.NoError(t, err)
		require.Equal(t, "n", string(w.Previous[0].Value))
		require.Len(t, w.Previous[1].Siblings, 1)
		require.Empty(t, w.Previous[1].Value)
		everywhere(t, c, "new", "(key not found)")
		everywhere(t, c, "two", "z")
	})
}

func TestDeleteOfAnAbsentKeyChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		before := digest(t, c.Node("a"))
		w, err := c.Node("a").Delete(t.Context(), "carts", []string{"k"})
		require.NoError(t, err)
		require.Empty(t, w.Previous[0].Siblings)
		require.Equal(t, before, digest(t, c.Node("a")))
	})
}

func TestPutOfManyIsAllOrNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		before := digest(t, c.Node("a"))
		good := kv.KV{Key: "good", Value: []byte("v")}
		many := make([]kv.KV, kv.MaxBatch+1)
		for i := range many {
			many[i].Key = strconv.Itoa(i)
		}
		for _, bad := range []struct {
			kvs  []kv.KV
			opts []kv.WriteOption
			err  error
		}{
			{[]kv.KV{good, {Key: ""}}, nil, kv.ErrBadKey},
			{[]kv.KV{good, {Key: strings.Repeat("k", kv.MaxKeyBytes+1)}}, nil, kv.ErrBadKey},
			{[]kv.KV{good, good}, nil, kv.ErrBadKey},
			{nil, nil, kv.ErrBadKey},
			{[]kv.KV{good, {Key: "large", Value: make([]byte, kv.MaxValueBytes+1)}}, nil, kv.ErrValueTooLarge},
			{many, nil, kv.ErrOverloaded},
			{[]kv.KV{good}, []kv.WriteOption{kv.WithAck("most")}, kv.ErrBadOption},
			{[]kv.KV{good, {Key: "other"}}, []kv.WriteOption{kv.WithContext("x")}, kv.ErrBadContext},
		} {
			_, err := c.Node("a").Put(t.Context(), "carts", bad.kvs, bad.opts...)
			require.ErrorIs(t, err, bad.err)
		}
		_, err := c.Node("a").Get(t.Context(), "carts", "")
		require.ErrorIs(t, err, kv.ErrBadKey)
		_, err = c.Node("a").Delete(t.Context(), "carts", []string{"good", ""})
		require.ErrorIs(t, err, kv.ErrBadKey)
		require.Equal(t, before, digest(t, c.Node("a")))
		everywhere(t, c, "good", "(key not found)")
	})
}

func TestPutOfManyArrivesWhole(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		kvs := make([]kv.KV, kv.MaxBatch)
		for i := range kvs {
			kvs[i] = kv.KV{Key: strconv.Itoa(i), Value: []byte("v")}
		}
		w, err := c.Node("b").Put(t.Context(), "carts", kvs)
		require.NoError(t, err)
		require.Equal(t, 3, w.Acked)
		for _, name := range c.Names() {
			require.Equal(t, kv.MaxBatch, info(t, c.Node(name), "carts").Keys)
		}
	})
}

func TestLargestValueReplicatesAndALargerOneChangesNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		large := bytes.Repeat([]byte("x"), kv.MaxValueBytes)
		put(t, c.Node("a"), "carts", "k", string(large))
		require.Equal(t, large, get(t, c.Node("b"), "k").Value)
		before := digest(t, c.Node("a"))
		_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: append(large, 'y')}})
		require.ErrorIs(t, err, kv.ErrValueTooLarge)
		require.Equal(t, before, digest(t, c.Node("a")))
		require.Equal(t, large, get(t, c.Node("a"), "k").Value)
	})
}

func TestPutCopiesTheValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		value := []byte("before")
		_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: value}})
		require.NoError(t, err)
		copy(value, "after!")
		everywhere(t, c, "k", "before")
	})
}

func TestEqualValueMakesNoMutation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		put(t, c.Node("a"), "carts", "k", "v")
		before := digest(t, c.Node("a"))
		dot := get(t, c.Node("a"), "k").Siblings[0].Dot
		w, err := c.Node("b").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("v")}})
		require.NoError(t, err)
		require.Equal(t, 2, w.Acked)
		require.Equal(t, before, digest(t, c.Node("b")))
		require.Equal(t, dot, get(t, c.Node("b"), "k").Siblings[0].Dot)
	})
}

func TestEqualValueWaitsForTheMutationThatIsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		c.Net().CutLink("a", "b")
		put(t, c.Node("a"), "carts", "k", "v", kv.WithAck(kv.AckLocal))
		again := []kv.KV{{Key: "k", Value: []byte("v")}}
		_, err := c.Node("a").Put(t.Context(), "carts", again)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		time.AfterFunc(time.Second, c.Net().Heal)
		w, err := c.Node("a").Put(t.Context(), "carts", again)
		require.NoError(t, err)
		require.Equal(t, 2, w.Acked)
		everywhere(t, c, "k", "v")
	})
}

func TestWriteWithContextLeavesUnseenVersionsInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b")
		put(t, c.Node("a"), "carts", "k", "1")
		seen := token(t, c.Node("a"), "carts", "k")
		put(t, c.Node("b"), "carts", "k", "2")
		put(t, c.Node("a"), "carts", "k", "3", kv.WithContext(seen))
		everywhere(t, c, "k", "2,3")
		_, err := c.Node("b").Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(seen))
		require.NoError(t, err)
		everywhere(t, c, "k", "2,3")
		_, err = c.Node("b").Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(token(t, c.Node("a"), "carts", "k")))
		require.NoError(t, err)
		everywhere(t, c, "k", "(key not found)")
	})
}

func TestContextReturnedByAWriteCoversItsOwnVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		w, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("1")}})
		require.NoError(t, err)
		put(t, c.Node("b"), "carts", "k", "2", kv.IfUnchanged(w.Contexts[0]))
		require.Len(t, get(t, c.Node("a"), "k").Siblings, 1)
		everywhere(t, c, "k", "2")
	})
}

func TestConditionalWriteIsRefusedAfterAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		absent := token(t, c.Node("b"), "carts", "k")
		put(t, c.Node("a"), "carts", "k", "1", kv.IfUnchanged(absent))
		_, err := c.Node("b").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("2")}}, kv.IfUnchanged(absent))
		require.ErrorIs(t, err, kv.ErrConflict)
		_, err = c.Node("b").Delete(t.Context(), "carts", []string{"k"}, kv.IfUnchanged(absent))
		require.ErrorIs(t, err, kv.ErrConflict)
		everywhere(t, c, "k", "1")
	})
}

func TestConditionWithoutATokenIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		put(t, c.Node("a"), "carts", "k", "1")
		_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("2")}}, kv.IfUnchanged(""))
		require.ErrorIs(t, err, kv.ErrBadContext)
		everywhere(t, c, "k", "1")
	})
}

func TestBlindPutOverwritesAllSiblings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		fork(t, c.Node("a"), "k", "1", "2", "3")
		require.Len(t, get(t, c.Node("b"), "k").Siblings, 3)
		put(t, c.Node("b"), "carts", "k", "4")
		e := get(t, c.Node("a"), "k")
		require.Equal(t, kv.Single, e.State)
		require.Len(t, e.Siblings, 1)
		everywhere(t, c, "k", "4")
	})
}

func TestForeignTokensAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		create(t, c.Node("a"), "others", "")
		put(t, c.Node("a"), "carts", "k", "1")
		put(t, c.Node("a"), "carts", "k2", "1")
		good := token(t, c.Node("a"), "carts", "k")
		old := token(t, c.Node("a"), "others", "k")
		require.NoError(t, c.Node("a").DropTable(t.Context(), "others"))
		create(t, c.Node("a"), "others", "")
		flipped := []byte(good)
		flipped[len(good)/2] ^= 1
		before := digest(t, c.Node("a"))
		for _, bad := range []string{
			token(t, c.Node("a"), "carts", "k2"), string(flipped), good[:len(good)-1], good + "A", "x", "!!", strings.Repeat("A", 1<<20),
		} {
			for _, opt := range []kv.WriteOption{kv.WithContext(bad), kv.IfUnchanged(bad)} {
				_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("2")}}, opt)
				require.ErrorIs(t, err, kv.ErrBadContext, "%.80s", bad)
			}
		}
		_, err := c.Node("a").Put(t.Context(), "others", []kv.KV{{Key: "k"}}, kv.WithContext(old))
		require.ErrorIs(t, err, kv.ErrBadContext, "a token of the table that was dropped")
		require.ErrorContains(t, err, "another key or table")
		// A foreign tag is refused first, so only a token without one shows that it is bound to its key too.
		ownTag, _, err := backend.SplitContext(good)
		require.NoError(t, err)
		for what, foreign := range map[string]struct {
			table, context string
			tag            []byte
		}{
			"of another key":                     {"carts", token(t, c.Node("a"), "carts", "k2"), nil},
			"of another key, with the right tag": {"carts", token(t, c.Node("a"), "carts", "k2"), ownTag},
			"of another table":                   {"others", good, nil},
			"of the table that was dropped":      {"others", old, nil},
		} {
			_, bare, err := backend.SplitContext(foreign.context)
			require.NoError(t, err)
			bad := backend.JoinContext(foreign.tag, bare)
			for _, opt := range []kv.WriteOption{kv.WithContext(bad), kv.IfUnchanged(bad)} {
				_, err := c.Node("a").Put(t.Context(), foreign.table, []kv.KV{{Key: "k", Value: []byte("2")}}, opt)
				require.ErrorIs(t, err, kv.ErrBadContext, what)
				require.ErrorContains(t, err, "another key or table", what)
			}
		}
		require.Equal(t, before, digest(t, c.Node("a")))
	})
}

func TestTokenThatNamesThisNodeAheadOfItselfIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		s, err := c.Node("a").Status(t.Context())
		require.NoError(t, err)
		before := s.Digest
		for _, counter := range []uint64{1, math.MaxUint64} {
			forged, err := engine.ForgeToken(c.Node("a").Engine, "carts", "k", clock.Context{s.Actor: counter})
			require.NoError(t, err)
			_, err = c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k"}}, kv.WithContext(forged))
			require.ErrorIs(t, err, kv.ErrBadContext)
		}
		require.Equal(t, before, digest(t, c.Node("a")))
	})
}

func TestForgedTokenDoesNotKeepAKeyFromReplicating(t *testing.T) {
	for name, forged := range map[string]clock.Context{
		"actor zero":         {clock.Actor{}: 1},
		"counter zero":       {clock.ActorFrom([16]byte{1}): 0},
		"highest counter":    {clock.ActorFrom([16]byte{1}): math.MaxUint64},
		"actor of all ones":  {clock.ActorFrom([16]byte(bytes.Repeat([]byte{255}, 16))): 7},
		"unknown and normal": {clock.ActorFrom([16]byte{1}): 3, clock.ActorFrom([16]byte{2}): 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := open(t, "", "a", "b")
				bad, err := engine.ForgeToken(c.Node("a").Engine, "carts", "k", forged)
				require.NoError(t, err)
				_, err = c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("1")}}, kv.WithContext(bad))
				if err != nil {
					require.ErrorIs(t, err, kv.ErrBadContext)
				}
				put(t, c.Node("a"), "carts", "k", "2")
				put(t, c.Node("b"), "carts", "k", "3")
				everywhere(t, c, "k", "3")
			})
		})
	}
}

func TestTooManySiblingsAreRefusedUntilAWriteCoversSome(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		absent := token(t, c.Node("a"), "carts", "k")
		for i := range 256 {
			put(t, c.Node("a"), "carts", "k", strconv.Itoa(i), kv.WithContext(absent))
		}
		_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("more")}}, kv.WithContext(absent))
		require.ErrorIs(t, err, kv.ErrTooManySiblings)
		require.Len(t, get(t, c.Node("a"), "k").Siblings, 256)
		put(t, c.Node("a"), "carts", "k", "settled", kv.WithContext(token(t, c.Node("a"), "carts", "k")))
		everywhere(t, c, "k", "settled")
	})
}

func TestValueShowsWhatGetShows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Deletes: kv.VisibleDeletes})
		a := c.Node("a")
		put(t, a, "carts", "plain", "apples")
		put(t, a, "carts", "empty", "")
		put(t, a, "carts", "lasting", "apples", kv.WithTTL(time.Hour))
		put(t, a, "carts", "deleted", "apples")
		fork(t, a, "conflict", "apples", "pears")
		isolate(c) // so that tombstones and expired keys stay in memory
		put(t, a, "carts", "ended", "apples", kv.WithTTL(time.Second))
		_, err := a.Delete(t.Context(), "carts", []string{"deleted"})
		require.NoError(t, err)
		c.Pass(2 * time.Second)

		for _, key := range []string{"plain", "empty", "lasting", "deleted", "conflict", "ended", "absent", ""} {
			entry, wanted := a.Get(t.Context(), "carts", key)
			value, version, err := a.Engine.Value(t.Context(), "carts", key)
			require.Equal(t, wanted, err, key)
			require.Equal(t, entry.Value, value, key)
			if len(entry.Siblings) == 1 {
				require.Equal(t, entry.Siblings[0].Dot, version.String(), key)
			} else {
				require.Zero(t, version, key)
			}
		}
	})
}

func TestSetIsAPutWithoutAResult(t *testing.T) {
	for _, order := range []kv.Order{kv.AnyOrder, kv.HomeOrder} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, kv.TableOptions{Order: order, TTL: "1h"})
			ctx, a, value := t.Context(), c.Node("a"), []byte("apples")
			stale := token(t, a, "carts", "anna")
			require.NoError(t, a.Set(ctx, "carts", "anna", value))
			copy(value, "spoilt")
			everywhere(t, c, "anna", "apples")
			require.InDelta(t, time.Hour, get(t, a, "anna").TTL, float64(time.Second))

			require.ErrorIs(t, a.Set(ctx, "carts", "anna", value, kv.IfAbsent()), kv.ErrConflict)
			require.ErrorIs(t, a.Set(ctx, "carts", "anna", value, kv.IfUnchanged(stale)), kv.ErrConflict)
			require.ErrorIs(t, a.Set(ctx, "carts", "anna", value, kv.IfUnchanged("")), kv.ErrBadContext)
			require.ErrorIs(t, a.Set(ctx, "carts", "", value), kv.ErrBadKey)
			require.ErrorIs(t, a.Set(ctx, "none", "anna", value), kv.ErrNoTable)
			require.ErrorIs(t, a.Set(ctx, "carts", "anna", make([]byte, kv.MaxValueBytes+1)), kv.ErrValueTooLarge)
			isolate(c)
			require.ErrorIs(t, a.Set(ctx, "carts", "anna", value, kv.WithAck(kv.AckQuorum)), kv.ErrNoQuorum)
			everywhere(t, c, "anna", "apples")
		})
	}
}

func TestLoneNodeIsNotOverloadedByWhatNobodyIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		a, large := c.Node("a"), make([]byte, kv.MaxValueBytes)
		put(t, a, "carts", "small", "1")
		read := token(t, a, "carts", "small")
		c.Pass(time.Second)
		for range 8 {
			require.NoError(t, a.Set(t.Context(), "carts", "large", large))
		}
		put(t, a, "carts", "small", "2", kv.IfUnchanged(read))
	})
}

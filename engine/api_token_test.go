package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// tag reads a key, present or not, and returns its version tag.
func tag(t *testing.T, n *enginetest.Node, key string) string {
	t.Helper()
	return kv.Tag(token(t, n, "carts", key))
}

func TestTagDependsOnTheVersionsOfItsKeyAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b", "c")
		put(t, c.Node("a"), "carts", "k", "1")
		fork(t, c.Node("b"), "siblings", "1", "2")
		fork(t, c.Node("b"), "many", "1", "2", "3", "4", "5", "6", "7", "8", "9")
		keys, tags := []string{"k", "siblings", "many", "absent"}, map[string]bool{}
		for _, key := range keys {
			tags[tag(t, c.Node("a"), key)] = true
		}
		require.Len(t, tags, len(keys))
		for i := range 200 {
			put(t, c.Node("b"), "carts", "other"+strconv.Itoa(i), "v")
		}
		c.Restart("b")
		c.Crash("c")
		c.Start("c")
		c.Converge()
		for _, name := range c.Names() {
			for _, key := range keys {
				require.Contains(t, tags, tag(t, c.Node(name), key), "%s at %s", key, name)
			}
		}
		w, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("2")}})
		require.NoError(t, err)
		require.NotContains(t, tags, kv.Tag(w.Contexts[0]))
		require.Equal(t, kv.Tag(w.Contexts[0]), tag(t, c.Node("b"), "k"))
	})
}

func TestConditionOfWhatWasDeletedMeanwhileIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		put(t, c.Node("a"), "carts", "k", "1")
		read := token(t, c.Node("a"), "carts", "k")
		remove(t, c.Node("b"), "k")
		absent := token(t, c.Node("b"), "carts", "k")
		for _, old := range []string{read, kv.Tag(read), read + " " + kv.Tag(read)} {
			for _, name := range c.Names() {
				_, err := c.Node(name).Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("2")}}, kv.IfUnchanged(old))
				require.ErrorIs(t, err, kv.ErrConflict)
				_, err = c.Node(name).Delete(t.Context(), "carts", []string{"k"}, kv.IfUnchanged(old))
				require.ErrorIs(t, err, kv.ErrConflict)
			}
		}
		everywhere(t, c, "k", "(key not found)")
		put(t, c.Node("a"), "carts", "other", "v")
		put(t, c.Node("a"), "carts", "k", "2", kv.IfUnchanged("nonsense "+read+" "+kv.Tag(absent)))
		everywhere(t, c, "k", "2")
	})
}

func TestTagIsNotAContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		put(t, c.Node("a"), "carts", "k", "1")
		put(t, c.Node("a"), "carts", "l", "1")
		given := []kv.KV{{Key: "k", Value: []byte("2")}}
		_, err := c.Node("a").Put(t.Context(), "carts", given, kv.WithContext(tag(t, c.Node("a"), "k")))
		require.ErrorIs(t, err, kv.ErrBadContext)
		_, err = c.Node("a").Put(t.Context(), "carts", given, kv.IfUnchanged(tag(t, c.Node("a"), "l")))
		require.ErrorIs(t, err, kv.ErrBadContext, "of another key")
	})
}

func TestNodeAsksForWhatAWriterHasReadBeforeItRefuses(t *testing.T) {
	for name, reads := range map[string]func(string) string{"token": func(s string) string { return s }, "tag": kv.Tag} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWithoutSuspicion(t, "a", "b", "c")
				put(t, c.Node("a"), "carts", "k", "1")
				c.Net().CutLink("b", "a")
				put(t, c.Node("b"), "carts", "k", "2", kv.WithAck(kv.AckLocal))
				synctest.Wait()
				c.Net().Heal()
				require.Equal(t, "1", c.Node("a").Value(t.Context(), "carts", "k"), "it has not heard of the change")
				put(t, c.Node("a"), "carts", "k", "3", kv.IfUnchanged(reads(token(t, c.Node("b"), "carts", "k"))))
				everywhere(t, c, "k", "3")
			})
		})
	}
}

func TestConditionOnWhatNobodyHasIsRefusedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b", "c")
		k := homedAt(t, c, "c")
		put(t, c.Node("a"), "carts", k, "1")
		c.Net().Cut([]string{"b"}, []string{"a", "c"})
		put(t, c.Node("b"), "carts", k, "2", kv.WithAck(kv.AckLocal))
		read := token(t, c.Node("b"), "carts", k)
		began := time.Now()
		_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: k, Value: []byte("3")}}, kv.IfUnchanged(read))
		require.ErrorIs(t, err, kv.ErrConflict)
		require.LessOrEqual(t, time.Since(began), 2*time.Second, "b is connected as far as a knows, and says nothing")
		require.Equal(t, "1", c.Node("c").Value(t.Context(), "carts", k))
	})
}

// A client may have kept a token of level 1.
func TestTokensWithoutATagStillWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		put(t, c.Node("a"), "carts", "k", "0")
		withoutTag := func(key string) string {
			_, signed, err := backend.SplitContext(token(t, c.Node("a"), "carts", key))
			require.NoError(t, err)
			return backend.JoinContext(nil, signed)
		}
		read, absent := withoutTag("k"), withoutTag("absent")
		require.Equal(t, read, kv.Tag(read), "no tag")
		require.ErrorIs(t, tryPut(t.Context(), c.Node("b"), "other", "v", kv.WithContext(read)), kv.ErrBadContext)

		put(t, c.Node("c"), "carts", "k", "new", kv.IfUnchanged(read))
		remove(t, c.Node("a"), "k")
		for _, name := range c.Names() {
			_, err := c.Node(name).Put(t.Context(), "carts", []kv.KV{{Key: "k"}}, kv.IfUnchanged(read))
			require.ErrorIs(t, err, kv.ErrConflict, "an old token does not bring back what is gone")
		}
		put(t, c.Node("b"), "carts", "absent", "v", kv.IfUnchanged(absent))
	})
}

// The new cluster has the same node name, table, epoch and values, and makes the same number of writes.
func TestTokensOfOneClusterDoNotPassForThoseOfItsRestoredCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, restored := fresh(t, 1), fresh(t, 2)
		create(t, old, "carts", "")
		put(t, old, "carts", "k", "1")
		restore(t, restored, backUp(t, old))
		put(t, old, "carts", "lost", "1")
		seen, resume := token(t, old, "carts", "k"), resumes(t, old, kv.SinceNow)
		write := func(o kv.WriteOption) error {
			_, err := restored.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("blind")}}, o)
			return err
		}
		for _, value := range []string{"2", "3", "1"} {
			require.ErrorIs(t, write(kv.WithContext(seen)), kv.ErrBadContext)
			require.ErrorIs(t, write(kv.IfUnchanged(seen)), kv.ErrBadContext)
			require.ErrorIs(t, write(kv.IfUnchanged(kv.Tag(seen))), kv.ErrConflict)
			require.NotEqual(t, kv.Tag(seen), kv.Tag(token(t, restored, "carts", "k")))
			put(t, restored, "carts", "k", value)
			resumes(t, restored, resume, string(kv.Restarted), "k="+value)
		}
	})
}

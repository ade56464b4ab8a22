package engine_test

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
)

// TestPeopleWhoEditForAMinuteAreMergedWithWhatTheyRead has 100 people who each save a minute after they have read, beside 1,000 writes a second. Others change what
// they edit three times meanwhile.
func TestPeopleWhoEditForAMinuteAreMergedWithWhatTheyRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const people, writes = 100, 1000
		c := open(t, "base", "a", "b")
		reads := make([]string, people)
		for i := range reads {
			put(t, c.Node("a"), "carts", strconv.Itoa(i), "read")
		}
		c.Pass(5 * time.Second)
		for i := range reads {
			reads[i] = token(t, c.Node("a"), "carts", strconv.Itoa(i))
		}
		for second := range 60 {
			batch := make([]engine.KV, writes)
			for i := range batch {
				batch[i] = engine.KV{Key: strconv.Itoa(i), Value: []byte(strconv.Itoa(second))}
				if i < people && second%20 != 0 {
					batch[i].Key = strconv.Itoa(writes + i)
				}
			}
			write(t, c.Node("b"), batch...)
			c.Pass(time.Second)
		}
		for i, read := range reads {
			put(t, c.Node("a"), "carts", strconv.Itoa(i), "saved", engine.WithContext(read))
		}
		c.Pass(5 * time.Second)
		for i := range reads {
			everywhere(t, c, strconv.Itoa(i), "read>40,saved")
		}
	})
}

// write stores entries of carts at one node.
func write(t *testing.T, n *enginetest.Node, kvs ...engine.KV) engine.Written {
	t.Helper()
	w, err := n.Put(t.Context(), "carts", kvs, engine.WithAck(engine.AckLocal))
	require.NoError(t, err)
	return w
}

func TestTwoSavesWithOneReadAreMergedUpToTenMinutesLater(t *testing.T) {
	for _, late := range []time.Duration{time.Second, time.Minute, 10 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "base", "a", "b")
			put(t, c.Node("a"), "carts", "k", "before")
			c.Pass(5 * time.Second)
			read := token(t, c.Node("a"), "carts", "k")
			put(t, c.Node("a"), "carts", "k", "first", engine.WithContext(read))
			c.Pass(late)
			put(t, c.Node("b"), "carts", "k", "second", engine.WithContext(read))
			c.Pass(5 * time.Second)
			everywhere(t, c, "k", "before>first,second")
		})
	}
}

// TestSaveIsMergedWithWhatWasReadBeforeItsNodeMissedMuch cuts the editor's node off twice, each time for more versions than a past names.
func TestSaveIsMergedWithWhatWasReadBeforeItsNodeMissedMuch(t *testing.T) {
	for before := range 3 { // versions between the read and the first cut
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "base", "a", "b", "c")
			overwrite := func(times int) {
				for i := range times {
					put(t, c.Node("b"), "carts", "k", strconv.Itoa(i), engine.WithAck(engine.AckLocal))
				}
				c.Pass(5 * time.Second)
			}
			put(t, c.Node("a"), "carts", "k", "read")
			c.Pass(5 * time.Second)
			read := token(t, c.Node("a"), "carts", "k")
			overwrite(before)
			for range 2 {
				c.Net().Cut([]string{"a"}, []string{"b", "c"})
				c.Pass(5 * time.Second)
				overwrite(20)
				c.Converge()
				c.Pass(time.Minute)
			}
			put(t, c.Node("a"), "carts", "k", "saved", engine.WithContext(read))
			c.Pass(5 * time.Second)
			everywhere(t, c, "k", "read>19,saved")
		})
	}
}

// TestValuesForLateWritersHaveTheirBound: beyond it the oldest go, and what was written over them is known to lack its base.
func TestValuesForLateWritersHaveTheirBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = 256 << 10
		c := enginetest.NewCluster(t, 1)
		for _, name := range []string{"a", "b"} {
			c.Start(name, func(cfg *engine.Config) { cfg.LateBytes = room })
			require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		}
		create(t, c.Node("a"), "carts", "base")
		reads := map[string]string{}
		most := int64(0)
		for i := range 100 {
			for _, key := range []string{"old", "new"} {
				if i == 0 && key == "old" || i == 99 && key == "new" {
					put(t, c.Node("a"), "carts", key, "read")
					reads[key] = token(t, c.Node("a"), "carts", key)
					put(t, c.Node("a"), "carts", key, "changed")
				}
			}
			for j := range 10 {
				put(t, c.Node("a"), "carts", strconv.Itoa(j), strconv.Itoa(i)+strings.Repeat("x", 1000))
			}
			c.Pass(time.Second)
			for _, name := range c.Names() {
				most = max(most, c.Node(name).Stats().LateBytes)
			}
		}
		require.LessOrEqual(t, most, int64(room))
		require.Greater(t, most, int64(room/2), "it is used")
		for key, read := range reads {
			put(t, c.Node("a"), "carts", key, "saved", engine.WithContext(read))
		}
		c.Pass(10 * time.Second)
		everywhere(t, c, "old", "?>changed,saved")
		everywhere(t, c, "new", "read>changed,saved")
		c.Pass(10 * time.Minute)
		for _, name := range c.Names() {
			require.Zero(t, c.Node(name).Stats().LateBytes)
		}
	})
}

func TestHandlerIsToldThatAKeyIsNewOnEverySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		isolate(c)
		put(t, c.Node("a"), "carts", "k", "left")
		put(t, c.Node("b"), "carts", "k", "right")
		put(t, c.Node("b"), "carts", "k", "right again")
		c.Converge()
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "+>left,right again")
		entry := get(t, c.Node("b"), "k")
		require.True(t, entry.New)
		conflicts, err := c.Node("b").Conflicts(t.Context())
		require.NoError(t, err)
		require.True(t, conflicts[0].New)

		kv := entry.KV()
		kv.Key = "copy"
		write(t, c.Node("a"), kv)
		c.Pass(time.Second)
		everywhere(t, c, "copy", "+>left,right again")
	})
}

func TestManyPeopleWhoEditOneDocumentAreMergedWithWhatTheyRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b", "c")
		put(t, c.Node("a"), "carts", "k", "read")
		c.Pass(5 * time.Second)
		read := token(t, c.Node("b"), "carts", "k")
		for i := range 3 {
			put(t, c.Node("b"), "carts", "k", strconv.Itoa(i))
			c.Pass(10 * time.Second)
		}
		want := "read>2"
		for i := range 20 {
			value := strconv.Itoa(30 + i)
			put(t, c.Node(c.Names()[i%3]), "carts", "k", value, engine.WithContext(read))
			c.Pass(time.Second)
			want += "," + value
			everywhere(t, c, "k", want)
		}
	})
}

func TestLimitOnOverwrittenValuesAppliesHoweverFastTheyCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = 64 << 10
		c := enginetest.NewCluster(t, 1)
		a := c.Start("a", func(cfg *engine.Config) { cfg.LateBytes = room })
		create(t, a, "carts", "")
		for i := range 80_000 {
			require.NoError(t, a.Set(t.Context(), "carts", strconv.Itoa(i/2), []byte{byte(i)}))
		}
		c.Pass(1100 * time.Millisecond)
		require.Positive(t, a.Stats().LateBytes)
		require.LessOrEqual(t, a.Stats().LateBytes, int64(room))
	})
}

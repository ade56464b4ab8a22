package nodesource_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/node/nodesource"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// link carries a device's feeds, and counts the bytes of the messages in both directions.
type link struct {
	keys access.Keys
	// With bytesPerSecond set, the link is that slow, and each request is late by delay.
	bytesPerSecond int
	delay          time.Duration
	bytes          atomic.Int64
}

func wholeTable() *link { return &link{keys: access.Keys{All: true}} }

// carry sends a message, unless ctx ends first.
func (l *link) carry(ctx context.Context, message []byte, delay time.Duration) error {
	for packet := range slices.Chunk(message, 1400) {
		if l.bytes.Add(int64(len(packet))); l.bytesPerSecond == 0 {
			continue
		}
		select {
		case <-time.After(delay + time.Duration(len(packet))*time.Second/time.Duration(l.bytesPerSecond)):
			delay = 0
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// sink has no buffer.
type sink struct{ write func([]byte) (int, error) }

func (s sink) Write(p []byte) (int, error) { return s.write(p) }

func (sink) Flush() error { return nil }

func sourceOf(n *enginetest.Node) nodesource.Source {
	return nodesource.Source{Engine: n.Engine, StrongView: func() feed.StrongView { return nil }, Sums: nodesource.NewSumCache(nil)}
}

// connect opens a feed of the table t, which lasts until ctx ends or stop is called.
func (l *link) connect(ctx context.Context, n *enginetest.Node) (frames io.Reader, send func(string, feed.Sync) error, stop func()) {
	source := sourceOf(n)
	p := publisher.New(publisher.Config{Source: source, Devices: source})
	client := publisher.Client{
		MayRead: func(string) bool { return l.keys.All },
		Keys:    func(access.Role, string, kv.TableOptions) access.Keys { return l.keys },
	}
	ctx, cancel := context.WithCancel(ctx)
	from, to := io.Pipe()
	var serving sync.WaitGroup
	serving.Go(func() {
		req := feed.Request{IsDevice: true, Tables: feed.Selection{"t"}}
		_ = l.carry(ctx, req.Encode(), 4*l.delay) // with the handshakes of TCP and TLS
		_ = to.CloseWithError(p.Serve(ctx, client, req, sink{func(b []byte) (int, error) {
			if err := l.carry(ctx, b, 0); err != nil {
				return 0, err
			}
			return to.Write(b)
		}}))
	})
	send = func(id string, s feed.Sync) error {
		if err := l.carry(ctx, s.Encode(), 2*l.delay); err != nil {
			return err
		}
		return p.Sync("", id, s)
	}
	return feed.Decompress(from), send, func() {
		cancel()
		_ = from.Close()
		serving.Wait()
	}
}

// compare brings a copy up to date without a token. It returns the bytes that this took, and the frames.
func (l *link) compare(t *testing.T, n *enginetest.Node, c *feedtest.Copy) (int64, []feed.Frame) {
	t.Helper()
	frames, send, stop := l.connect(t.Context(), n)
	defer stop()
	before := l.bytes.Load()
	c.Received = 0
	f := feedtest.NewReader(t, frames, send)
	f.CatchUp(c)
	return l.bytes.Load() - before, f.Frames
}

// compareFor continues a comparison until the link is cut, and reports whether it is complete.
func (l *link) compareFor(ctx context.Context, d time.Duration, n *enginetest.Node, c *feedtest.Copy) bool {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	frames, send, stop := l.connect(ctx, n)
	defer stop()
	decoder := feed.NewDecoder(frames)
	first, err := decoder.Next()
	for err == nil {
		var f feed.Frame
		f, err = decoder.Next()
		switch sums, isSynced := c.Apply(f); {
		case isSynced:
			return true
		case sums != nil:
			err = send(first.Feed, feed.Sync{ID: 1, Sums: sums})
		}
	}
	return false
}

func create(t *testing.T, n *enginetest.Node, o kv.TableOptions) {
	t.Helper()
	_, err := n.CreateTable(t.Context(), "t", o)
	require.NoError(t, err)
}

func put(t *testing.T, n *enginetest.Node, key, value string, opts ...kv.WriteOption) {
	t.Helper()
	require.NoError(t, n.Set(t.Context(), "t", key, []byte(value), opts...))
}

func article(i int) string { return fmt.Sprintf("shop17/article%06d", i) }

// fill writes values of 100 random bytes, which compression cannot shorten.
func fill(t *testing.T, n *enginetest.Node, keys int) {
	t.Helper()
	random, all := rand.NewChaCha8([32]byte{}), make([]kv.KV, keys)
	for i := range all {
		all[i] = kv.KV{Key: article(i), Value: make([]byte, 100)}
		_, _ = random.Read(all[i].Value)
	}
	for batch := range slices.Chunk(all, kv.MaxBatch) {
		_, err := n.Put(t.Context(), "t", batch)
		require.NoError(t, err)
	}
}

func TestComparisonOfFewChangesCostsTwoBytesPerKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := testsize.UnderRace(6_250, testsize.Pick(6_250, 200_000)) // all have the same number in a bucket
		cluster, l, c := enginetest.NewCluster(t, 1), wholeTable(), feedtest.NewCopy("t")
		cluster.StartAll("a")
		a := cluster.Node("a")
		create(t, a, kv.TableOptions{})
		fill(t, a, keys)
		first, _ := l.compare(t, a, c)
		require.Len(t, c.Entries, keys)
		for i := 1; i < keys/2000; i++ {
			put(t, a, article(i), "new")
		}
		_, err := a.Delete(t.Context(), "t", []string{article(0)})
		require.NoError(t, err)
		bytes, _ := l.compare(t, a, c)
		t.Logf("%d keys: the first copy has %d bytes, and the comparison %d", keys, first, bytes)
		require.Less(t, bytes, int64(2*keys))
		require.Len(t, c.Entries, keys-1)
		for i := 1; i < keys/2000; i++ {
			require.Equal(t, "new", string(c.Entries[article(i)].Value))
		}
	})
}

func TestFirstCopyKeepsItsProgressOnASlowInterruptedLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := testsize.Pick(3_000, 10_000)
		cluster, c := enginetest.NewCluster(t, 1), feedtest.NewCopy("t")
		cluster.StartAll("a")
		a := cluster.Node("a")
		create(t, a, kv.TableOptions{})
		fill(t, a, keys)
		usual, _ := wholeTable().compare(t, a, feedtest.NewCopy("t"))
		slow, cuts := &link{keys: access.Keys{All: true}, bytesPerSecond: 50_000 / 8, delay: 600 * time.Millisecond}, 0
		for ; !slow.compareFor(t.Context(), 30*time.Second, a, c); cuts++ {
			require.Less(t, slow.bytes.Load(), 2*usual)
		}
		t.Logf("%d keys: %d bytes with %d cuts, and %d without", keys, slow.bytes.Load(), cuts, usual)
		require.Greater(t, cuts, 1)
		require.Less(t, slow.bytes.Load(), 2*usual)
		require.Len(t, c.Entries, keys)
	})
}

func TestComparisonHasOnlyTheKeysWithThePrefixes(t *testing.T) {
	for _, kind := range []kv.TableType{kv.Set, kv.OrderedSet} {
		synctest.Test(t, func(t *testing.T) {
			cluster, c := enginetest.NewCluster(t, 1), feedtest.NewCopy("t")
			cluster.StartAll("a")
			a := cluster.Node("a")
			create(t, a, kv.TableOptions{Type: kind})
			fill(t, a, 100)
			for _, key := range []string{"shop1", "shop1/", "shop1/tea", "shop10", "shop2/tea", "shop3/tea"} {
				put(t, a, key, "1")
			}
			_, frames := (&link{keys: access.Keys{Prefixes: []string{"shop1/", "shop3/"}}}).compare(t, a, c)
			require.Equal(t, []string{"shop1/=1", "shop1/tea=1", "shop3/tea=1"}, c.Lines())
			require.False(t, frames[0].Sections[0].Access.AllowsOfflineWrites)
			require.Equal(t, 1, frames[1].Sections[0].Buckets)
		})
	}
}

func TestUnchangedKeysCompareEqualAfterAllCoresWereReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, l, c := enginetest.NewCluster(t, 1), wholeTable(), feedtest.NewCopy("t")
		start := func(name string) *enginetest.Node {
			n := cluster.Start(name, func(cfg *engine.Config) { cfg.CloseAfter = 20 * time.Second })
			require.NoError(t, n.AwaitReady(t.Context()))
			return n
		}
		a, b := start("a"), start("b")
		_, err := a.InstallPlugin(t.Context(), "handler", []byte("delete"), kv.Limits{})
		require.NoError(t, err)
		create(t, a, kv.TableOptions{Handler: "handler", Merge: kv.MergeThreeWay})
		put(t, b, "overwritten", "by an actor that will be retired")
		put(t, a, "overwritten", "1")
		put(t, a, "expiring", "1", kv.WithTTL(time.Hour))
		cluster.Converge()
		_, frames := l.compare(t, a, c)
		require.True(t, frames[0].Sections[0].Access.AllowsOfflineWrites)
		kept := c.Entries["overwritten"].Context

		for _, name := range []string{"a", "b"} {
			cluster.Crash(name)
			start(name)
			cluster.Converge()
		}
		cluster.Pass(90 * time.Second)
		b = cluster.Node("b")
		now, err := b.Get(t.Context(), "t", "overwritten")
		require.NoError(t, err)
		require.NotEqual(t, kept, now.Context)
		l.compare(t, b, c)
		require.Zero(t, c.Received)

		put(t, b, "overwritten", "2", kv.WithContext(kept))
		l.compare(t, b, c)
		require.Equal(t, []string{"expiring=1", "overwritten=2"}, c.Lines())
		require.Len(t, c.Entries["overwritten"].Siblings, 1, "the kept context covers the version that it came with")
	})
}

func TestConflictComparesEqualAtBothCoresUntilItIsResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, l, c := enginetest.NewCluster(t, 1), wholeTable(), feedtest.NewCopy("t")
		cluster.StartAll("a", "b")
		a, b := cluster.Node("a"), cluster.Node("b")
		create(t, a, kv.TableOptions{})
		_, err := a.Put(t.Context(), "t", []kv.KV{{Key: "k", Siblings: []kv.Version{{Value: []byte("1")}, {Value: []byte("2")}}}})
		require.NoError(t, err)
		l.compare(t, a, c)
		l.compare(t, b, c)
		require.Zero(t, c.Received)
		require.Equal(t, kv.Kept, c.Entries["k"].State)
		_, err = b.AlterTable(t.Context(), "t", kv.TableOptions{Unresolved: kv.LWW})
		require.NoError(t, err)
		l.compare(t, b, c)
		require.Equal(t, kv.Resolved, c.Entries["k"].State)
	})
}

package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/lock"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// testTimeout bounds every wait of a test. It is not a measure of speed.
const testTimeout = 2 * time.Minute

// cluster is real nodes with the strong table t.
type cluster struct {
	*kvnode.Lab

	names []string
}

func openCluster(t *testing.T, names ...string) (context.Context, cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	lab, err := kvnode.OpenLab(ctx, names, func(c *kvnode.Config) { c.DataDir = t.TempDir() })
	require.NoError(t, err)
	t.Cleanup(func() {
		lab.Heal()
		require.NoError(t, lab.Close(context.WithoutCancel(ctx)))
	})
	_, err = lab.Node(names[0]).CreateTable(ctx, "t", kv.TableOptions{Consistency: kv.Strong})
	require.NoError(t, err)
	return ctx, cluster{lab, names}
}

func (c cluster) client(t *testing.T) *rest.Client {
	t.Helper()
	var config rest.ClientConfig
	for _, name := range c.names {
		config.Addrs = append(config.Addrs, c.Node(name).HTTPAddr())
	}
	client, err := rest.NewClientWith(config)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// isolate cuts a node off without warning, which to the others is the same as a crash.
func (c cluster) isolate(name string) {
	c.Cut([]string{name}, slices.DeleteFunc(slices.Clone(c.names), func(other string) bool { return other == name }))
}

// leader waits until a node considers itself the Raft leader.
func (c cluster) leader(t *testing.T, except string) (leader string) {
	t.Helper()
	require.Eventually(t, func() bool {
		for _, name := range c.names {
			voters, err := c.Node(name).Voters(t.Context())
			if err == nil && name != except && slices.ContainsFunc(voters.Seats, func(s kv.Seat) bool { return s.Leads && s.Node == name }) {
				leader = name
			}
		}
		return leader != ""
	}, testTimeout, 10*time.Millisecond)
	return leader
}

func TestClientKeepsItsLockWhenItsNodeIsCutOff(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	ctx, c := openCluster(t, "a", "b", "c")
	l, err := c.client(t).Lock(ctx, "t", "k", kv.LockOptions{TTL: kv.DefaultLockTTL})
	require.NoError(t, err)
	c.isolate("a")
	cut := time.Now()
	require.Eventually(t, func() bool { return l.Expires().After(cut.Add(kv.DefaultLockTTL)) }, testTimeout, 10*time.Millisecond)
	c.leader(t, "a") // Release gives up if an election is slow
	require.NoError(t, l.Release())
	holder, err := c.Node("b").LockHolder(ctx, "t", "k")
	require.NoError(t, err)
	require.Zero(t, holder)
}

func TestDroppingTheTableEndsHoldersWaitersAndWatches(t *testing.T) {
	t.Parallel()
	ctx, c := openCluster(t, "a")
	const key = `[a]*\` // must not be taken for a pattern
	client := c.client(t)
	l, err := client.Lock(ctx, "t", key, kv.LockOptions{TTL: testsize.Pick(2*kv.MinLockTTL, kv.DefaultLockTTL)})
	require.NoError(t, err)
	waited := make(chan error)
	go func() {
		_, err := client.Lock(ctx, "t", key, kv.LockOptions{Wait: kv.Forever})
		waited <- err
	}()
	for holder, err := range client.WatchLock(ctx, "t", key) {
		if err != nil {
			require.ErrorIs(t, err, kv.ErrNoTable)
			break
		}
		require.Equal(t, l.Token(), holder.Token)
		require.NoError(t, client.DropTable(ctx, "t"))
	}
	require.ErrorIs(t, <-waited, kv.ErrNoTable)
	<-l.Context().Done()
	require.ErrorIs(t, l.Release(), kv.ErrLockLost)
}

// contest is the shared state of the contenders for one lock.
type contest struct {
	// turns counts the holders that have written, and staleWrites those that tried after a freeze.
	turns, staleWrites atomic.Int64
	// freezes is how many of the next holders are to freeze.
	freezes atomic.Int64

	mu     sync.Mutex // guards the fields below
	latest kv.Lock
	// writers has the token of the holder that wrote each value of the counter.
	writers    map[int64]uint64
	violations []error
}

// freezer is a contender's store. It can hold back the requests of the lock, as a paused process
// would.
type freezer struct {
	*kvnode.Node

	isFrozen atomic.Bool
}

func (f *freezer) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	for f.isFrozen.Load() {
		<-time.After(10 * time.Millisecond)
	}
	return f.Node.Txn(ctx, t)
}

func (*freezer) IsTemporary(err error) bool { return rest.ProblemOf(err).Exit == rest.ExitUnavailable }

// Each holder increments a counter with a read and a separate write, both fenced by its token. The
// checks hold however slow the machine is, because a slow holder merely loses its lock.
func TestContendersNeverOverlapWhileLeadersFailAndHoldersFreeze(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	ctx, c := openCluster(t, "a", "b", "c")
	ctx, cancel := context.WithCancel(ctx)
	all := &contest{writers: map[int64]uint64{}}
	var contenders sync.WaitGroup
	defer contenders.Wait()
	defer cancel()
	for i := range 32 {
		contenders.Go(func() { all.contend(ctx, &freezer{Node: c.Node(c.names[i%len(c.names)])}) })
	}
	await := func(counter *atomic.Int64, want int64) {
		require.Eventually(t, func() bool { return counter.Load() >= want || all.err() != nil }, testTimeout, 10*time.Millisecond)
		require.NoError(t, all.err())
	}
	for round := range 3 {
		await(&all.turns, all.turns.Load()+10)
		leader := c.leader(t, "")
		all.freezes.Add(1)
		c.isolate(leader)
		c.leader(t, leader)
		await(&all.turns, all.turns.Load()+10)
		c.Heal()
		await(&all.staleWrites, int64(round)+1)
	}
	t.Logf("%d turns, %d stale writes refused", all.turns.Load(), all.staleWrites.Load())
}

func (c *contest) contend(ctx context.Context, store *freezer) {
	for ctx.Err() == nil {
		l, err := lock.Key{Store: store, Table: "t", Name: "lock"}.AcquireUnchecked(ctx, kv.LockOptions{TTL: 2 * time.Second, Wait: kv.Forever})
		if err != nil {
			c.check(ctx.Err() != nil, "acquire: %v", err)
			return
		}
		c.enter(l)
		c.increment(ctx, store, l)
		_ = l.Release()                      // it may have been lost
		<-time.After(100 * time.Millisecond) // gives the waiters a chance
	}
}

// enter checks a holder against the previous one, unless it has already lost its own lock.
func (c *contest) enter(l kv.Lock) {
	c.mu.Lock()
	previous, isHeld := c.latest, l.Err() == nil
	overlaps := previous != nil && previous.Err() == nil
	if isHeld {
		c.latest = l
	}
	c.mu.Unlock()
	if isHeld && previous != nil {
		c.check(!overlaps, "%d and %d hold the lock at once", previous.Token(), l.Token())
		c.check(l.Token() > previous.Token(), "token %d follows %d", l.Token(), previous.Token())
	}
}

func (c *contest) increment(ctx context.Context, store *freezer, l kv.Lock) {
	read, err := c.fenced(ctx, store.Node, l, kv.Step{Op: kv.OpGet, Table: "t", Key: "counter"})
	if err != nil || !read.Succeeded {
		return
	}
	n, err := read.Entries[0].Number()
	c.check(err == nil, "counter: %v", err)
	freezes := c.freezes.CompareAndSwap(1, 0)
	if freezes {
		store.isFrozen.Store(true)
		for !c.hasWriterAfter(n) && ctx.Err() == nil {
			<-time.After(10 * time.Millisecond)
		}
		store.isFrozen.Store(false)
	}
	put := kv.Step{Op: kv.OpPut, Table: "t", Key: "counter", Value: strconv.AppendInt(nil, n+1, 10)}
	written, err := c.fenced(ctx, store.Node, l, put)
	for freezes && err != nil && ctx.Err() == nil {
		<-time.After(10 * time.Millisecond)
		written, err = c.fenced(ctx, store.Node, l, put)
	}
	if freezes && ctx.Err() == nil {
		c.check(!written.Succeeded, "the frozen holder %d has overwritten its successor", l.Token())
		c.staleWrites.Add(1)
	}
	if written.Succeeded {
		c.recordWrite(n+1, l)
	}
}

// hasWriterAfter reports whether a holder has replaced the counter's value n.
func (c *contest) hasWriterAfter(n int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for written := range c.writers {
		if written > n {
			return true
		}
	}
	return false
}

// fenced runs a step unless a greater token has been used, as the manual shows.
func (c *contest) fenced(ctx context.Context, node *kvnode.Node, l kv.Lock, step kv.Step) (kv.TxnResult, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	token := int64(l.Token())
	result, err := node.Txn(ctx, kv.Txn{
		If:   []kv.Condition{{Table: "t", Key: "fence", Max: &token}},
		Then: []kv.Step{{Op: kv.OpPut, Table: "t", Key: "fence", Value: strconv.AppendInt(nil, token, 10)}, step},
	})
	c.check(err != nil || result.Succeeded || l.Err() != nil, "%d was fenced off while it held the lock", token)
	return result, err
}

func (c *contest) recordWrite(n int64, l kv.Lock) {
	c.mu.Lock()
	other, isTaken := c.writers[n]
	c.writers[n] = l.Token()
	c.mu.Unlock()
	c.check(!isTaken, "both %d and %d have written %d", other, l.Token(), n)
	c.turns.Add(1)
}

func (c *contest) check(ok bool, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !ok {
		c.violations = append(c.violations, fmt.Errorf(format, args...))
	}
}

func (c *contest) err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Join(c.violations...)
}

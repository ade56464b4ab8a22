package content_test

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// newPair returns a simulated world without random faults, in which a and b both hold every chunk.
func newPair() (w *world, a, b *machine) {
	w = &world{
		Rand: rand.New(rand.NewPCG(0, 0)), counters: new(content.Counters), replaceAfter: time.Hour,
		tables: []source.Table{{Name: "t", Copies: 2}}, running: &task{},
	}
	for i, name := range []string{"a", "b"} {
		w.machines = append(w.machines, &machine{
			index: i, name: name, files: chunkstore.NewMemory(), forgot: make([]bool, 2), placements: make([]source.Placement, 2),
		})
		w.start(w.machines[i])
	}
	return w, w.machines[0], w.machines[1]
}

// restartWith restarts a machine without its chunks, and applies changes to its configuration.
func (m *machine) restartWith(changes ...func(*content.Config)) *process {
	m.files = chunkstore.NewMemory()
	m.process.w.start(m)
	for _, change := range changes {
		change(&m.process.cfg)
	}
	m.process.Node = content.NewNode(m.process.cfg)
	return m.process
}

// upload takes the first step of a put at level all, and returns a function that takes the others.
func (m *machine) upload(t *testing.T, size int) (_ ref.Reference, finish func() error) {
	t.Helper()
	w := m.process.w
	put := m.process.Begin(w.tables[0], kv.AckAll)
	stored, err := put.Upload(t.Context(), ref.Marker{}, bytes.NewReader(make([]byte, size)))
	require.NoError(t, err)
	r, _ := ref.Parse(stored)
	return r, func() error {
		defer put.Close()
		w.apply(m, &write{table: w.tables[0], ref: r})
		_, err := put.Confirm(t.Context(), "key")
		return err
	}
}

func TestPutAtLevelAllFailsIfAHolderHasLostItsCopy(t *testing.T) {
	_, a, b := newPair()
	_, finish := a.upload(t, 200)
	require.NoError(t, b.restartWith().Repair(t.Context()))
	require.ErrorIs(t, finish(), kv.ErrNotAcknowledged)
	require.True(t, b.process.Status().Repairing)
}

func TestHolderThatReturnsDuringAnUploadLearnsThatItLacksChunks(t *testing.T) {
	w, a, b := newPair()
	w.moveTo(b, 1)
	_, finish := a.upload(t, 200)
	w.moveTo(b, 0)
	require.NoError(t, b.process.Repair(t.Context()))
	require.False(t, b.process.Status().Repairing)
	require.NoError(t, finish())
	require.True(t, b.process.Status().Repairing)
}

func TestLeavingHolderDoesNotFailAPut(t *testing.T) {
	_, a, b := newPair()
	_, finish := a.upload(t, 200)
	require.NoError(t, b.process.Leave(t.Context()))
	require.NoError(t, finish())
}

type networkFunc func(context.Context, string, content.Request) (content.Response, error)

func (f networkFunc) Call(ctx context.Context, id string, r content.Request) (content.Response, error) {
	return f(ctx, id, r)
}

// laggingCluster never catches up.
type laggingCluster struct {
	source.Cluster

	numAttempts int
}

func (c *laggingCluster) CatchUp(context.Context, []source.Member) error {
	c.numAttempts++
	return errSimulated
}

func TestRepairFailsWhileAConnectedMemberMayHaveMore(t *testing.T) {
	w, a, b := newPair()
	_, finish := a.upload(t, 200)
	require.NoError(t, finish())
	p := b.restartWith(func(c *content.Config) { c.Cluster = &laggingCluster{Cluster: c.Cluster} })
	require.ErrorIs(t, p.Repair(t.Context()), errSimulated)

	p = b.restartWith(func(c *content.Config) {
		c.Network = networkFunc(func(context.Context, string, content.Request) (content.Response, error) {
			return content.Response{}, errSimulated
		})
	})
	require.ErrorIs(t, p.Repair(t.Context()), kv.ErrContentUnavailable)
	w.moveTo(a, 1)
	require.NoError(t, p.Repair(t.Context()), "it does not wait for a member that is down")
	require.Equal(t, 1, p.Status().Missing)
}

// runForAMinute runs the background work of a node in virtual time.
func runForAMinute(t *testing.T, cfg content.Config) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cfg.Scheduler = content.Goroutines{}
		content.NewNode(cfg).Run(ctx, time.Hour, time.Hour)
	})
}

func TestFailedRepairsBackOff(t *testing.T) {
	_, a, _ := newPair()
	cfg, cluster := a.process.cfg, &laggingCluster{Cluster: a.process}
	cfg.Cluster = cluster
	runForAMinute(t, cfg)
	require.Equal(t, 4, cluster.numAttempts, "after 0, 2, 10 and 42 seconds")
}

func TestReuseVerifiesSeveralChunksAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a, _ := newPair()
		a.placements[0].Slots = source.NoSlots
		var numCalls atomic.Int64
		gate, done := make(chan struct{}), make(chan error, 1)
		p := a.restartWith(func(c *content.Config) {
			c.Scheduler = content.Goroutines{}
			c.Network = networkFunc(func(context.Context, string, content.Request) (content.Response, error) {
				numCalls.Add(1)
				<-gate
				return content.Response{}, nil
			})
		})
		r := ref.Reference{Size: 6 * ref.ChunkBytes}
		for i := range byte(6) {
			h := ref.Hash{i}
			r.Chunks = append(r.Chunks, h[:]...)
		}
		go func() { done <- p.Begin(w.tables[0], kv.AckAll).Reuse(t.Context(), r) }()
		synctest.Wait()
		numAtOnce := numCalls.Load()
		close(gate)
		require.NoError(t, <-done)
		require.EqualValues(t, content.ChunksInFlight, numAtOnce)
		require.EqualValues(t, 6, numCalls.Load())
	})
}

func TestOnlyCollectionFollowsAReferenceWithAnUnknownMarker(t *testing.T) {
	_, a, b := newPair()
	distrust := func(c *content.Config) { c.HasMarker = func(ref.Marker) bool { return false } }
	a.restartWith(distrust)
	_, finish := a.upload(t, 200)
	require.NoError(t, finish())
	require.NoError(t, a.process.Collect(t.Context()))
	require.Equal(t, 1, a.process.Status().Chunks)
	require.Zero(t, a.process.TableSize(t.Context(), "t", 1))

	p := b.restartWith(distrust)
	require.NoError(t, p.Repair(t.Context()))
	require.Zero(t, p.Status().Chunks+p.Status().Missing)
	check, err := p.Check(t.Context(), "t")
	require.NoError(t, err)
	require.Zero(t, check.Keys)
}

func TestDownloadsStarveNeitherUploadsNorEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := newPair()
		require.True(t, a.process.ExhaustMemory())
		r, _ := a.upload(t, ref.ChunkBytes+1)
		first, second := a.process.Open(t.Context(), r), a.process.Open(t.Context(), r)
		_, err := first.Read(make([]byte, 1))
		require.NoError(t, err)
		began := time.Now()
		a.upload(t, ref.ChunkBytes)
		require.Zero(t, time.Since(began))

		for _, d := range []io.ReadCloser{second, first} {
			_, err = io.Copy(io.Discard, d)
			require.NoError(t, err)
			require.NoError(t, d.Close())
		}
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestFailedWritesAndRepairsRaiseOneAlarmEach(t *testing.T) {
	_, a, b := newPair()
	p := b.restartWith(func(c *content.Config) { c.Store, _ = chunkstore.Open(b.files, 1, nil) })
	_, finish := a.upload(t, 200)
	require.NoError(t, finish())
	require.NoError(t, p.Repair(t.Context()))
	a.restartWith()
	require.NoError(t, p.Repair(t.Context()))
	require.Len(t, p.alarms, 2)
	require.ErrorIs(t, p.alarms[0], chunkstore.ErrFull)
	require.ErrorIs(t, p.alarms[1], kv.ErrContentLost)
}

func TestDifferentContentKeysRaiseAnAlarm(t *testing.T) {
	_, a, b := newPair()
	runForAMinute(t, a.process.cfg)
	require.Empty(t, a.process.alarms)
	b.restartWith(func(c *content.Config) { c.Key = []byte("other") })
	runForAMinute(t, a.process.cfg)
	require.Len(t, a.process.alarms, 1)
	require.ErrorContains(t, a.process.alarms[0], "node b has another content key")
}

func TestNodeDoesNotLeaveWithAnOnlyCopyThatItCannotReadNow(t *testing.T) {
	w, a, b := newPair()
	w.moveTo(b, 1)
	r, finish := a.upload(t, 200)
	require.NoError(t, finish())
	w.moveTo(b, 0)
	a.disk = diskFailsReads
	_, err := a.process.Fetch(t.Context(), r.Chunk(0))
	require.ErrorIs(t, err, kv.ErrContentLost)
	require.ErrorContains(t, a.process.Leave(t.Context()), "unreadable")
	a.disk = diskWorks
	require.NoError(t, a.process.Leave(t.Context()))
	require.Equal(t, 1, b.process.Status().Chunks)
}

func TestChunkThatIsDestroyedEverywhereDoesNotKeepANodeFromLeaving(t *testing.T) {
	for name, destroy := range map[string]func(*chunkstore.Memory, ref.Hash) error{
		"gone":  (*chunkstore.Memory).Remove,
		"short": func(m *chunkstore.Memory, h ref.Hash) error { return m.Write(h, []byte("short")) },
	} {
		_, a, b := newPair()
		r, finish := a.upload(t, 200)
		require.NoError(t, finish())
		require.NoError(t, destroy(a.files, r.Chunk(0).Hash))
		b.restartWith()
		require.NoError(t, a.process.Leave(t.Context()), name)
	}
}

func TestOnlyALossWhileAMemberWasUpClearsIt(t *testing.T) {
	w, a, b := newPair()
	r, finish := a.upload(t, 200)
	require.NoError(t, finish())
	a.restartWith()
	b.restartWith()
	checkWithoutB := func() error {
		w.moveTo(b, 1)
		defer w.moveTo(b, 0)
		require.NoError(t, a.process.Repair(t.Context()))
		return a.process.CheckReachable(t.Context())
	}
	require.ErrorContains(t, checkWithoutB(), "kvnode content check t")
	require.NoError(t, a.process.Repair(t.Context()))
	require.NoError(t, checkWithoutB())

	_, finish = a.upload(t, 200)
	require.NoError(t, finish())
	require.NoError(t, a.files.Remove(r.Chunk(0).Hash))
	require.Error(t, checkWithoutB(), "the value was put again")
}

func TestLostChunkThatIsStoredAgainStartsARepair(t *testing.T) {
	_, a, b := newPair()
	_, finish := a.upload(t, 200)
	require.NoError(t, finish())
	a.restartWith()
	require.NoError(t, b.restartWith().Repair(t.Context()))
	require.False(t, b.process.Status().Repairing)
	a.upload(t, 200)
	require.True(t, b.process.Status().Repairing)
}

// movingCluster misses all references.
type movingCluster struct{ source.Cluster }

func (movingCluster) Scan(context.Context, string, func(source.Table, string, []byte)) error {
	return source.ErrMoving
}

func TestIncompleteScanClearsNoMember(t *testing.T) {
	_, a, _ := newPair()
	p := a.restartWith(func(c *content.Config) { c.Cluster = movingCluster{c.Cluster} })
	require.ErrorIs(t, p.CheckReachable(t.Context()), source.ErrMoving)
}

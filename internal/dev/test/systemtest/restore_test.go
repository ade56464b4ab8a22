package systemtest_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/restorecheck"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func allRestoredKinds() []restorecheck.Kind {
	return slices.Concat(restorecheck.EventualKinds(), restorecheck.StrongKinds())
}

// kindsOnDisk returns the kinds of table that survive a restart. The short size has one for each store.
func kindsOnDisk() []restorecheck.Kind {
	return slices.DeleteFunc(allRestoredKinds(), func(k restorecheck.Kind) bool {
		return k.Options.Storage == kv.InMemory || testsize.Pick(sharesStore(k), false)
	})
}

// sharesStore reports whether a kind is a variant of another one, and kept in the same store.
func sharesStore(k restorecheck.Kind) bool {
	return k.Options.Type != "" || k.Options.Local || k.Options.Handler != ""
}

// faultyBackup is a backup that calls a function once, when a restore has read a number of its bytes in all
// passes together. If that returns an error, all further reads fail.
type faultyBackup struct {
	io.ReadSeeker

	read, at int
	fault    func() error
	err      error
}

func (b *faultyBackup) Read(p []byte) (int, error) {
	if fault := b.fault; fault != nil && b.read >= b.at {
		b.fault, b.err = nil, fault()
	}
	if b.err != nil {
		return 0, b.err
	}
	n, err := b.ReadSeeker.Read(p[:min(len(p), 64<<10)])
	b.read += n
	return n, err
}

// restoredTable is a table that is restored at one node.
type restoredTable struct {
	*restorecheck.Table

	at func() *kvnode.Node
	// lastPass is how many bytes the last successful restore has read, less the size of its backup.
	lastPass int
}

func newRestoredTable(t *testing.T, k restorecheck.Kind, nodes ...func() *kvnode.Node) *restoredTable {
	t.Helper()
	var stores []restorecheck.Node
	for _, n := range nodes {
		stores = append(stores, func() restorecheck.Store { return n() })
	}
	table, err := restorecheck.NewTable(testContext(t), k, stores)
	require.NoError(t, err)
	return &restoredTable{Table: table, at: nodes[0]}
}

// succeed requires a restore to succeed.
func (r *restoredTable) succeed(t *testing.T) {
	t.Helper()
	ctx := testContext(t)
	round := r.Begin(ctx, false)
	backup := &faultyBackup{ReadSeeker: bytes.NewReader(round.Backup)}
	done, err := r.at().Restore(ctx, backup, kv.RestoreAs(round.Mode))
	round.AllowWrites()
	round.Probe(ctx)
	require.NoError(t, errors.Join(err, errOf(round.End(ctx, err))))
	require.False(t, done.Tables[0].DroppedFirst)
	r.lastPass = backup.read - len(round.Backup)
}

// interrupt calls a fault when a restore has come to a point, which counts sizes of the backup from the
// start of the last pass. The clients read and write there first. heal follows the restore, unless it is nil.
func (r *restoredTable) interrupt(t *testing.T, point float64, fault func(cancel func()) error, heal func()) (restorecheck.Outcome, error) {
	t.Helper()
	ctx := testContext(t)
	restoring, cancel := context.WithCancel(ctx)
	defer cancel()
	round := r.Begin(ctx, heal != nil)
	backup := &faultyBackup{ReadSeeker: bytes.NewReader(round.Backup), at: r.lastPass + int(point*float64(len(round.Backup))), fault: func() error {
		round.AllowWrites()
		round.Probe(ctx)
		return fault(cancel)
	}}
	_, err := r.at().Restore(restoring, backup, kv.RestoreAs(round.Mode))
	if heal != nil {
		heal()
	}
	outcome, violation := round.End(ctx, err)
	require.NoError(t, violation, "at %v", point)
	require.Nil(t, backup.fault, "the restore has not come to %v: %v", point, err)
	return outcome, err
}

var errUnreadable = errors.New("the backup cannot be read")

// failAt interrupts a restore with an error of its reader, and another by cancelling it.
func (r *restoredTable) failAt(t *testing.T, point float64, prepare func(context.Context) error) {
	t.Helper()
	require.NoError(t, prepare(testContext(t)))
	outcome, err := r.interrupt(t, point, func(func()) error { return errUnreadable }, nil)
	require.ErrorContains(t, err, errUnreadable.Error())
	require.Equal(t, restorecheck.Unchanged, outcome, err)

	require.NoError(t, prepare(testContext(t)))
	_, _ = r.interrupt(t, point, func(cancel func()) error {
		cancel()
		return nil
	}, nil)
}

func TestRestoreSucceedsWholeOrLeavesTheTableAsItWas(t *testing.T) {
	parallelIfShort(t)
	names := testsize.Pick([]string{"a", "b"}, []string{"a", "b", "c"})
	l := lab(t, func(cfg *kvnode.Config) { cfg.DataDir, cfg.Storage = t.TempDir(), kvnode.OnDisk }, names...)
	var nodes []func() *kvnode.Node
	for _, name := range names {
		nodes = append(nodes, func() *kvnode.Node { return l.Node(name) })
	}
	for i, k := range allRestoredKinds() {
		t.Run(k.Name, func(t *testing.T) {
			if sharesStore(k) {
				testsize.SkipUnderRace(t)
			}
			r := newRestoredTable(t, k, nodes...)
			keep := func(context.Context) error { return nil }
			prepares := []func(context.Context) error{keep, r.Drop, r.Empty}
			// At the short size, the kinds take turns at restoring into no table and into an empty one, and
			// only one kind of each store also replaces a table that has keys.
			few := []func(context.Context) error{keep, prepares[1+i%2]}
			if sharesStore(k) {
				few = few[1:]
			}
			for _, prepare := range testsize.Pick(few, prepares) {
				require.NoError(t, prepare(testContext(t)))
				r.succeed(t)
				for _, point := range testsize.Pick([]float64{0.6}, []float64{0.1, 0.6, 0.95}) {
					r.failAt(t, point, prepare)
				}
				if testsize.Pick(false, true) { // otherwise, the restores that follow show that none is blocked
					require.NoError(t, prepare(testContext(t)))
					r.succeed(t)
				}
			}
			// A write to an empty table must survive, whether or not it makes the restore fail.
			require.NoError(t, r.Empty(testContext(t)))
			if _, err := r.interrupt(t, 0.6, func(func()) error { return nil }, nil); err != nil {
				require.ErrorIs(t, err, kv.ErrNotEmpty)
			}
			require.NoError(t, r.Drop(testContext(t)))
		})
	}
}

func TestRestoreWhoseNodeIsClosedLeavesAWholeTable(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	parallelIfShort(t)
	cfg := onDisk(t, "a", t.TempDir())
	var node atomic.Pointer[kvnode.Node]
	node.Store(open(t, cfg))
	for _, k := range testsize.Pick(kindsOnDisk()[:1], kindsOnDisk()) {
		r, closed := newRestoredTable(t, k, node.Load), make(chan error, 1)
		r.succeed(t)
		_, _ = r.interrupt(t, 0.6, func(func()) error {
			ctx, n := testContext(t), node.Load()
			go func() { closed <- n.Close(ctx) }() // it may wait for the restore
			await(t, func() bool { return !n.Ready() })
			return nil
		}, func() {
			require.NoError(t, <-closed)
			node.Store(open(t, cfg))
		})
		r.succeed(t)
		require.NoError(t, r.Drop(testContext(t)))
	}
}

func TestReplaceDropsAContentTableFirstOnlyIfThatMakesRoom(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	cfg := local(t, "a")
	cfg.Content.MaxBytes = 6 * chunkBytes
	ctx, from, n := testContext(t), open(t, local(t, "from")), open(t, cfg)
	old, fitting := noise("old", 4*chunkBytes), noise("fitting", 4*chunkBytes)
	createContent(t, from, "media", 1)
	createContent(t, n, "media", 1)
	must(n.Put(ctx, "media", []kv.KV{{Key: "k", Value: old}}))
	replaceBy := func(value []byte) (kv.Restored, error) {
		var file bytes.Buffer
		must(from.Put(ctx, "media", []kv.KV{{Key: "k", Value: value}}))
		require.NoError(t, from.Backup(ctx, &file))
		return n.Restore(ctx, bytes.NewReader(file.Bytes()), kv.RestoreAs(kv.RestoreReplace))
	}

	require.Error(t, errOf(replaceBy(noise("large", 7*chunkBytes))))
	requireContent(t, n, "media", "k", old)

	done, err := replaceBy(fitting)
	require.NoError(t, err)
	require.True(t, done.Tables[0].DroppedFirst)
	requireContent(t, n, "media", "k", fitting)
}

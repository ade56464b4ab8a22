package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Restore writes the tables and handlers of a backup, or the chosen tables, as new mutations with
// their original timestamps. It returns when all connected members have them. It reads and verifies
// the whole backup before it writes anything. [kv.RestoreMode] says what happens to tables that
// have data. Values that the cluster has erased since the backup are left out.
//
// Each table is restored whole or left as it was, and clients see no state in between. The exceptions are
// kv.RestoreMerge into a table that exists, and the cases of [kv.RestoredTable.DroppedFirst].
//
// These errors mean that nothing was written: ErrBadBackup, ErrNotEmpty, ErrTableExists (an empty
// table has other options) and ErrNoTable (a chosen table is not in the backup). A backup that does not
// fit a connected member is also refused beforehand, with kv.ErrMemoryFull or kv.ErrDiskFull. The text of
// a later error says which tables have changed. Other errors are those of CreateTable, InstallPlugin and Put.
func (e *Engine) Restore(ctx context.Context, r io.ReadSeeker, opts ...kv.RestoreOption) (kv.Restored, error) {
	return e.RestoreWithout(ctx, r, RestoreSection{}, opts...)
}

// RestoreSection describes the strong and content tables of a backup, which the caller restores.
type RestoreSection struct {
	Tables []string
	// Prepare is called after all checks and before the first write, unless Tables is empty.
	Prepare func(context.Context) error
	// Write, if it is set, restores them after the eventual tables. It is for package kvnode. With an
	// error it returns the tables that it has changed. The strong ones are whole, except one that a
	// restoring.IncompleteError names.
	Write func(context.Context, source.Restorer) ([]kv.RestoredTable, error)
}

// RestoreWithout is like Restore, but skips the tables that external names, which the caller
// restores. It refuses any other strong table that was chosen.
func (e *Engine) RestoreWithout(ctx context.Context, r io.ReadSeeker, external RestoreSection, opts ...kv.RestoreOption) (kv.Restored, error) {
	o := &restoration{
		engine: e, shared: e.shared, asked: kv.GatherRestoreOptions(opts...), external: external.Tables, from: r,
		tables: map[string]*restored{}, modules: map[string]error{},
		out: kv.Restored{Tables: []kv.RestoredTable{}, Plugins: []string{}},
	}
	if err := o.checkRequest(); err != nil {
		return o.out, err
	}
	if err := e.AwaitReady(ctx); err != nil {
		return o.out, err
	}
	if err := o.check(ctx); err != nil {
		return o.out, err
	}
	if len(external.Tables) > 0 {
		if err := external.Prepare(ctx); err != nil {
			return o.out, err
		}
	}
	defer o.announceFiles()()
	defer o.discardStaged()
	defer o.applyLateMarks(e.shared.store.marks.Version())
	err := o.write(ctx)
	for _, name := range o.names() {
		if t := o.tables[name]; !kinds.Has(t.Options, kinds.References) && t.state != untouched {
			o.out.Tables = append(o.out.Tables, t.count)
		}
	}
	if err == nil {
		err = o.finish(ctx, external)
	}
	if err != nil {
		return o.out, o.failure(err)
	}
	if v := e.shared.published.Load(); o.isReplicated() {
		o.out.Unreached = v.disconnectedNames(v.known)
	}
	return o.out, nil
}

// finish follows the restore of the engine's own tables.
func (o *restoration) finish(ctx context.Context, external RestoreSection) error {
	if external.Write != nil {
		if err := o.writeExternal(ctx, external); err != nil {
			return err
		}
	}
	if err := o.restoreMarks(ctx); err != nil {
		return err
	}
	if err := o.restoreHistories(ctx); err != nil {
		return err
	}
	if err := o.clearDropTimes(); err != nil {
		return err
	}
	if err := o.recordMemoryChoices(ctx); err != nil {
		return err
	}
	if err := o.acceptOldWrites(ctx); err != nil {
		return err
	}
	return o.engine.noteAncestors(ctx, o.lineage, slices.Concat(o.names(), external.Tables)) // last, because devices then give up their copies
}

func (o *restoration) checkRequest() error {
	if !slices.Contains([]kv.RestoreMode{kv.RestoreEmpty, kv.RestoreMerge, kv.RestoreReplace}, o.asked.Mode) {
		return fmt.Errorf("%w: mode %.40q: use %s or %s, or none", kv.ErrBadOption, o.asked.Mode, kv.RestoreMerge, kv.RestoreReplace)
	}
	return tablerules.CheckStorage(o.asked.Storage)
}

// check reads the whole backup, refuses what cannot succeed, and plans the rest.
func (o *restoration) check(ctx context.Context) error {
	if err := readBackup(ctx, o.from, func(rec archive.Record) error { return o.inspect(ctx, rec) }); err != nil {
		return err
	}
	if err := errors.Join(o.checkComplete(), o.checkExisting()); err != nil {
		return err
	}
	if err := o.plan(ctx); err != nil {
		return err
	}
	for _, name := range o.names() {
		if err := o.engine.Vacate(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// writeExternal has the caller restore its tables, and notes what became of the strong ones.
func (o *restoration) writeExternal(ctx context.Context, external RestoreSection) error {
	counts, err := external.Write(ctx, contentRestorer{o})
	o.out.Tables = append(o.out.Tables, counts...)
	for _, c := range counts {
		if o.tables[c.Name] == nil {
			o.tables[c.Name] = &restored{state: whole}
		}
	}
	if stopped, ok := errors.AsType[*restoring.IncompleteError](err); ok {
		o.tables[stopped.Table] = &restored{state: incomplete}
	}
	if err == nil || !o.hasChangedTables() || errors.Is(err, kv.ErrDuplicate) || errors.Is(err, kv.ErrIndexExists) {
		return err
	}
	return reword.As(err.Error(), kv.ErrOutcomeUnknown) // the cause might promise that nothing was written
}

func (o *restoration) hasChangedTables() bool { return len(o.namesIn(untouched)) < len(o.tables) }

func (o *restoration) namesIn(state restoreState) []string {
	return slices.DeleteFunc(o.names(), func(name string) bool { return o.tables[name].state != state })
}

// failure returns the error of a restore that has stopped, which says what became of the tables. Once one
// has changed, it must not say that nothing was written.
func (o *restoration) failure(cause error) error {
	text := strings.NewReplacer(": nothing was written", "", ", nothing was written", "", "; nothing was written", "",
		": this node has the write, and may still pass it to the others", "").Replace(cause.Error())
	switch {
	case !o.hasChangedTables() && errors.Is(cause, kv.ErrOutcomeUnknown):
		return reword.As("the restore stopped, and each table is either as it was or restored whole: "+text, cause)
	case !o.hasChangedTables():
		return reword.As("the restore stopped, and changed no table: "+text, cause)
	case errors.Is(cause, kv.ErrMemoryFull), errors.Is(cause, errEvicting):
		cause = kv.ErrOutcomeUnknown
	}
	var states []string
	if names := o.namesIn(whole); len(names) > 0 {
		states = append(states, "restored whole: "+joinNames(names))
	}
	if names := o.namesIn(incomplete); len(names) > 0 {
		states = append(states, "incomplete or dropped: "+joinNames(names))
	}
	const format = "the restore stopped partway (%s; no other table is half restored): %s; then repeat it with --merge, or with --replace"
	return reword.As(fmt.Sprintf(format, strings.Join(states, "; "), text), cause)
}

// restoration is the state of one restore.
type restoration struct {
	engine *Engine
	shared *sharedState

	asked    kv.RestoreOptions
	external []string
	from     io.ReadSeeker
	// lineage is that in the backup's head, and may be nil.
	lineage *archive.Lineage
	// madeAt is when the backup began, in Unix milliseconds.
	madeAt int64
	// release is the protocol level of the node that has made it.
	release kv.Release
	// tables holds the tables to restore, by name. modules holds the result of checking each module
	// of the backup, by SHA-256.
	tables  map[string]*restored
	modules map[string]error
	// savedPlugins lists the modules of the backup in its order, without their bytes.
	savedPlugins []archive.Plugin
	// order lists the tables as the backup does, and filled the staged ones that wait to become current.
	order, filled []*restored
	// hasReplaced is set once an existing table is gone, whose space may yet have to come back.
	hasReplaced bool
	// hasMarks is set if one of the tables has erasures.
	hasMarks bool
	// savedMarks has the marks in the backup.
	savedMarks erasure.Index
	// fullestDisk names the member with the least disk space.
	fullestDisk string
	out         kv.Restored

	// current is the table whose entries are being read, or nil if it is skipped. batch holds its
	// entries that are not written yet, and entries the same as the backup has them.
	current *restored
	batch   []replica.Write
	entries []*archive.Entry
	size    int
}

// restored is one table being restored.
type restored struct {
	archive.Table

	// hasHandler is set if the table exists, is not being replaced, and already had an active
	// handler.
	hasHandler bool
	// hasExpiringSiblings is set if some key has siblings, one of which has an expiry time.
	hasExpiringSiblings bool
	valueBytes          int64 // of the values that can leave memory
	count               kv.RestoredTable
	// horizon is its archive.Record.Horizon.
	horizon int64
	// getsHistory is set if its history is restored. That leaves out the edits of expiredKeys.
	getsHistory bool
	// beginsHistory says that the table is new, and that all members record what a lost.Replay needs.
	beginsHistory bool
	expiredKeys   map[string]bool
	// memory and disk estimate what its entries will take.
	memory int64
	disk   diskEstimate

	restorePlan

	state restoreState
	// staged is the table that is being filled, unless that is the current one, and staging its record.
	staged  *table
	staging catalogue.Staging
}

// restoreState is what a restore has made of a table so far.
type restoreState int

const (
	untouched restoreState = iota
	incomplete
	whole
)

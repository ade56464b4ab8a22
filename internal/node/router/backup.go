package router

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// Backup writes one archive with the tables of all kinds. The engine writes the header, the plugins and
// the eventual tables, and each other kind appends a section.
func (r *Router) Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error {
	e, err := r.host.AwaitEngine(ctx)
	if err == nil {
		err = e.PrepareBackup(ctx, opts...)
	}
	if err != nil {
		return err
	}
	return r.withSnapshots(ctx, e, kv.GatherBackupOptions(opts...).Tables, false, func(section engine.BackupSection, _ []Snapshot) error {
		return e.WriteBackup(ctx, w, section, opts...)
	})
}

// WriteIncrement is like Backup, for an increment of a continuous backup. It does not close the writer.
func (r *Router) WriteIncrement(ctx context.Context, e *engine.Engine, to *increment.Writer) error {
	if err := e.PrepareIncrement(ctx); err != nil {
		return err
	}
	return r.withSnapshots(ctx, e, nil, true, func(section engine.BackupSection, snapshots []Snapshot) error {
		if err := e.BeginIncrement(ctx, to, section); err != nil || to.IsForOtherCluster() {
			return err
		}
		for _, s := range snapshots {
			if err := s.WriteIncrement(ctx, to); err != nil {
				return err
			}
		}
		return e.WriteOtherMarks(to)
	})
}

// maxSnapshotDelay is how long after the time of a backup its snapshots may be taken without a second attempt.
const maxSnapshotDelay = 500 * time.Millisecond

// withSnapshots calls use with the named tables of the kinds outside the engine, or with all. They have every write that was
// acknowledged before the time of the section.
func (r *Router) withSnapshots(ctx context.Context, e *engine.Engine, named []string, isIncrement bool, use func(engine.BackupSection, []Snapshot) error) error {
	began := e.Now()
	snapshots, err := r.takeSnapshots(ctx, named, isIncrement)
	if err == nil && e.Now().Sub(began) > maxSnapshotDelay {
		// The strong tables have had to elect a leader. With the earlier time, a restore to just before an accident
		// could get a state from after it.
		closeAll(snapshots)
		began = e.Now()
		snapshots, err = r.takeSnapshots(ctx, named, isIncrement)
	}
	if err != nil {
		return err
	}
	defer closeAll(snapshots)
	var tables []string
	for _, s := range snapshots {
		tables = append(tables, s.Names()...)
	}
	write := func(to *archive.Writer) error { return writeSnapshots(ctx, to, snapshots) }
	section := engine.BackupSection{
		Tables: tables, Write: write, Time: began,
		HasWatchPrevious: slices.ContainsFunc(snapshots, Snapshot.HasWatchPrevious),
		HasIndexesOrBags: slices.ContainsFunc(snapshots, Snapshot.HasIndexesOrBags),
		HasEachIndexes:   slices.ContainsFunc(snapshots, Snapshot.HasEachIndexes),
		HasShards:        slices.ContainsFunc(snapshots, Snapshot.HasShards),
		HasRedisTables:   slices.ContainsFunc(snapshots, Snapshot.HasRedisTables),
	}
	section.StrongVersion = highestVersion(snapshots)
	return use(section, snapshots)
}

func (r *Router) takeSnapshots(ctx context.Context, named []string, isIncrement bool) (snapshots []Snapshot, _ error) {
	for _, k := range r.kinds {
		if len(named) > 0 && !r.routesAnyTo(ctx, k, named) {
			continue // a backup of other tables must work while this kind is unavailable
		}
		s, err := k.Backup(ctx, named, isIncrement)
		if err != nil {
			closeAll(snapshots)
			return nil, err
		}
		if s != nil {
			snapshots = append(snapshots, s)
		}
	}
	return snapshots, nil
}

func closeAll(snapshots []Snapshot) {
	for _, s := range snapshots {
		s.Close()
	}
}

// highestVersion returns the value for archive.Head.StrongVersion. Only strong tables have versions.
func highestVersion(snapshots []Snapshot) (highest uint64) {
	for _, s := range snapshots {
		if versioned, ok := s.(interface{ Version() uint64 }); ok {
			highest = max(highest, versioned.Version())
		}
	}
	return highest
}

func (r *Router) routesAnyTo(ctx context.Context, k Kind, tables []string) bool {
	return slices.ContainsFunc(tables, func(table string) bool {
		kind, b, _, _ := r.route(ctx, table) // an error can be ignored here, because the backup will hit it again
		return b != nil && kind == k
	})
}

func writeSnapshots(ctx context.Context, to *archive.Writer, snapshots []Snapshot) error {
	for _, s := range snapshots {
		if len(s.Names()) == 0 {
			continue
		}
		if err := s.Write(ctx, to); err != nil {
			return err
		}
	}
	return nil
}

// Restore writes the tables of a backup, each to its own kind. Nothing is written until every kind has
// made its checks. Each table is then restored whole or left as it was, but a failure can come between two.
// skipped names tables outside the engine that are left alone.
func (r *Router) Restore(ctx context.Context, backup io.ReadSeeker, skipped []string, opts ...kv.RestoreOption) (kv.Restored, error) {
	e, err := ReadyEngine(ctx, r.host)
	if err != nil {
		return kv.Restored{}, err
	}
	// Most backups have only eventual tables, so try the engine alone first, which saves one pass
	// over the backup. That is safe, because the engine refuses a table of another kind before it
	// writes anything.
	if !slices.ContainsFunc(r.kinds, func(k Kind) bool { return k.InUse(e) }) {
		if out, err := e.Restore(ctx, backup, opts...); !errors.Is(err, kv.ErrUnsupported) {
			return out, err
		}
	}
	return r.restoreAllKinds(kv.WithCallOptions(ctx, kv.CallOptions{}), e, backup, skipped, opts)
}

func (r *Router) restoreAllKinds(ctx context.Context, e *engine.Engine, backup io.ReadSeeker, skipped []string, opts []kv.RestoreOption) (kv.Restored, error) {
	o := kv.GatherRestoreOptions(opts...)
	plan, err := r.planRestore(ctx, backup, o)
	if err != nil {
		return kv.Restored{}, err
	}
	plan.skip(skipped)
	return e.RestoreWithout(ctx, backup, engine.RestoreSection{Tables: plan.tables, Prepare: plan.prepare, Write: plan.write}, opts...)
}

// restorePlan is the part of a restore that falls to kinds outside the engine.
type restorePlan struct {
	backup  io.ReadSeeker
	options kv.RestoreOptions
	kinds   []Kind
	tables  []string
	steps   []RestoreFunc
}

// skip keeps the kinds from writing some tables. The engine still leaves those out.
func (p *restorePlan) skip(tables []string) {
	if len(tables) == 0 {
		return
	}
	p.options.Tables = slices.DeleteFunc(slices.Clone(p.tables), func(name string) bool { return slices.Contains(tables, name) })
	if len(p.options.Tables) == 0 { // which would mean all
		p.kinds = nil
	}
}

// prepare makes the costly checks, once the engine has made its own.
func (p *restorePlan) prepare(ctx context.Context) error {
	for _, k := range p.kinds {
		if err := rewind(p.backup); err != nil {
			return err
		}
		step, err := k.PlanRestore(ctx, p.backup, p.options)
		if err != nil {
			return err
		}
		p.steps = append(p.steps, step)
	}
	for _, k := range p.kinds {
		if err := k.PrepareRestore(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (p *restorePlan) write(ctx context.Context, content source.Restorer) (all []kv.RestoredTable, _ error) {
	for _, step := range p.steps {
		if err := rewind(p.backup); err != nil {
			return all, err
		}
		restored, err := step(ctx, p.backup, content)
		if all = append(all, restored...); err != nil {
			return all, err
		}
	}
	return all, nil
}

// planRestore reads the whole backup, and checks that no wanted name belongs to another kind and that
// the kinds outside the engine accept their tables.
func (r *Router) planRestore(ctx context.Context, backup io.ReadSeeker, o kv.RestoreOptions) (plan restorePlan, err error) {
	plan = restorePlan{backup: backup, options: o}
	if err := rewind(backup); err != nil {
		return plan, err
	}
	contents, err := archive.Check(backup)
	if err != nil {
		return plan, err
	}
	tables := slices.DeleteFunc(contents.Tables, func(t archive.TableContents) bool { return !o.Wants(t.Name) })
	wanted := map[string]Namespace{}
	for _, t := range tables {
		wanted[t.Name], _ = r.kindOf(t.Options) // the engine refuses a table of no kind
	}
	switch taken, err := r.checkNames(ctx, wanted); {
	case taken != "":
		return plan, fmt.Errorf("table %.128s: %w; drop it, or name the other tables", taken, err)
	case err != nil:
		return plan, err
	}
	for _, t := range tables {
		k, isOutsideEngine := wanted[t.Name].(Kind)
		if !isOutsideEngine {
			continue
		}
		if err := k.CheckRestore(ctx, t, o.Mode); err != nil {
			return plan, fmt.Errorf("table %.128s: %w", t.Name, err)
		}
		if plan.tables = append(plan.tables, t.Name); !slices.Contains(plan.kinds, k) {
			plan.kinds = append(plan.kinds, k)
		}
	}
	return plan, nil
}

func rewind(backup io.Seeker) error {
	if _, err := backup.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("read the backup from its beginning: %w", err)
	}
	return nil
}

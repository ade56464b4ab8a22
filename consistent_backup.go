package kvnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/archive"
	"github.com/kvnode/kvnode/strong/tables"
)

// consistentAnnex returns those of the named tables, or of all, that are consistent, at one version.
// That is held until done is called.
func (n *Node) consistentAnnex(ctx context.Context, named []string) (annex engine.BackupSection, done func(), err error) {
	done = func() {}
	mayBeConsistent := func(table string) bool {
		c, _, _ := n.keeper(ctx, table) // the backup itself meets any error
		return c != nil
	}
	if len(named) > 0 && !slices.ContainsFunc(named, mayBeConsistent) {
		return annex, done, nil // so these need no majority
	}
	m, err := n.member(ctx)
	if m == nil {
		return annex, done, err
	}
	b, err := m.Backup(ctx, named)
	switch {
	case errors.Is(err, ErrNoTable): // nobody has founded any
		return annex, done, nil
	case err != nil:
		return annex, done, fmt.Errorf("consistent tables (name the others, or take this node's copy with --read local): %w", err)
	}
	return engine.BackupSection{Tables: b.Names(), Write: func(to *archive.Writer) error { return b.Write(ctx, to) }}, b.Close, nil
}

// restoreBothKinds writes nothing before the engine and the consistent tables have made their checks.
func (n *Node) restoreBothKinds(ctx context.Context, e *engine.Engine, r io.ReadSeeker, opts []RestoreOption) (Restored, error) {
	o := kv.GatherRestoreOptions(opts...)
	annexed, err := n.surveyBackup(ctx, r, o)
	if err != nil {
		return Restored{}, err
	}
	found := func(ctx context.Context) error {
		_, err := n.found(ctx)
		return err
	}
	out, err := e.RestoreWithout(ctx, r, engine.RestoreSection{Tables: annexed, Prepare: found}, opts...)
	if err != nil || len(annexed) == 0 {
		return out, err
	}
	counts, err := n.restoreConsistent(ctx, r, o)
	if out.Tables = append(out.Tables, counts...); err != nil { // its cause might say that nothing was written
		return out, fmt.Errorf("%w: the restore broke off: repeat it with --merge, or with --replace (%s)", kv.ErrOutcomeUnknown, err.Error())
	}
	return out, nil
}

// surveyBackup returns the consistent tables that are to be restored, or what stands against the restore.
func (n *Node) surveyBackup(ctx context.Context, r io.ReadSeeker, o kv.RestoreOptions) (annexed []string, err error) {
	if err := rewind(r); err != nil {
		return nil, err
	}
	contents, err := archive.Check(r)
	if err != nil {
		return nil, err
	}
	consistent := n.consistentNames(ctx)
	for _, t := range contents.Tables {
		switch {
		case !o.Wants(t.Name):
		case t.Options.Consistency == Strong:
			annexed, err = append(annexed, t.Name), n.checkRestorable(ctx, t, o.Mode)
		case slices.Contains(consistent, t.Name):
			err = otherKindError(Strong)
		}
		if err != nil {
			return nil, fmt.Errorf("table %.128s: %w", t.Name, err)
		}
	}
	return annexed, nil
}

func (n *Node) checkRestorable(ctx context.Context, t archive.TableContents, mode RestoreMode) error {
	if isEventual, err := n.isEventual(ctx, t.Name); isEventual || err != nil {
		return cmp.Or(err, otherKindError(Eventual))
	}
	m, err := n.member(ctx)
	if m == nil {
		return cmp.Or(err, tables.CheckArchived(t.Name, t.Options))
	}
	return m.CheckRestore(ctx, t.Name, t.Options, mode)
}

func otherKindError(is Consistency) error {
	return fmt.Errorf("%w: it has consistency=%s; drop it, or name the other tables", ErrTableExists, is)
}

func (n *Node) restoreConsistent(ctx context.Context, r io.ReadSeeker, o kv.RestoreOptions) ([]RestoredTable, error) {
	if err := rewind(r); err != nil {
		return nil, err
	}
	m := n.consistent.Member()
	defer n.tellCensus(ctx, m)
	return m.Restore(ctx, r, o)
}

func rewind(backup io.Seeker) error {
	if _, err := backup.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("read the backup from its beginning: %w", err)
	}
	return nil
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

var errOnlyMembers = reword.As("the members of spaces do not go back, because removed ones would return: "+
	"to do that anyway, use --replace --old-members", kv.ErrNotEmpty)

// Restore implements the method of kvnode.Node.
func (n *Node) Restore(ctx context.Context, r io.ReadSeeker, opts ...kv.RestoreOption) (kv.Restored, error) {
	o := kv.GatherRestoreOptions(opts...)
	isOfCluster := len(o.Tables) == 0 && isOfAllTables(r)
	log := n.cfg.Logger.With("node", n.cfg.Name, "mode", cmp.Or(o.Mode, "default"))
	kept := n.membersToKeep(ctx, r, o)
	isKept := func(table string) bool { return slices.Contains(kept, table) }
	if keepsAll := len(o.Tables) > 0 && len(slices.DeleteFunc(slices.Clone(o.Tables), isKept)) == 0; keepsAll && o.Mode == kv.RestoreReplace {
		return kv.Restored{}, errOnlyMembers
	}
	log.Info("restore started")
	defer n.pauseErasing(ctx, o, kept, log)()
	restored, err := n.Router.Restore(ctx, r, kept, opts...)
	if o.Mode == kv.RestoreMerge || len(kept) > 0 {
		err = cmp.Or(err, n.eraseRevived(context.WithoutCancel(ctx), restored))
	}
	if err != nil {
		log.Warn("restore failed", "error", err)
		return restored, err
	}
	log.Info("restore finished", "tables", len(restored.Tables))
	for _, s := range n.credentials.Users.Spaces().Services() {
		if slices.ContainsFunc(restored.Tables, func(t kv.RestoredTable) bool { return t.Name == s.Table }) {
			_ = s.Confirm(ctx) // the background task tries again
			log.Warn("spaces have the members of the backup again, and their invitations have ended; devices list their entries of newer spaces as lost; "+
				"later blocks, limits and erasures of users must be repeated", "table", s.Table)
		}
	}
	if isOfCluster {
		n.noteRestore(ctx)
	}
	return restored, nil
}

// pauseErasing protects the keys of the deleted spaces that a restore may bring back.
func (n *Node) pauseErasing(ctx context.Context, o kv.RestoreOptions, kept []string, log *slog.Logger) (resumeAll func()) {
	var resumes []func()
	for _, s := range n.credentials.Users.Spaces().Services() {
		if o.Mode == kv.RestoreReplace && o.Wants(s.Table) && !slices.Contains(kept, s.Table) {
			resumes = append(resumes, s.PauseErasing(ctx, log))
		}
	}
	return func() {
		for _, resume := range resumes {
			resume()
		}
	}
}

// eraseRevived follows a restore that has kept the members, even one that has failed halfway. Without members, no space counts as deleted.
func (n *Node) eraseRevived(ctx context.Context, restored kv.Restored) error {
	for _, s := range n.credentials.Users.Spaces().Services() {
		for _, t := range restored.Tables {
			if !s.Covers(t.Name) {
				continue
			}
			if err := s.EraseRevived(ctx, t.Name); err != nil && !errors.Is(err, spaces.ErrMissingTable) {
				return fmt.Errorf("the restore may have brought back the keys of deleted spaces, so repeat it: %w", err)
			}
		}
	}
	return nil
}

// membersToKeep returns the tables with members of spaces that a restore must leave as they are. Even a merge would bring
// back removed members, since theirs are the missing keys.
func (n *Node) membersToKeep(ctx context.Context, backup io.ReadSeeker, o kv.RestoreOptions) (tables []string) {
	if o.Mode == kv.RestoreEmpty || o.Mode == kv.RestoreReplace && o.OldMembers {
		return nil
	}
	for _, s := range n.credentials.Users.Spaces().Services() {
		hasRows := n.Router.IsOutsideEngine(ctx, s.Table) && !s.IsEmpty(ctx)
		mayBeReplaced := hasRows && o.Mode == kv.RestoreReplace && o.Wants(s.Table)
		if hasRows && (!mayBeReplaced || !s.MayBeReplacedBy(ctx, rowsOf(backup, s.Table))) {
			tables = append(tables, s.Table)
		}
	}
	return tables
}

// rowsOf yields the keys and values of a strong table in a backup. It stops at an error, which the restore then reports.
func rowsOf(backup io.ReadSeeker, table string) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		if _, err := backup.Seek(0, io.SeekStart); err != nil {
			return
		}
		isInTable := false
		for r, err := range archive.Read(backup) {
			switch {
			case err != nil, r.ContentTable != nil: // content tables come last
				return
			case r.Consistent != nil:
				isInTable = r.Consistent.Name == table
			case isInTable && r.Row != nil && len(r.Row.Versions) > 0 && !yield(string(r.Row.Key), r.Row.Versions[0].Value):
				return
			}
		}
	}
}

// isOfAllTables reports whether a backup is known to be of a whole cluster.
func isOfAllTables(backup io.ReadSeeker) bool {
	if _, err := backup.Seek(0, io.SeekStart); err != nil {
		return false
	}
	for first, err := range archive.Read(backup) {
		return err == nil && first.Head != nil && !first.Head.IsPartial
	}
	return false
}

// noteRestore lets the read replicas of the cluster that a backup came from follow this one. They then
// remove their copies of the tables that it lacks, which may be the newest data left, so it is only for a
// restore of all tables. The tables are restored even if it fails, so that is only logged.
func (n *Node) noteRestore(ctx context.Context) {
	e, err := n.AwaitEngine(ctx)
	if err == nil {
		err = engine.NoteRestore(ctx, e)
	}
	if err != nil {
		n.cfg.Logger.Warn("the restore may not be recorded: restart the read replicas that do not follow it", "node", n.cfg.Name, "error", err)
	}
}

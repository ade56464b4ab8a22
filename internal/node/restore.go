package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/spaces"
	"github.com/kvnode/kvnode/internal/util/private"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/archive"
)

// Restore implements the method of kvnode.Node.
func (n *Node) Restore(ctx context.Context, r io.ReadSeeker, opts ...kv.RestoreOption) (kv.Restored, error) {
	o := kv.GatherRestoreOptions(opts...)
	isOfCluster := len(o.Tables) == 0 && isOfAllTables(r)
	log := n.cfg.Logger.With("node", n.cfg.Name, "mode", cmp.Or(o.Mode, "default"))
	log.Info("restore started")
	defer n.pauseErasing(ctx, o, log)()
	restored, err := n.Router.Restore(ctx, r, n.tablesNotToMerge(ctx, o), opts...)
	if o.Mode == kv.RestoreMerge {
		err = cmp.Or(err, n.eraseRevived(context.WithoutCancel(ctx), restored))
	}
	if err != nil {
		log.Warn("restore failed", "error", err)
		return restored, err
	}
	log.Info("restore finished", "tables", len(restored.Tables))
	for _, s := range private.Of(n.credentials.Users).Spaces().Services() {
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
func (n *Node) pauseErasing(ctx context.Context, o kv.RestoreOptions, log *slog.Logger) (resumeAll func()) {
	var resumes []func()
	for _, s := range private.Of(n.credentials.Users).Spaces().Services() {
		if o.Mode == kv.RestoreReplace && o.Wants(s.Table) {
			resumes = append(resumes, s.PauseErasing(ctx, log))
		}
	}
	return func() {
		for _, resume := range resumes {
			resume()
		}
	}
}

// eraseRevived follows a merge, even one that has failed halfway. Without members, no space counts as deleted.
func (n *Node) eraseRevived(ctx context.Context, restored kv.Restored) error {
	for _, s := range private.Of(n.credentials.Users).Spaces().Services() {
		for _, t := range restored.Tables {
			if !s.Covers(t.Name) {
				continue
			}
			if err := s.EraseRevived(ctx, t.Name); err != nil && !errors.Is(err, spaces.ErrMissingTable) {
				return fmt.Errorf("the merge may have brought back the keys of deleted spaces, so repeat it: %w", err)
			}
		}
	}
	return nil
}

// tablesNotToMerge returns the tables that have members of spaces. Their missing keys are those of removed members.
func (n *Node) tablesNotToMerge(ctx context.Context, o kv.RestoreOptions) (tables []string) {
	if o.Mode != kv.RestoreMerge {
		return nil
	}
	for _, s := range private.Of(n.credentials.Users).Spaces().Services() {
		if n.Router.IsOutsideEngine(ctx, s.Table) && !s.IsEmpty(ctx) {
			tables = append(tables, s.Table)
		}
	}
	return tables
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

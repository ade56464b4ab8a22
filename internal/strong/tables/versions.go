package tables

// Versions across a restore.
//
// A new cluster's versions start from its wall clock. They may lie below those of the cluster that a
// backup comes from, if that clock is behind or that cluster's versions have jumped in a recovery. So a
// backup records how far they had got, and a restore continues above that.

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// maxArchivedVersion keeps versions below 2^53, which JSON represents exactly, whatever a backup says.
const maxArchivedVersion = 15 << 49

// Version returns the value for archive.Head.StrongVersion.
func (b *Backup) Version() uint64 {
	version := b.view.Version()
	if attached := b.store.shards.Load(); attached != nil {
		version = max(version, attached.cluster.HighestVersion())
	}
	return uint64(version)
}

// continueVersions makes later writes to a table, whether it exists or not, get versions above those of
// the cluster that a backup comes from. It allows for the writes that followed the backup there.
func (s *Store) continueVersions(ctx context.Context, head archive.Head, table string) error {
	if head.StrongVersion == 0 {
		return nil
	}
	switch err := awaitRaise(ctx, "restore", (*shard.View).AllowsShards, s.data); {
	case errors.Is(err, kv.ErrOldMembers):
		return nil // a group with much older members restores as they would
	case err != nil:
		return err
	}
	version := shard.Version(min(head.StrongVersion, maxArchivedVersion)) + sharding.VersionLead
	if _, err := sharding.RaiseMain(ctx, s.data, version); err != nil {
		return err
	}
	t, err := s.findSharded(ctx, table)
	if err == nil {
		err = t.shards.cluster.Raise(ctx, t.Definition, version)
	}
	if errors.Is(err, kv.ErrNoTable) || errors.Is(err, kv.ErrUnsupported) { // it has no shards
		return nil
	}
	return err
}

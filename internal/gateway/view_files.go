package gateway

// A content table has no history, so nothing can undo the loss of a file. In a shared one, a writer of a space may therefore
// add a file under any key, but replace or delete only those under the writer's own author prefix. A team has neither
// author prefixes nor owners, so there a writer may replace or delete only what that writer has uploaded.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/internal/spaces"
	"github.com/kvnode/kvnode/internal/util/private"
	"github.com/kvnode/kvnode/kv"
)

// writerFinder is a store that knows who has written a key.
type writerFinder interface {
	IsWrittenBy(table, key, user string) bool
}

func (v View) isInSpace(table, key string) bool {
	return v.ownSpaces().Covers(table) && spaces.PrefixOf(key) != ""
}

func (v View) fileOfOthersError(table, key string) error {
	if !v.isInSpace(table, key) {
		return fmt.Errorf("%w: the file %.128q is shared, and the user is not known to have uploaded it: upload under a new key, "+
			"and leave this file to its uploader or an administrator", access.ErrForbidden, key)
	}
	return fmt.Errorf("%w: the file %.128q belongs to a space, and the user is not its author: upload under a new key that begins with the "+
		"space's author_prefix, and leave the other files to their authors or an owner", access.ErrForbidden, key)
}

// mayOnlyAddFile reports whether a key that the user may write is that of a file which the user may not destroy.
func (v View) mayOnlyAddFile(table, key string) bool {
	switch {
	case !v.user.IsEndUser() || !v.gateway.IsContentTable(table):
		return false
	case v.isInSpace(table, key):
		return !v.ownSpaces().MayReplaceFile(v.user.Name(), key)
	case private.Of(v.user).OwnsKey(table, key):
		return false
	}
	store, ok := v.gateway.store.Store.(writerFinder)
	return !ok || !store.IsWrittenBy(table, key, v.user.Name())
}

// checkFilesAbsent returns an error if one of the keys has a file that the user may not destroy.
func (v View) checkFilesAbsent(ctx context.Context, table string, keys ...string) error {
	for _, key := range keys {
		if !v.mayOnlyAddFile(table, key) {
			continue
		}
		switch size, err := v.gateway.sizeOfKey(ctx, &plannedWrite{table: table, key: key, isContent: true}); {
		case err != nil:
			return err
		case size.stored > 0:
			return v.fileOfOthersError(table, key)
		}
	}
	return nil
}

// sparingFiles calls put unless that would replace a file which the user may not destroy.
func (v View) sparingFiles(
	ctx context.Context, table string, keys []string, opts []kv.WriteOption, put func([]kv.WriteOption) (kv.Written, error),
) (kv.Written, error) {
	at := slices.IndexFunc(keys, func(key string) bool { return v.mayOnlyAddFile(table, key) })
	if at < 0 {
		return put(opts)
	}
	switch o := kv.GatherOptions(opts...); {
	case o.Exists != nil && *o.Exists:
		return kv.Written{}, v.fileOfOthersError(table, keys[at])
	case len(keys) > 1 || o.Context != "":
		// Such a put cannot also have the condition below.
		if err := v.checkFilesAbsent(ctx, table, keys...); err != nil {
			return kv.Written{}, err
		}
		return put(opts)
	case o.Exists != nil:
		return put(opts)
	}
	// A condition also spares a file that the owner adds while this one is still on its way.
	written, err := put(append(slices.Clip(opts), kv.IfAbsent()))
	if errors.Is(err, kv.ErrConflict) {
		return kv.Written{}, v.fileOfOthersError(table, keys[at])
	}
	return written, err
}

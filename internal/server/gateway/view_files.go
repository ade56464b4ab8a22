package gateway

// A content table has no history, so nothing can undo the loss of a file. In a shared one, a writer of a space may therefore
// add a file under any key, but replace or delete only those under the writer's own author prefix.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

func fileOfOthersError(key string) error {
	return fmt.Errorf("%w: the file %.128q belongs to a space, and the user is not its author: upload under a new key that begins with the "+
		"space's author_prefix, and leave the other files to their authors or an owner", access.ErrForbidden, key)
}

// mayOnlyAddFile reports whether a key that the user may write is that of a file which the user may not destroy.
func (v View) mayOnlyAddFile(table, key string) bool {
	s := v.ownSpaces()
	isFileOfSpace := s.Covers(table) && spaces.PrefixOf(key) != "" && v.gateway.IsContentTable(table)
	return isFileOfSpace && !s.MayReplaceFile(v.user.Name(), key)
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
			return fileOfOthersError(key)
		}
	}
	return nil
}

// sparingFiles calls put unless that would replace a file which the user may not destroy.
func (v View) sparingFiles(
	ctx context.Context, table string, keys []string, o kv.WriteOptions, put func(kv.WriteOptions) (kv.Written, error),
) (kv.Written, error) {
	at := slices.IndexFunc(keys, func(key string) bool { return v.mayOnlyAddFile(table, key) })
	if at < 0 {
		return put(o)
	}
	switch {
	case o.Exists != nil && *o.Exists:
		return kv.Written{}, fileOfOthersError(keys[at])
	case len(keys) > 1 || o.Context != "":
		// Such a put cannot also have the condition below.
		if err := v.checkFilesAbsent(ctx, table, keys...); err != nil {
			return kv.Written{}, err
		}
		return put(o)
	case o.Exists != nil:
		return put(o)
	}
	// A condition also spares a file that the owner adds while this one is still on its way.
	o.Exists = new(false)
	written, err := put(o)
	if errors.Is(err, kv.ErrConflict) {
		return kv.Written{}, fileOfOthersError(keys[at])
	}
	return written, err
}

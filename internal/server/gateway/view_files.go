package gateway

// A content table has no history, so nothing can undo the loss of a file. In a shared one, a writer of a space may therefore
// add a file under any key, but replace or delete only those under the writer's own author prefix. The former holder of a
// record may only add files to it.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/holders"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

func fileOfOthersError(key string) error {
	if spaces.PrefixOf(key) == "" {
		return fmt.Errorf("%w: the file %.128q exists, and a former holder of its record can only add files: upload under a new key", access.ErrForbidden, key)
	}
	return fmt.Errorf("%w: the file %.128q belongs to a space, and the user is not its author: upload under a new key that begins with the "+
		"space's author_prefix, and leave the other files to their authors or an owner", access.ErrForbidden, key)
}

// mayOnlyAddFile reports whether a key that the user may write is that of a file which the user may not destroy.
func (v View) mayOnlyAddFile(table, key string) bool {
	if !v.gateway.IsContentTable(table) {
		return false
	}
	if s := v.ownSpaces(); s.Covers(table) && spaces.PrefixOf(key) != "" {
		return !s.MayReplaceFile(v.user.Name(), key)
	}
	return v.roleInRecord(table, key) == holders.Former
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

// putAgainAsFormerHolder accepts an upload whose key has the same bytes already, and changes nothing. The answer to Anna's
// upload was lost, and she may not read the key to find out, so her device sends it again. exists is false for any other
// user, and if there is no file.
func (v View) putAgainAsFormerHolder(ctx context.Context, table, key string, value io.Reader) (_ kv.Written, exists bool, _ error) {
	if v.roleInRecord(table, key) != holders.Former || !v.gateway.IsContentTable(table) {
		return kv.Written{}, false, nil
	}
	stored, err := v.gateway.store.OpenValue(withoutCallOptions(ctx), table, key)
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Written{}, false, nil
	}
	if err != nil {
		return kv.Written{}, false, err
	}
	defer func() { _ = stored.Close() }() // it was only read
	sent, kept := sha256.New(), sha256.New()
	size, err := io.Copy(sent, value) // the server limits the body
	if err == nil {
		_, err = io.Copy(kept, io.LimitReader(stored, size+1))
	}
	if err == nil && !bytes.Equal(sent.Sum(nil), kept.Sum(nil)) {
		err = fileOfOthersError(key)
	}
	opened, _ := stored.(valueio.Opened)
	return kv.Written{Previous: []kv.Entry{{Key: key}}, Contexts: []string{opened.Entry.Context}, Acked: 1}, true, err
}

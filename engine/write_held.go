package engine

// The writes of a record's holder; see package holders. She may edit the record, but not decide who holds it or whether it
// exists. So her writes are examined like those of a table with a check (write_examine.go), and the result of each is
// compared with what the key shows. Whatever she says of her base, the stored edit then leaves the holders alone.

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// holderOf returns the author of a request if she writes a key as its holder, or nil.
func (r *writeRequest) holderOf(key string) caller.Holder {
	if holder, ok := r.endUser.(caller.Holder); ok && r.isOfClient() && holder.WritesAsHolder(r.table.name, key) {
		return holder
	}
	return nil
}

// isOfHolder reports whether the author of a request writes any of its keys as their holder.
func (r *writeRequest) isOfHolder(ws []replica.Write) bool {
	return r.endUser != nil && slices.ContainsFunc(ws, func(w replica.Write) bool { return r.holderOf(w.Key) != nil })
}

// checkModeForHolder refuses a holder's writes in a table whose merges could bring her old holders back, as the last
// write's win would.
func (r *writeRequest) checkModeForHolder(ws []replica.Write) error {
	if r.table.mergeMode() == kv.MergeThreeWay || !r.isOfHolder(ws) {
		return nil
	}
	return fmt.Errorf("%w: a holder can write a record only in a three-way table, and %s is not one: create it with --documents", caller.ErrForbidden, r.table.name)
}

// keepHeldExpiry gives a holder's write the expiry time that its record has, unless it names another. A plain put would
// otherwise give a permanent record the table's time to live, or make an expiring one permanent.
func (sh *sharedState) keepHeldExpiry(r *writeRequest, shown *kv.Entry, w *replica.Write) {
	if w.Delete || r.holderOf(w.Key) == nil {
		return
	}
	byDefault := sh.expiryAfter(ttlOf(r.table, kv.WriteOptions{}))
	asked := writecheck.Expiry{After: uint64(w.Ends.UnixMilli()), Default: uint64(byDefault.UnixMilli()), IsNew: true}
	if hasNamedNone := asked.Chosen() == 0; hasNamedNone {
		w.Ends = instantAt(shown.Expires)
	}
}

// checkHeld refuses the changes of a key that its holder may not make.
func (r *writeRequest) checkHeld(key string, shown *kv.Entry, changes []writecheck.Write) error {
	holder := r.holderOf(key)
	if holder == nil {
		return nil
	}
	if isDecided(*shown) && !shown.Exists() {
		// An edit of a deleted key would bring it back. Its changes begin with the last value, and look like any edit.
		return holder.CheckHeldEdit(key, nil, nil, false)
	}
	for _, change := range changes {
		err := holder.CheckHeldEdit(key, change.Before, change.After, change.Expires != 0)
		if err != nil && !isDecided(*shown) {
			// One sibling names Carl and the other does not, so no value has the holders of both. A device tries again later.
			return reword.As(fmt.Sprintf("conflict: the record %.128q is unresolved, and this write does not keep the holders of "+
				"each sibling: someone who may change them must resolve it first", key), kv.ErrConflict)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// Records name the dots of their table, so they cannot follow a key into a backup or another table.
// Siblings without them can be merged only if they have one common base. A resolved key of a three-way
// table is therefore copied as its result.

// copyWait is how long a copy waits for a key that is unavailable. By then the search for a missing
// record has ended.
const copyWait = 10 * time.Second

// copyMerged returns the copy of a key of a three-way table, or nil if readers see no value, and the
// context of what it has copied.
func (e *Engine) copyMerged(ctx context.Context, t *table, key string) (*archive.Entry, clock.Context, error) {
	var shown kv.Entry
	r, err := e.readAvailable(ctx, &shown, t, key, copyWait)
	switch {
	case err != nil:
		return nil, nil, err
	case shown.State == kv.Unavailable:
		return nil, nil, fmt.Errorf("%w: key %.64q cannot be merged here: %s: try another node, or disable the handler", kv.ErrNotReady, key, shown.Reason)
	}
	versions := t.visible(replica.Canonical(r.versions))
	shown.Value = e.storedResult(ctx, t, versions, &shown)
	switch {
	case !shown.Exists():
		return nil, contextOf(r.seen), nil
	case isDecided(shown) && len(shown.Value) <= kv.MaxValueBytes:
		result := e.shared.archivedEntry(key, t.resultAsVersion(versions, shown.Value))
		return e.shared.withNotes(result, t, versions), contextOf(r.seen), nil
	}
	// The key has no result, or one that is too large to be written again. It is copied as its siblings.
	out := e.shared.withNotes(e.shared.archivedEntry(key, versions), t, versions)
	if from, ok := t.soleOrigin(key, r.versions); ok && len(versions) > 1 {
		if from.base != nil { // a sibling's edit time may be earlier, and a restore drops a base that is newer
			from.base.Stamp = min(from.base.Stamp, versions[0].Time())
		}
		setOrigin(out, from)
	}
	return out, contextOf(r.seen), nil
}

// resultAsVersion returns one version that stands for siblings, which must be in canonical order.
func (t *table) resultAsVersion(siblings []replica.Version, result []byte) []replica.Version {
	ends := t.expiryRule().ExpiryOf(siblings)
	if t.hasTypedValues() {
		ends = redisExpiry(value.Newest(redisValues(siblings)).Expires)
	}
	return []replica.Version{{Stamp: siblings[len(siblings)-1].Time(), Value: result, Ends: ends}}
}

// soleOrigin returns the origin of siblings that are merged in a single call.
func (t *table) soleOrigin(key string, siblings []replica.Version) (_ origin, ok bool) {
	if len(siblings) != 2 {
		return origin{}, false
	}
	var call mergeCall
	t.partition(key).view(func(r *replica.Replica) {
		if plan, err := r.PlanMerge(key, siblings); err == nil {
			var base merge.Version
			base, ok = plan.SoleBase([]merge.Version{siblings[0].ForMerge(), siblings[1].ForMerge()})
			call.base = handlerVersion(base)
		}
	})
	return call.origin(), ok
}

// resultOrSettle prepares a key of a three-way table for the restored versions of w. If it has siblings, and is to
// stay as it is, it returns their result. That is so if w has that result, or if there is one and keepsValue is
// set. Otherwise it settles the key, since siblings cannot be merged once versions without records join them.
func (e *Engine) resultOrSettle(ctx context.Context, t *table, w *replica.Write, keepsValue bool) []replica.Version {
	held, saved := t.partition(w.Key).versions(w.Key), w.Fork.Siblings
	addsNothing := len(saved) > 1 && containsAll(held, saved)
	if len(held) < 2 || addsNothing {
		return nil
	}
	if now, _, _ := e.copyMerged(ctx, t, w.Key); now != nil { // nil if there is no result to keep
		result := restoredWrite(*now).Fork.Siblings
		if isSaved := len(result) == 1 && containsAll(result, saved); isSaved || keepsValue {
			return result
		}
	}
	e.settleBefore(ctx, t, w)
	return nil
}

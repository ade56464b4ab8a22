package engine

import (
	"context"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

// readAttempts bounds how often a read starts again because it lacked a record.
const readAttempts = 4

// readMerged reads a key of a three-way table that may have siblings. If a record is missing, the key
// may just have changed, or a version may have overtaken its ancestor. With mayWait the members are
// then asked. Otherwise the key is unavailable, and watchers are told when that ends.
func (e *Engine) readMerged(ctx context.Context, out *kv.Entry, t *table, key string, mayWait bool) (r seenKey) {
	isComplete := func() bool {
		r.versions, r.seen = t.partition(key).readDots(key, make([]clock.Dot, 0, usualActors))
		*out = e.entry(ctx, t, key, canonical(e.shared.unexpired(t, r.versions)))
		return !lacksRecords(out)
	}
	for range readAttempts {
		if isComplete() {
			return r
		}
		// If a write has replaced the siblings since they were read, no member needs to be asked: read the new ones.
		if !mayWait || !t.isCurrent(key, r.versions) {
			continue
		}
		if e.fetchRecords(ctx, t, key, isComplete) {
			return r
		}
		break
	}
	e.post(historyAwaited{tableKey{t.name, t.epoch, key}})
	return r
}

// lacksRecords reports whether an entry is unavailable because a record is missing.
func lacksRecords(e *kv.Entry) bool {
	return e.State == kv.Unavailable && strings.HasSuffix(e.Reason, errHistoryMissing.Error())
}

// readAvailable is readMerged, and tries again for up to timeout while the key is unavailable. The
// error is that of ctx.
func (e *Engine) readAvailable(ctx context.Context, out *kv.Entry, t *table, key string, timeout time.Duration) (seenKey, error) {
	for waited := time.Duration(0); ; waited += unavailablePause {
		r := e.readMerged(ctx, out, t, key, true)
		if out.State != kv.Unavailable || waited >= timeout {
			return r, nil
		}
		if !wait.Sleep(ctx, unavailablePause) {
			return r, ctx.Err()
		}
	}
}

// needsEditToken reports whether an ordinary token would not say enough about a read. all are the key's
// versions, and unexpired those that readers may see.
func (t *table) needsEditToken(all, unexpired []replica.Version) bool {
	return t.isThreeWay() && !t.hasTypedValues() && len(all) > 0 && (len(unexpired) != 1 || unexpired[0].Deleted)
}

func (t *table) isCurrent(key string, versions []replica.Version) (is bool) {
	t.partition(key).view(func(r *replica.Replica) { is = r.IsCurrent(key, versions) })
	return is
}

package device

// A client whose answer was lost repeats its write, perhaps at another address. A core does not know what a
// device has queued, and would apply the repetition too. So no request may be acceptable to both:
//
//   - In a table that can be written offline, a device issues only contexts that a core refuses. Those of
//     its copy have a suffix, and the others come from queue.ContextOf.
//   - It queues no write with a context that a core has issued.
//   - It forwards no save with a context that a device has issued (save.go).
//   - A core refuses a repetition that has no context, and a device one whose first attempt it lacks.

import (
	"context"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

var errUnknownAttempt = reword.As("not acknowledged: the device cannot tell whether the first attempt was applied: read the key to find out", kv.ErrNotAcknowledged)

func hasSuffix(context string) bool { return strings.HasSuffix(context, push.CopySuffix) }

// withoutSuffix removes the origin too.
func withoutSuffix(context string) string {
	return strings.TrimSuffix(queue.WithoutOrigin(context), push.CopySuffix)
}

// contextForQueue returns a client's context as the queue compares it. That of a core matches nothing.
func contextForQueue(context string) string {
	switch {
	case context == "", queue.IsContext(context):
		return queue.WithoutOrigin(context)
	case hasSuffix(context):
		return withoutSuffix(context)
	}
	return context + push.CopySuffix
}

// OptionsForCore replaces the device's own contexts in the options of a write of one key with those that a
// core has issued. Call it after AwaitKeys. For the context of a pending write or of an absent key, it fails
// with kv.ErrConflict if the device no longer shows that value.
func (d *Device) OptionsForCore(ctx context.Context, table, key string, o kv.WriteOptions) (kv.WriteOptions, error) {
	contexts := strings.Fields(o.Context)
	ofValue, ofCopy := slices.ContainsFunc(contexts, queue.IsContext), slices.ContainsFunc(contexts, hasSuffix)
	switch isRetry := kv.CallOptionsOf(ctx).Retry > 0; {
	case !ofValue && !ofCopy:
		return o, nil
	case isRetry && ofValue:
		// The device gave the first attempt the core's context of that time, and would now give it another. The context
		// is part of a write's ID, so the core would apply both.
		return o, errUnknownAttempt
	case isRetry && !d.follower.Snapshot().Access(table).AllowsOfflineWrites: // another device may have queued it
		return o, errUnknownAttempt
	}
	for i := range contexts {
		contexts[i] = withoutSuffix(contexts[i])
	}
	o.Context = strings.Join(contexts, " ")
	if !ofValue {
		return o, nil
	}
	e, err := d.readCopy(ctx, table, key)
	if err != nil {
		return o, err
	}
	own := queue.ContextOf(queue.Key{Table: table, Key: key}, e.Value, e.Exists())
	matches := slices.Contains(contexts, own) && !e.Pending && !tablerules.IsUnresolved(e)
	contexts = slices.DeleteFunc(contexts, queue.IsContext)
	switch {
	case matches && e.Exists():
		// The client has read a pending write, which has been delivered since. The copy has its value, with a core's context.
		o.Context = strings.Join(append(contexts, withoutSuffix(e.Context)), " ")
	case matches:
		// The client has found the key absent. The copy has no context for that, so the write becomes a creation.
		o.Context, o.Unchanged, o.Base, o.Exists = "", false, nil, new(false)
	case len(contexts) > 0:
		o.Context = strings.Join(contexts, " ")
	default:
		return o, reword.As("conflict: the key has changed since it was read at the device: read it again", kv.ErrConflict)
	}
	return o, nil
}

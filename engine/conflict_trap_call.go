package engine

import (
	"context"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// addTrappedCall gives an open conflict of a three-way table the call on which its handler has trapped at another node.
// The quarantine forbids running the handler here. So the call is known only if the plan has no other, on whose result it
// could depend.
func (sh *sharedState) addTrappedCall(ctx context.Context, entry *kv.Conflict) {
	t, err := sh.store.table(entry.Table)
	if err != nil || !t.isThreeWay() {
		return
	}
	job, _ := sh.job(t, entry.Key, t.siblings(entry.Key))
	if job.conflict() != entry.ID || len(job.versions) < 2 {
		return
	}
	v, err := job.runPlan(ctx, dryRunHandler{})
	if hasOneCall := err == nil && v.state == kv.Resolved && v.calls.count == 1; !hasOneCall {
		return
	}
	entry.Calls, entry.NumCalls = v.calls.public(false), 1
	entry.Calls[0].Verdict, entry.Calls[0].Value = kv.VerdictTrap, nil
}

// dryRunHandler lets a plan make all its calls without a module.
type dryRunHandler struct{}

func (dryRunHandler) Judge(_ context.Context, _ string, versions []replica.Version, _ *replica.Version) (Verdict, error) {
	return Verdict{Kind: kv.VerdictValue, Value: latest(versions, kv.Resolved, "").value}, nil
}

func (dryRunHandler) Close() error { return nil }

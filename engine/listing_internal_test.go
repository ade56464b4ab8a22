package engine

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

// inConflict gives a node that is alone a handler, and two versions of each key.
func inConflict(t *testing.T, f *testCluster, keys ...string) *table {
	t.Helper()
	f.call("a", func(ctx context.Context, e *Engine) error {
		_, err := e.InstallPlugin(ctx, "m", []byte("m"), Limits{})
		return err
	})
	f.call("a", func(ctx context.Context, e *Engine) error {
		_, err := e.Activate(ctx, "t", "m")
		return err
	})
	on, err := f.core("a").store.table("t")
	require.NoError(t, err)
	for _, key := range keys {
		for _, value := range []string{"x", "y"} {
			f.call("a", func(ctx context.Context, e *Engine) error {
				_, err := e.Put(ctx, "t", []KV{{Key: key, Value: []byte(value)}}, WithContext(e.core.token(on, key, clock.Context{}, nil)))
				return err
			})
		}
	}
	return on
}

func TestConflictsThatAreOnDiskAreListedAfterAStart(t *testing.T) {
	f := alone(t)
	on := inConflict(t, f, "trapped", "quiet")
	job, _ := f.core("a").job(on, "trapped", on.siblings("trapped"))
	_, err := f.core("a").conflicts.quarantine(job, "unreachable", false)
	require.NoError(t, err)
	f.run(4 * time.Second)

	f.kill("a")
	f.start("a")
	f.run(8 * time.Second)
	states := map[string]State{}
	for _, entry := range f.core("a").listed(JournalOptions{Open: true}) {
		require.Equal(t, "a", entry.Merger)
		states[entry.Key] = entry.State
	}
	require.Equal(t, map[string]State{"trapped": Quarantined, "quiet": Pending}, states)
}

func TestVerdictOfAnotherHandlerThatComesLateHidesNothingOfTheOneInForce(t *testing.T) {
	f := alone(t)
	on, c := inConflict(t, f, "trapped", "judged"), f.core("a")
	trapped, _ := c.job(on, "trapped", on.siblings("trapped"))
	_, err := c.conflicts.quarantine(trapped, "unreachable", false)
	require.NoError(t, err)
	f.run(time.Second)
	hasHandler, _ := c.job(on, "judged", on.siblings("judged"))
	hasHandler.cache(view{state: Resolved, verdict: string(VerdictValue), value: []byte("xy")})
	for _, job := range []Job{trapped, hasHandler} {
		late := verdictFrame{ID: job.conflict(), Table: "t", Key: []byte(job.key), State: Kept, Verdict: string(VerdictKeep), SHA256: "earlier"}
		require.NoError(t, c.conflicts.onVerdict(clock.Actor{}, late))
	}
	states := map[string]State{}
	for _, entry := range c.listed(JournalOptions{Open: true}) {
		require.Equal(t, Kept, entry.Outcome().State, "it stays on record")
		states[entry.Key] = entry.State
	}
	require.Equal(t, map[string]State{"trapped": Quarantined, "judged": Resolved}, states)
}

package engine

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

func TestMemberThatIsForgottenElsewhereIsNotTakenForOneOfTheFirstLevel(t *testing.T) {
	f := newTestCluster(t, "a", "b", "c")
	f.run(6 * time.Second)
	f.kill("c")
	f.run(3 * time.Second)
	f.deliver = func(_, _ string, e Transmit) bool { return frameKind(e.Payload[1]) == frameHello }
	f.call("a", func(ctx context.Context, e *Engine) error { return e.Forget(ctx, "c") })
	f.run(5 * time.Second)
	require.Contains(t, f.core("b").shared.store.facts.Members, "c")
	require.Contains(t, f.core("a").shared.store.facts.Releases, "c", "b might hear of this delete first")

	f.deliver = nil
	f.run(10 * time.Second)
	require.NotContains(t, f.core("b").shared.store.facts.Releases, "c")
}

// A node that had forgotten the member deletes that record while the member registers again.
func TestMemberSaysAgainThatItHasADisk(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.core("a").members.shared.deleteRecords([]string{catalogue.KeyDisk + "b"})
	f.run(3 * time.Second)
	require.Len(t, f.core("a").shared.published.Load().membersWithDisks(), 2)
}

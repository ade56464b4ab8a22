package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

// b narrows a record, and its mutations reach a before any report of that does. They may include
// reissues of versions that a still holds.
func TestNoDataAreTakenFromAMemberBeforeItsNarrowedRecordIsKnown(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	a, b, gone := f.core("a"), f.core("b"), peerActor(99)
	accepting := func(last uint64) catalogue.Retirement {
		return catalogue.Retirement{Actor: gone, Entries: []catalogue.RetirementEntry{{ID: a.shared.store.catalogue.id, Known: []uint64{1, last}}}}
	}
	b.retirement.writeRetirement(accepting(2))
	f.run(time.Second)
	require.True(t, a.retirement.knowsRetirementsOf(b.shared.cfg.Actor, b.retirement.digest))

	f.deliver = func(_, _ string, e Transmit) bool { return isHeartbeat(e.Payload) }
	b.retirement.writeRetirement(accepting(1))
	f.run(200 * time.Millisecond)
	require.False(t, a.retirement.knowsRetirementsOf(b.shared.cfg.Actor, b.retirement.digest))

	f.deliver = func(string, string, Transmit) bool { return true }
	f.run(2 * time.Second)
	require.True(t, a.retirement.knowsRetirementsOf(b.shared.cfg.Actor, b.retirement.digest))
	rec, _ := a.shared.store.retirement(gone)
	require.False(t, rec.Of(a.shared.store.catalogue.id).Has(2))
}

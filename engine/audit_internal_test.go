package engine

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

func TestAuditFramesThatCannotBeAreRefused(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.step()
	c, stranger := s.core(), clock.ActorFrom([16]byte{9})
	tab, err := c.shared.store.table("carts")
	require.NoError(t, err)
	id := tab.parts[0].id
	long := make([]byte, kv.MaxKeyBytes+1)

	require.ErrorIs(t, c.audit.onSurvey(stranger, surveyFrame{ID: id, Spans: make([]surveySpan, maxSurveyed+1)}), errFrame)
	for _, bad := range []surveySpan{{Bits: -4}, {Bits: 3}, {Bits: 68}, {First: 1, Bits: 60}} {
		require.ErrorIs(t, c.audit.onSurvey(stranger, surveyFrame{ID: id, Spans: []surveySpan{bad}}), errFrame, "%+v", bad)
	}
	require.ErrorIs(t, c.audit.onInspect(stranger, inspectFrame{ID: id, Keys: make([][]byte, 1)}), errFrame)
	many := inspectFrame{ID: id, Keys: make([][]byte, maxInspected+1), Have: make([]replica.Fingerprint, maxInspected+1)}
	require.ErrorIs(t, c.audit.onInspect(stranger, many), errFrame)
	require.ErrorIs(t, c.audit.onDisputed(stranger, disputedFrame{ID: id, Key: long}), errFrame)

	for _, bad := range []surveyed{
		{Sums: []uint64{1}},
		{Keys: [][]byte{[]byte("k")}},
		{Keys: [][]byte{long}, Sums: []uint64{1}},
		{Keys: make([][]byte, maxInspected+1), Sums: make([]uint64, maxInspected+1)},
	} {
		c.audit.survey(stranger, tab.parts[0])
		q := c.audit.investigations[tab.parts[0]]
		answer := surveyedFrame{ID: id, Investigation: q.id, Step: q.step, Surveys: []surveyed{bad}}
		require.ErrorIs(t, c.audit.onSurveyed(stranger, answer), errFrame)
		answer.Surveys = nil
		require.ErrorIs(t, c.audit.onSurveyed(stranger, answer), errFrame)
	}
	q := c.audit.investigations[tab.parts[0]]
	q.surveyed = nil
	require.ErrorIs(t, c.audit.onInspected(stranger, inspectedFrame{ID: id, Investigation: q.id, Delta: []byte("?")}), replica.ErrMalformed)
}

func TestAuditFramesOfUnknownTablesAndInquiriesAreIgnored(t *testing.T) {
	s := newSolo(t)
	c, stranger := s.core(), clock.ActorFrom([16]byte{9})
	id := catalogue.PartitionID{Table: "unknown", Epoch: 1}
	require.NoError(t, c.audit.onSurvey(stranger, surveyFrame{ID: id}))
	require.NoError(t, c.audit.onSurveyed(stranger, surveyedFrame{ID: id}))
	require.NoError(t, c.audit.onInspect(stranger, inspectFrame{ID: id}))
	require.NoError(t, c.audit.onInspected(stranger, inspectedFrame{}))
	require.NoError(t, c.audit.onDisputed(stranger, disputedFrame{ID: id}))
	require.Empty(t, c.out)
}

func TestNodeThatHasYetToCatchUpTakesNoDifferenceForDamage(t *testing.T) {
	for _, lags := range []bool{false, true} {
		s := newSolo(t)
		s.create("carts")
		s.run(retirementsSettleTime)
		c, gone := s.core(), peerActor(3)
		p := c.shared.store.tables["carts"].parts[0]
		if lags {
			missed := catalogue.Retirement{Actor: gone, Retired: true, Entries: []catalogue.RetirementEntry{{ID: p.id, Known: []uint64{1, 1}}}}
			_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+gone.String(), c.shared.codec.Encode(missed), c.shared.stamp())
			require.NoError(t, err)
			s.step()
		}
		require.Equal(t, lags, s.d.Lags())
		c.audit.diverged(peerActor(2), p)
		require.Equal(t, lags, c.shared.auditFindings.Load() == 0)
	}
}

func TestMembersThatDoNotAnswerDelayAnInvestigationOnlyUntilItsTimeout(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.step()
	c := s.core()
	tab, err := c.shared.store.table("carts")
	require.NoError(t, err)
	c.members.addPeer(hello{Name: "mute", Actor: clock.ActorFrom([16]byte{9}), Level: LatestRelease, Began: s.now.UnixMilli()})
	c.audit.survey(clock.ActorFrom([16]byte{9}), tab.parts[0])
	c.audit.inspect(c.audit.newInvestigation(tab.parts[1]), []string{"k"})
	require.Len(t, c.audit.investigations, 2)
	c.members.sorted[0].heard = s.now.Add(inspectTimeout * 2)
	s.run(inspectTimeout + 2*TickInterval)
	require.Empty(t, c.audit.investigations)
}

// held writes the key k at a single node and returns its partition.
func (s *solo) held() *partition {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "carts", []kv.KV{{Key: "k", Value: []byte("apple")}}, kv.WithAck(kv.AckLocal))
		return err
	})
	t, err := s.core().shared.store.table("carts")
	require.NoError(s.t, err)
	return t.partition("k")
}

func TestOnlyTheSmallestActorThatHoldsAVersionSettlesADispute(t *testing.T) {
	for other, settles := range map[clock.Actor]bool{clock.ActorFrom([16]byte{15: 1}): false, clock.ActorFrom([16]byte{9}): true} {
		s := newSolo(t)
		s.create("carts")
		s.step()
		c, p := s.core(), s.held()
		c.members.addPeer(hello{Name: "other", Actor: other, Level: LatestRelease, Began: s.now.UnixMilli()})
		rival := p.rep.Get("k")[0]
		rival.Value = []byte("poison")
		q := c.audit.newInvestigation(p)
		c.audit.inspect(q, []string{"k"})
		c.audit.takeReport(q, other, "k", keyReport{versions: []replica.Version{rival}})
		c.audit.conclude(q)
		require.Equal(t, settles, len(p.rep.Get("k")) == 2)
	}
}

func TestBrokenKeysOfADroppedTableAreForgotten(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.step()
	s.held().rep.Get("k")[0].Value[0] ^= 1
	s.run(scrubInterval + maxIdleTicks*TickInterval)
	require.Len(t, s.core().audit.corrupt, 1)
	s.call(func(ctx context.Context, e *Engine) error { return e.DropTable(ctx, "carts") })
	s.run(2*scrubInterval + TickInterval)
	require.Empty(t, s.core().audit.corrupt)
}

func TestBrokenKeyThatIsOverwrittenIsForgotten(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.step()
	s.held().rep.Get("k")[0].Value[0] ^= 1
	s.run(scrubInterval + maxIdleTicks*TickInterval)
	require.Len(t, s.core().audit.corrupt, 1)
	s.held()
	s.run(2*scrubInterval + TickInterval)
	require.Empty(t, s.core().audit.corrupt)
}

package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// mutation is a frame with a put of a key of carts by another incarnation, on top of what others wrote.
func (s *solo) mutation(from clock.Actor, sequence uint64, key string, seen clock.Context) Input {
	s.t.Helper()
	carts, err := s.core().shared.store.table("carts")
	require.NoError(s.t, err)
	r := replica.New(from, replica.Options{})
	_, err = r.Write(replica.Write{Key: key, Value: []byte("v"), Context: seen})
	require.NoError(s.t, err)
	delta, _ := r.Drain(1 << 20)
	group := mutationGroup{ID: carts.partition(key).id, Delta: delta.AppendBinary(nil)}
	return s.arrived(from, frameMutations, mutationsFrame{Sequence: sequence, Retirements: s.retirements, Groups: []mutationGroup{group}})
}

// shown counts the versions of a key of carts.
func (s *solo) shown(key string) int {
	s.t.Helper()
	held, err := s.d.Held("carts", key)
	require.NoError(s.t, err)
	return len(held.Versions)
}

// replies returns the last answer to a retirement proposal among effects.
func (s *solo) replies(effects []Effect) (out retireReplyFrame) {
	s.t.Helper()
	for _, e := range effects {
		if f, ok := e.(Transmit); ok && frameKind(f.Payload[1]) == frameRetireReply {
			_, body, err := s.core().shared.codec.open(f.Payload)
			require.NoError(s.t, err)
			out, err = decode[retireReplyFrame](s.core().shared.codec, body)
			require.NoError(s.t, err)
		}
	}
	return out
}

func TestNoDataAreTakenFromAMemberBeforeItsRetirementsAreKnown(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	gone, peer := peerActor(3), peerActor(2)
	s.dead(gone, "k")
	s.step(s.hello("b", peer))
	records := []catalogue.Retirement{{Actor: gone}}
	s.retirements = digestOfRecords(records)
	require.Contains(t, sentKinds(s.step(s.mutation(peer, 1, "k", clock.Context{gone: 1}))), frameAskRetirements)
	require.Equal(t, 1, s.shown("k"), "b replaces what, to its knowledge, was never written")
	s.step(s.arrived(peer, frameRetirements, retirementsFrame{Retirements: []catalogue.ReportedRetirement{{Seal: records[0], Dots: []clock.Dot{{Actor: peer, Counter: 1}}}}}))
	require.Equal(t, 1, s.shown("k"), "it was made again")
	s.step(s.mutation(peer, 2, "k", clock.Context{gone: 1}))
	require.Equal(t, 2, s.shown("k"))
}

// Both sides of a network split may have finalized the same actors differently.
func TestNoDataAreTakenFromAMemberThatIsNewBeforeItHasReportedItsRetirements(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	gone, peer, c := peerActor(3), peerActor(2), s.core()
	s.dead(gone, "k")
	ours := catalogue.Retirement{Actor: gone, Entries: c.retirement.entriesOf(gone)}
	_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+gone.String(), c.shared.codec.Encode(ours), c.shared.stamp())
	require.NoError(t, err)
	s.step(s.hello("b", peer))
	theirs := []catalogue.Retirement{{Actor: gone}}
	s.retirements = c.retirement.digest // even an equal digest is not enough
	require.Contains(t, sentKinds(s.step(s.mutation(peer, 1, "k", clock.Context{gone: 1}))), frameAskRetirements)
	require.Equal(t, 1, s.shown("k"), "b replaces what did not count there")
	s.step(s.arrived(peer, frameRetirements, retirementsFrame{Retirements: []catalogue.ReportedRetirement{{Seal: theirs[0], Dots: []clock.Dot{{Actor: peer, Counter: 1}}}}}))
	s.retirements = digestOfRecords(theirs)
	s.step(s.mutation(peer, 2, "k", clock.Context{gone: 1}))
	require.Equal(t, 2, s.shown("k"), "it was made again")
}

func TestMemberThatAsksIsSentTheRetirements(t *testing.T) {
	s := newSolo(t)
	c := s.core()
	_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+peerActor(3).String(), c.shared.codec.Encode(catalogue.Retirement{Actor: peerActor(3)}), c.shared.stamp())
	require.NoError(t, err)
	peer := peerActor(2)
	s.step(s.hello("b", peer))
	require.Contains(t, sentKinds(s.step(s.arrived(peer, frameAskRetirements, askRetirementsFrame{}))), frameRetirements)
	require.NotZero(t, c.retirement.digest)
}

// dead makes the node hear from an incarnation that then stops gracefully and belongs to no member.
func (s *solo) dead(actor clock.Actor, keys ...string) {
	s.t.Helper()
	s.step(s.hello("dead", actor))
	for i, key := range keys {
		s.step(s.mutation(actor, uint64(i+1), key, clock.Context{}))
		require.Equal(s.t, 1, s.shown(key))
	}
	s.step(s.arrived(actor, frameBye, byeFrame{}))
}

func TestIncarnationOfWhichOneMemberHasMoreIsNotFinalized(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	gone, peer := peerActor(3), peerActor(2)
	s.dead(gone, "k")
	s.step(s.hello("b", peer))
	c := s.core()
	same := c.retirement.entriesDigest(c.retirement.entriesOf(gone))
	for digest, agreed := range map[uint64]bool{same: true, same + 1: false} {
		ask := retireFrame{Round: 1, Actors: []retireProposal{{Actor: gone, Digest: digest}}}
		require.Equal(t, []bool{agreed}, s.replies(s.step(s.arrived(peer, frameRetire, ask))).Agreed)
	}
}

func TestNobodyAgreesThatALiveIncarnationIsDead(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	peer := peerActor(2)
	s.step(s.hello("b", peer))
	c := s.core()
	for _, live := range []clock.Actor{peer, c.shared.cfg.Actor} {
		ask := retireFrame{Round: 1, Actors: []retireProposal{{Actor: live, Digest: c.retirement.entriesDigest(c.retirement.entriesOf(live))}}}
		require.Equal(t, []bool{false}, s.replies(s.step(s.arrived(peer, frameRetire, ask))).Agreed)
	}
	require.False(t, c.retirement.isFenced(peer))
}

func TestWhoAgreesThatAnIncarnationIsDeadHearsItNoMore(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	gone, peer := peerActor(3), peerActor(2)
	s.dead(gone, "k")
	s.step(s.hello("b", peer))
	c := s.core()
	ask := retireFrame{Round: 1, Actors: []retireProposal{{Actor: gone, Digest: c.retirement.entriesDigest(c.retirement.entriesOf(gone))}}}
	s.step(s.arrived(peer, frameRetire, ask))
	s.step(s.hello("dead", gone))
	s.step(s.mutation(gone, 2, "late", clock.Context{}))
	require.Zero(t, s.shown("late"))
	require.Equal(t, []clock.Actor{peer}, s.connected())
}

func TestFrameThatNamesARetiredIncarnationIsTakenWithoutIt(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	gone, peer := peerActor(3), peerActor(2)
	c := s.core()
	_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+gone.String(), c.shared.codec.Encode(catalogue.Retirement{Actor: gone, Retired: true}), c.shared.stamp())
	require.NoError(t, err)
	s.step(s.hello("b", peer))
	s.step(s.hello("b", peer))
	s.step(s.mutation(peer, 1, "k", clock.Context{gone: 7}))
	held, err := s.d.Held("carts", "k")
	require.NoError(t, err)
	require.Len(t, held.Versions, 1)
	require.NotContains(t, held.Known, gone)
}

// The sender was down when the actor was finalized, and has yet to reissue the mutation.
func TestLostMutationOfARetiredIncarnationRemovesNothing(t *testing.T) {
	gone, peer := peerActor(3), peerActor(2)
	for name, bring := range map[string]func(*solo, *partition, replica.Delta) Input{
		"with mutations": func(s *solo, p *partition, d replica.Delta) Input {
			return s.arrived(peer, frameMutations, mutationsFrame{Sequence: 2, Groups: []mutationGroup{{ID: p.id, Delta: d.AppendBinary(nil)}}})
		},
		"by repair": func(s *solo, p *partition, d replica.Delta) Input {
			s.core().repair.startTransfer(peer, p, false)
			answer := replica.Answer{Delta: d, Stage: replica.StageDone}
			return s.arrived(peer, frameChunk, chunkFrame{ID: p.id, Xfer: s.core().repair.next, Step: 1, Answer: answer.AppendBinary(nil)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSolo(t)
			s.create("carts")
			c := s.core()
			_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+gone.String(), c.shared.codec.Encode(catalogue.Retirement{Actor: gone, Retired: true}), c.shared.stamp())
			require.NoError(t, err)
			s.step(s.hello("b", peer))
			s.step(s.mutation(peer, 1, "k", nil))
			carts, err := c.shared.store.table("carts")
			require.NoError(t, err)

			author := replica.New(gone, replica.Options{})
			_, err = author.Write(replica.Write{Key: "k", Value: []byte("lost"), Context: clock.Context{peer: 1}})
			require.NoError(t, err)
			lost, _ := author.Drain(1 << 20)
			s.step(bring(s, carts.partition("k"), lost))
			require.Equal(t, 1, s.shown("k"))
		})
	}
}

func TestIncarnationThatTheOthersHaveFinalizedContinuesAsAnother(t *testing.T) {
	s := newSolo(t)
	peer := peerActor(2)
	s.step(s.hello("b", peer))
	require.False(t, restarts(s.step(s.arrived(peer, frameBye, byeFrame{Closed: peerActor(4)}))), "that is another")
	require.True(t, restarts(s.step(s.arrived(peer, frameBye, byeFrame{Closed: s.core().shared.cfg.Actor}))))
}

// The reported records must match the digest in every frame. Otherwise the receiver would ask
// forever and accept no data.
func TestReportedRetirementsMatchTheDigest(t *testing.T) {
	s := newSolo(t)
	c, gone, peer := s.core(), peerActor(3), peerActor(2)
	s.step(s.hello("b", peer))
	told := catalogue.ReportedRetirement{Seal: catalogue.Retirement{Actor: gone}, Dots: []clock.Dot{{Actor: peer, Counter: 1}}}
	s.step(s.arrived(peer, frameRetirements, retirementsFrame{Retirements: []catalogue.ReportedRetirement{told}}))
	require.Len(t, c.shared.store.retirements(), 1)
	_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+gone.String(), c.shared.codec.Encode(catalogue.Retirement{Actor: gone, Retired: true}), c.shared.stamp())
	require.NoError(t, err)
	reports := c.shared.store.reports()
	require.Len(t, reports, 1)
	require.True(t, reports[0].Seal.Retired)
	s.step()
	require.Empty(t, c.shared.store.facts.Told)
	require.Equal(t, digestOfRecords([]catalogue.Retirement{reports[0].Seal}), c.retirement.digest)
}

// A member reported a retirement, and was itself forgotten and finalized before the record had been
// replicated. The record would be lost, and the retired actor would stay in the others' clocks.
func TestReportedRetirementSurvivesTheLossOfItsMutation(t *testing.T) {
	s := newSolo(t, func(cfg *Config) { cfg.CloseAfter = time.Second })
	c, gone, peer := s.core(), peerActor(3), peerActor(2)
	s.step(s.hello("b", peer))
	told := catalogue.ReportedRetirement{Seal: catalogue.Retirement{Actor: gone, Retired: true, Time: uint64(s.now.UnixMilli())}, Dots: []clock.Dot{{Actor: peer, Counter: 1}}}
	s.step(s.arrived(peer, frameRetirements, retirementsFrame{Retirements: []catalogue.ReportedRetirement{told}}))
	r := replica.New(peer, replica.Options{})
	for i, key := range []string{catalogue.KeyRetirement + gone.String(), "unknown"} {
		_, err := r.Write(replica.Write{Key: key, Value: []byte("v")})
		require.NoError(t, err)
		delta, _ := r.Drain(1 << 20)
		group := mutationGroup{ID: c.shared.store.catalogue.id, Delta: delta.AppendBinary(nil)}
		if i > 0 { // the first one is lost
			s.step(s.arrived(peer, frameMutations, mutationsFrame{Sequence: 1, Retirements: c.retirement.digest, Groups: []mutationGroup{group}}))
		}
	}
	_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+peer.String(), c.shared.codec.Encode(catalogue.Retirement{
		Actor: peer, Entries: []catalogue.RetirementEntry{{ID: c.shared.store.catalogue.id, Known: []uint64{2, 2}}},
	}), c.shared.stamp())
	require.NoError(t, err)
	s.step()
	lost := clock.Dot{Actor: peer, Counter: 1}
	require.True(t, c.shared.store.catalogue.rep.IsLost(lost) && c.shared.store.catalogue.rep.Knows(c.shared.cfg.Actor, lost), "nobody has it, and the clock says it is known")
	c.retirement.applyRetirements()
	rec, known := c.shared.store.retirement(gone)
	require.True(t, known && rec.Retired)
	s.run(3 * time.Second)
	require.True(t, c.shared.store.facts.Seals[gone].Retired, "it is in the catalogue")
	require.Empty(t, c.shared.store.facts.Told)
}

// After a power failure nobody has what an actor wrote to the table in memory, and everybody waits
// for it.
func TestTableInMemoryDoesNotKeepTheDead(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "disc", kv.TableOptions{Storage: kv.OnDisk})
	f.create("a", "memory", kv.TableOptions{})
	f.run(time.Second)
	f.put("a", "disc", "k", "v1")
	f.put("a", "memory", "k", "m1")
	f.run(time.Second)
	gone := f.core("a").shared.cfg.Actor
	f.restart("a")
	f.run(90 * time.Second)
	rec, isRecorded := f.core("b").shared.store.retirement(gone)
	require.True(t, isRecorded && !rec.Retired, "what it wrote stands")

	f.kill("a", "b")
	f.start("a")
	f.start("b")
	f.run(10 * time.Second)
	f.put("b", "disc", "k", "v2")
	f.run(5 * time.Minute)
	for _, name := range []string{"a", "b"} {
		rec, _ = f.core(name).shared.store.retirement(gone)
		require.True(t, rec.Retired, "at %s nothing is left of it", name)
		require.Equal(t, "v2", f.values(name, "disc", "k"))
	}
}

// Two sides that had forgotten each other have finalized an actor differently, and only b reaches both.
func TestNodeTellsItsPeersWhenAReportNarrowsARecord(t *testing.T) {
	f := newTestCluster(t, "a", "b", "c")
	f.run(6 * time.Second)
	gone := peerActor(99)
	accepting := func(last uint64) catalogue.Retirement {
		return catalogue.Retirement{Actor: gone, Entries: []catalogue.RetirementEntry{{ID: f.core("a").shared.store.catalogue.id, Known: []uint64{1, last}}}}
	}
	f.deliver = func(from, to string, e Transmit) bool { return from != "c" && to != "c" || isHeartbeat(e.Payload) }
	f.core("a").retirement.writeRetirement(accepting(2))
	f.core("c").retirement.writeRetirement(accepting(1))
	f.run(500 * time.Millisecond)

	f.deliver = func(from, _ string, e Transmit) bool {
		return from == "b" && frameKind(e.Payload[1]) == frameRetirements
	}
	c := f.core("c")
	report := c.shared.codec.frame(frameRetirements, retirementsFrame{Retirements: c.shared.store.reports()})
	f.nodes["b"].in = append(f.nodes["b"].in, Arrived{From: c.shared.cfg.Actor.String(), Payload: report})
	f.run(200 * time.Millisecond)
	rec, _ := f.core("a").shared.store.retirement(gone)
	require.False(t, rec.Of(c.shared.store.catalogue.id).Has(2))
	require.True(t, rec.Of(c.shared.store.catalogue.id).Has(1))
}

// A faulty peer sends an empty reply to a node that has never proposed anything. It looks like the answer to round 0,
// and storing it would crash the node.
func TestRetirementReplyBeforeAnyRoundIsIgnored(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	require.Zero(t, f.core("b").retirement.round)
	f.transmit(f.nodes["a"], Transmit{Payload: f.core("a").shared.codec.frame(frameRetireReply, retireReplyFrame{})})
	require.NotPanics(t, func() { f.run(TickInterval) })
}

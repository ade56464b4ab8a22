package engine

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Each test here checks a rule that no other test would miss. A single node meets fake peers whose
// frames the test builds.

// peerActor is the incarnation of a made-up peer.
func peerActor(b byte) clock.Actor { return clock.ActorFrom([16]byte{b}) }

// hello is the heartbeat of a ready peer.
func (s *solo) hello(name string, actor clock.Actor, change ...func(*hello)) Input {
	h := hello{Cluster: "kvnode", Name: name, Actor: actor, Partitions: Partitions, Ready: true, Rewriter: 1, Level: LatestRelease, Began: s.now.UnixMilli()}
	for _, f := range change {
		f(&h)
	}
	return s.arrived(actor, frameHello, h.frame())
}

func (s *solo) arrived(from clock.Actor, kind frameKind, frame any) Input {
	return Arrived{From: from.String(), Payload: s.core().shared.codec.frame(kind, frame)}
}

// hearing lets time pass while the same frames come in again and again.
func (s *solo) hearing(d time.Duration, in ...Input) (effects []Effect) {
	for end := s.now.Add(d); s.now.Before(end); {
		effects = append(effects, s.step(in...)...)
	}
	return effects
}

// connected lists the incarnations that count as connected.
func (s *solo) connected() (out []clock.Actor) {
	for _, p := range s.core().members.sorted {
		out = append(out, p.actor)
	}
	return out
}

func restarts(effects []Effect) bool {
	return slices.ContainsFunc(effects, func(e Effect) bool { _, is := e.(Restart); return is })
}

// sentKinds are the kinds of the frames among effects.
func sentKinds(effects []Effect) (kinds []frameKind) {
	for _, e := range effects {
		if f, ok := e.(Transmit); ok {
			kinds = append(kinds, frameKind(f.Payload[1]))
		}
	}
	return kinds
}

func TestReplacedIncarnationIsNotHeardAgain(t *testing.T) {
	s := newSolo(t)
	old, young := peerActor(2), peerActor(3)
	s.step(s.hello("b", old))
	s.step(s.hello("b", young))
	require.Equal(t, []clock.Actor{young}, s.connected())
	s.step(s.hello("b", old))
	require.Equal(t, []clock.Actor{young}, s.connected(), "a late heartbeat of the one before")
	asked := s.step(s.arrived(old, frameBeat, beatFrame{Digest: 1}))
	require.NotContains(t, asked, Transmit{To: old.String(), Lane: LaneFast, Payload: s.core().shared.codec.frame(frameBeat, beatFrame{Ask: true})})
}

func TestFormerIncarnationOfThisNodeIsNotItsRival(t *testing.T) {
	s := newSolo(t)
	former := s.core().shared.cfg.Actor
	_, carried, err := s.d.Close(s.now)
	require.NoError(t, err)
	next := newSolo(t, func(cfg *Config) { cfg.Actor, cfg.Legacy, cfg.ExpectPeers = peerActor(9), carried, true })
	late := next.hello("a", former, func(h *hello) { h.Uptime = uint64(time.Hour.Milliseconds()) })
	require.False(t, slices.ContainsFunc(next.hearing(time.Second, late), func(e Effect) bool { _, is := e.(Stop); return is }))
	require.Empty(t, next.connected())
}

func TestConflictGetsAnotherMergerWhenItsMergerLeaves(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "any")
	peer := s.hello("b", peerActor(2))
	s.step(peer)
	carts, err := s.core().shared.store.table("carts")
	require.NoError(t, err)
	key := keyOf(s.core(), carts, "b")
	s.fork(key)
	require.Empty(t, handlerJobs(s.hearing(5*time.Second, peer)), "that is the other one's")
	s.step(s.arrived(peerActor(2), frameBye, byeFrame{}))
	require.Len(t, handlerJobs(s.run(3*time.Second)), 1)
}

// keyOf finds a key of which the member is the merger.
func keyOf(c *Core, of *table, member string) string {
	i := 0
	for c.conflicts.merger(of, strconv.Itoa(i)) != member {
		i++
	}
	return strconv.Itoa(i)
}

func TestMergerIsAReadyMemberThatStaysAndCanRunTheHandler(t *testing.T) {
	for unfit, change := range map[string]func(*hello){
		"not ready":          func(h *hello) { h.Ready = false },
		"leaving":            func(h *hello) { h.Leaving = true },
		"of another version": func(h *hello) { h.Rewriter = 2 },
	} {
		s := newSolo(t)
		s.create("carts")
		s.step(s.hello("fit", peerActor(2)))
		s.step(s.hello("unfit", peerActor(3), change))
		carts, err := s.core().shared.store.table("carts")
		require.NoError(t, err)
		mergers := map[string]int{}
		for i := range 100 {
			mergers[s.core().conflicts.merger(carts, strconv.Itoa(i))]++
		}
		require.Zero(t, mergers["unfit"], unfit)
		require.Positive(t, mergers["a"], unfit)
		require.Positive(t, mergers["fit"], unfit)
	}
}

func TestNodeThatStoodStillSuspectsNobodyForIt(t *testing.T) {
	s := newSolo(t)
	s.step(s.hello("b", peerActor(2)))
	s.now = s.now.Add(time.Minute)
	s.step()
	require.Len(t, s.connected(), 1, "it was this node that did not listen")
	s.run(s.core().shared.cfg.SuspectAfter + 2*TickInterval)
	require.Empty(t, s.connected())
}

func TestMutationOfThisIncarnationThatItNeverMadeRestartsTheNode(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	peer := peerActor(2)
	s.step(s.hello("b", peer))
	foreign := replica.New(s.core().shared.cfg.Actor, replica.Options{})
	for range 3 {
		_, err := foreign.Write(replica.Write{Key: "k", Context: clock.Context{}})
		require.NoError(t, err)
	}
	delta, _ := foreign.Drain(1 << 20)
	carts, err := s.core().shared.store.table("carts")
	require.NoError(t, err)
	group := mutationGroup{ID: carts.parts[0].id, Delta: delta.AppendBinary(nil)}
	require.True(t, restarts(s.step(s.arrived(peer, frameMutations, mutationsFrame{Sequence: 1, Groups: []mutationGroup{group}}))))
}

func TestEqualClocksWithDifferentDataAreAnAlarmAndAFullTransfer(t *testing.T) {
	var raised []Event
	s := newSolo(t, func(cfg *Config) { cfg.Events = func(e Event) { raised = append(raised, e) } })
	s.create("carts")
	peer := peerActor(2)
	s.step(s.hello("b", peer))
	carts, err := s.core().shared.store.table("carts")
	require.NoError(t, err)
	hash, _ := carts.parts[0].digest()
	differs := s.arrived(peer, frameClocks, clocksFrame{Table: "carts", Epoch: carts.epoch, Equal: []partitionEqual{{Hash: hash, SumDiffers: true}}})
	isAlarm := func(e Event) bool { return e.Kind == EventDiverged && e.Table == "carts" }
	require.Contains(t, sentKinds(s.step(differs)), frameAskRetirements)
	require.False(t, slices.ContainsFunc(raised, isAlarm), "the peer may have closed an incarnation without what is here")
	s.step(s.arrived(peer, frameRetirements, retirementsFrame{}))
	effects := s.step(differs)
	require.True(t, slices.ContainsFunc(raised, isAlarm))
	var pulls []pullFrame
	for _, e := range effects {
		if f, ok := e.(Transmit); ok && frameKind(f.Payload[1]) == framePull {
			pull, err := decode[pullFrame](s.core().shared.codec, f.Payload[2:])
			require.NoError(t, err)
			pulls = append(pulls, pull)
		}
	}
	require.Len(t, pulls, 1)
	require.True(t, pulls[0].Full)
	require.Equal(t, carts.parts[0].id, pulls[0].ID)
}

func TestMembersThatKnowOfNoRetirementAskEachOtherOnce(t *testing.T) {
	s := newSolo(t)
	peer := peerActor(2)
	ask := s.arrived(peer, frameAskRetirements, askRetirementsFrame{})
	require.Contains(t, sentKinds(s.step(s.hello("b", peer), ask)), frameAskRetirements)
	s.step(s.arrived(peer, frameRetirements, retirementsFrame{}))
	s.hearing(2*retirementsRetry, s.hello("b", peer))
	kinds := sentKinds(s.step(ask))
	require.Contains(t, kinds, frameRetirements)
	require.NotContains(t, kinds, frameAskRetirements)
}

func TestProbeOfAPeerWithEqualClocksIsToldThatItsDataDiffers(t *testing.T) {
	s := newSolo(t)
	peer := peerActor(2)
	s.step(s.hello("b", peer))
	hash, sum := s.core().shared.store.catalogue.digest()
	effects := s.step(s.arrived(peer, frameProbe, probeFrame{Hashes: []uint64{hash}, Sums: []uint64{sum + 1}}))
	answer := s.core().shared.codec.frame(frameClocks, clocksFrame{Equal: []partitionEqual{{Hash: hash, SumDiffers: true}}})
	require.Contains(t, effects, Transmit{To: peer.String(), Lane: LaneFast, Payload: answer})
}

func TestChangeOfTheCatalogueIsSaidWithAWholeHello(t *testing.T) {
	s := newSolo(t)
	peer := s.hello("b", peerActor(2))
	s.hearing(2*time.Second, peer)
	require.NotContains(t, sentKinds(s.hearing(time.Second, peer)), frameHello, "no news")
	s.create("carts")
	require.Contains(t, sentKinds(s.hearing(time.Second, peer)), frameHello)
}

func TestAnswerOfAnotherTransferIsNotTaken(t *testing.T) {
	s := newSolo(t)
	peer, other := peerActor(2), peerActor(3)
	s.step(s.hello("b", peer), s.hello("c", other))
	catalogue := s.core().shared.store.catalogue
	s.core().repair.startTransfer(peer, catalogue, true)
	x := s.core().repair.incoming[catalogue.id]
	require.NotNil(t, x)
	for _, late := range []struct {
		from clock.Actor
		f    chunkFrame
	}{
		{other, chunkFrame{Xfer: x.id, Step: x.step, Same: true}},
		{peer, chunkFrame{Xfer: x.id + 1, Step: x.step, Same: true}},
		{peer, chunkFrame{Xfer: x.id, Step: x.step + 1, Same: true}},
	} {
		s.step(s.arrived(late.from, frameChunk, late.f))
		require.Contains(t, s.core().repair.incoming, catalogue.id, "%+v", late)
	}
	s.step(s.arrived(peer, frameChunk, chunkFrame{Xfer: x.id, Step: x.step, Same: true}))
	require.NotContains(t, s.core().repair.incoming, catalogue.id)
}

func TestTablesAreComparedAtOnceWhenTheCatalogueIsComplete(t *testing.T) {
	s := newSolo(t)
	peer := peerActor(2)
	s.step(s.hello("b", peer))
	catalogue := s.core().shared.store.catalogue
	s.core().repair.startTransfer(peer, catalogue, false)
	x := s.core().repair.incoming[catalogue.id]
	p := s.core().members.peers[peer]
	p.nextSync = s.now.Add(time.Hour)
	s.d.Step(s.now, s.arrived(peer, frameChunk, chunkFrame{Xfer: x.id, Step: x.step, Same: true}))
	require.False(t, s.now.Before(p.nextSync))
}

func TestStepThatIsAskedForBeforeTheAnswerToTheLastIsNotServed(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	peer := peerActor(2)
	s.step(s.hello("b", peer))
	ask := func(step uint64) Input {
		return s.arrived(peer, framePull, pullFrame{Xfer: 1, Step: step, Full: true, Clock: clock.Clock{}.AppendBinary(nil), Question: replica.Question{}.AppendBinary(nil)})
	}
	sent := sentKinds(s.step(ask(1), ask(2), ask(3)))
	sent = append(sent, sentKinds(s.run(time.Second))...)
	require.Len(t, slices.DeleteFunc(sent, func(k frameKind) bool { return k != frameChunk }), 1)
}

func TestWhoHasNotSaidWhoItIsGetsNoAnswer(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	probe := probeFrame{Table: "carts", Epoch: 1, Hashes: make([]uint64, Partitions), Sums: make([]uint64, Partitions)}
	require.NotContains(t, sentKinds(s.step(s.arrived(peerActor(2), frameProbe, probe))), frameClocks)
	s.step(s.hello("b", peerActor(2)))
	require.Contains(t, sentKinds(s.step(s.arrived(peerActor(2), frameProbe, probe))), frameClocks, "a member may ask")
}

func TestMemberWhoseLargeFrameArrivesInPartsIsConnected(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	slow, gone := peerActor(2), peerActor(3)
	s.step(s.hello("b", slow), s.hello("c", gone))
	s.core().repair.startTransfer(slow, s.core().shared.everyPartition()[1], true)
	s.hearing(2*transferTimeout, Heard{From: slow.String(), Lane: LaneBulk})
	require.Equal(t, []clock.Actor{slow}, s.connected())
	require.Len(t, s.core().repair.incoming, 1, "what was asked of it may wait behind the parts")
	s.run(s.core().shared.cfg.SuspectAfter + largePartTime + 2*TickInterval)
	require.Empty(t, s.connected(), "no part comes any more")
}

func TestWhatIsArrivingFromItsAuthorIsNotAskedOfOthers(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	author, other := peerActor(2), peerActor(3)
	s.step(s.hello("b", author), s.hello("c", other))
	var known clock.Clock
	known.Add(clock.Dot{Actor: author, Counter: 1})
	told := s.arrived(other, frameClocks, clocksFrame{Table: "carts", Epoch: 1, Clocks: []partitionClock{{Index: 3, Clock: known.AppendBinary(nil)}}})
	part := Heard{From: author.String(), Lane: LaneFast}
	require.NotContains(t, sentKinds(s.step(part, told)), framePull)
	s.step(s.arrived(author, frameMutations, mutationsFrame{Sequence: 1}))
	require.Contains(t, sentKinds(s.step(told)), framePull, "it has arrived, and was something else")
}

// Another side of a split had no handler, or another one, which trapped on the same siblings.
func TestTrapOfAnotherHandlerLeavesTheVerdictOfTheOneInForceInTheJournal(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "union")
	s.fork("k")
	require.NotEmpty(t, s.value("carts", "k"))
	c := s.core()
	carts, err := c.shared.store.table("carts")
	require.NoError(t, err)
	job, _ := c.shared.job(carts, "k", carts.siblings("k"))
	require.Equal(t, kv.Kept, c.shared.listed(kv.JournalOptions{})[0].State)
	job.handler = catalogue.Handler{}
	_, _, err = c.shared.putCatalogue(quarantineKey(job), c.shared.codec.Encode(c.conflicts.quarantineOf(job, "the table's policy restarts the merging node", true)), c.shared.stamp())
	require.NoError(t, err)
	s.run(time.Second)
	require.Equal(t, kv.Kept, c.shared.listed(kv.JournalOptions{})[0].State)
}

// A node may join with its clock hours ahead. What restarted in this very minute counts all the same.
func TestRestartsAreDatedByTheClockOfWhoWasRestarted(t *testing.T) {
	s := newSolo(t)
	c, peer, wall := s.core(), peerActor(2), s.now
	c.shared.cfg.Now = func() time.Time { return s.now.Add(7 * time.Hour) }
	c.boot.ready = false
	s.step(s.hello("b", peer, func(h *hello) { h.Began = wall.UnixMilli() }))
	ages := map[string]time.Duration{"now": 0, "hours ago": 3 * time.Hour}
	for key, age := range ages {
		rec := catalogue.Quarantine{Table: "carts", Key: []byte(key), Restart: true, Who: "b", Actor: peer, Time: uint64(wall.Add(-age).UnixMilli())}
		_, _, err := c.shared.putCatalogue(catalogue.KeyQuarantine+key, c.shared.codec.Encode(rec), c.shared.stamp())
		require.NoError(t, err)
	}
	c.conflicts.noteQuarantines()
	for key, age := range ages {
		require.InDelta(t, age, s.now.Sub(c.conflicts.quarantineSeen[catalogue.KeyQuarantine+key]), float64(2*time.Minute), key)
	}
}

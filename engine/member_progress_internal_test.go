package engine

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// slowLeaf is a cluster whose member "leaf" is behind one link of 2 Mbit/s in each direction, which the lanes share.
type slowLeaf struct {
	*testCluster

	in, out slowLink
}

type slowLink struct {
	queue     []*queuedFrame
	sentBytes int
	// lastPayload is the memory of the last frame. A broadcast crosses the link once, as between NATS servers.
	lastPayload *byte
}

type queuedFrame struct {
	to      []string
	lane    int
	arrived Arrived
	// numCrossed is the number of bytes that have crossed the link.
	numCrossed int
}

const (
	slowBytesPerSecond = 250_000
	fragmentBytes      = 256 << 10 // as in package bus
)

func newSlowLeaf(t *testing.T, o kv.TableOptions) *slowLeaf {
	t.Helper()
	s := &slowLeaf{testCluster: newTestCluster(t, "a", "b", "leaf")}
	s.run(6 * time.Second)
	s.create("a", "t", o)
	s.run(2 * time.Second)
	s.deliver = func(from, to string, e Transmit) bool {
		if from != "leaf" && to != "leaf" {
			return true
		}
		link := &s.in
		if from == "leaf" {
			link = &s.out
		}
		if e.To == "" && link.lastPayload == &e.Payload[0] {
			last := link.queue[len(link.queue)-1]
			last.to = append(last.to, to)
			return false
		}
		link.lastPayload = &e.Payload[0]
		arrived := Arrived{From: s.core(from).shared.cfg.Actor.String(), Payload: slices.Clone(e.Payload)}
		link.queue = append(link.queue, &queuedFrame{to: []string{to}, lane: e.Lane, arrived: arrived})
		link.sentBytes += len(e.Payload)
		return false
	}
	return s
}

func (s *slowLeaf) carry(link *slowLink, bytes int) {
	for len(link.queue) > 0 && bytes > 0 {
		f := link.queue[0]
		n := min(bytes, len(f.arrived.Payload)-f.numCrossed)
		endsFragment := (f.numCrossed+n)/fragmentBytes > f.numCrossed/fragmentBytes
		f.numCrossed += n
		bytes -= n
		if f.numCrossed == len(f.arrived.Payload) {
			s.post(f.to, f.arrived)
			link.queue = link.queue[1:]
		} else if endsFragment {
			s.post(f.to, Heard{From: f.arrived.From, Lane: f.lane})
		}
	}
}

func (s *slowLeaf) post(names []string, in Input) {
	for _, name := range names {
		s.nodes[name].in = append(s.nodes[name].in, in)
	}
}

func (s *slowLeaf) step() {
	const interval = TickInterval / 2
	for _, link := range []*slowLink{&s.in, &s.out} {
		s.carry(link, int(slowBytesPerSecond*interval/time.Second))
	}
	s.run(interval)
}

// slowWrite is the outcome of a write.
type slowWrite struct {
	isDone   bool
	numAcked int
	err      error
	took     time.Duration
}

func (s *slowLeaf) start(at string, items []kv.KV) *slowWrite {
	w, began := &slowWrite{}, s.now
	_, err := s.nodes[at].d.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "t", items)
		return err
	}, func(n int, err error) { *w = slowWrite{isDone: true, numAcked: n, err: err, took: s.now.Sub(began)} })
	require.NoError(s.t, err)
	return w
}

func (s *slowLeaf) await(w *slowWrite) *slowWrite {
	for began := s.now; !w.isDone; s.step() {
		require.Less(s.t, s.now.Sub(began), 5*time.Minute, "the write has no outcome")
	}
	return w
}

func (s *slowLeaf) requireAcknowledged(w *slowWrite) {
	s.t.Helper()
	require.NoError(s.t, s.await(w).err)
	require.Equal(s.t, 3, w.numAcked)
	require.Greater(s.t, w.took, 2*DefaultConfig().AckTimeout, "the link is not slow enough for this test")
}

// keyAtHome returns a key whose home is the given member.
func (s *slowLeaf) keyAtHome(name string) string {
	for i := 0; ; i++ {
		if key := strconv.Itoa(i); s.nodes["a"].d.Home("t", key) == s.core(name).shared.cfg.Actor {
			return key
		}
	}
}

func randomItems(n, size int) (items []kv.KV) {
	random := rand.NewChaCha8([32]byte{})
	for i := range n {
		items = append(items, kv.KV{Key: "k" + strconv.Itoa(i), Value: make([]byte, size)})
		_, _ = random.Read(items[i].Value)
	}
	return items
}

func TestWriteWaitsWhileASlowMemberMakesProgress(t *testing.T) {
	for name, batch := range map[string]struct{ numValues, size int }{
		"many values":          {417, 10_000},
		"one large value":      {1, 4 << 20},
		"more than the window": {120, 100_000},
	} {
		for _, at := range []string{"a", "leaf"} {
			t.Run(name+" at "+at, func(t *testing.T) {
				s := newSlowLeaf(t, kv.TableOptions{})
				s.requireAcknowledged(s.start(at, randomItems(batch.numValues, batch.size)))
			})
		}
	}
}

func TestWriteWaitsForASlowMemberThatHearsNothingMeanwhile(t *testing.T) {
	s := newSlowLeaf(t, kv.TableOptions{})
	deliver := s.deliver
	s.deliver = func(from, to string, e Transmit) bool {
		return frameKind(e.Payload[1]) != frameProgress && deliver(from, to, e)
	}
	s.requireAcknowledged(s.start("a", randomItems(417, 10_000)))
	require.Less(t, s.in.sentBytes, 5<<20, "the member has discarded the frames")
}

func TestSmallWritesWaitBehindAnImport(t *testing.T) {
	s := newSlowLeaf(t, kv.TableOptions{})
	s.start("a", randomItems(417, 10_000))
	s.step()
	s.requireAcknowledged(s.start("a", []kv.KV{{Key: "small"}}))
}

func TestForwardedWriteWaitsWhileASlowLinkMakesProgress(t *testing.T) {
	for _, route := range []struct{ at, home string }{{"a", "b"}, {"a", "leaf"}, {"leaf", "a"}} {
		t.Run(route.at+" to "+route.home, func(t *testing.T) {
			const size = 3 << 20
			s := newSlowLeaf(t, kv.TableOptions{Order: kv.HomeOrder})
			items := randomItems(1, size)
			items[0].Key = s.keyAtHome(route.home)
			s.requireAcknowledged(s.start(route.at, items))
			require.Less(t, max(s.in.sentBytes, s.out.sentBytes), 4*size, "frames that are on their way have been sent again")
		})
	}
}

func TestWriteStopsWaitingOnceAMemberMakesNoProgress(t *testing.T) {
	s := newSlowLeaf(t, kv.TableOptions{})
	w := s.start("a", randomItems(417, 10_000))
	for range 7 * time.Second / (TickInterval / 2) {
		s.step()
	}
	require.False(t, w.isDone)
	s.in.queue = nil
	s.deliver = func(_, to string, e Transmit) bool { // the member stays connected, but gets no data
		kind := frameKind(e.Payload[1])
		return to != "leaf" || kind != frameMutations && kind != framePull && kind != frameClocks
	}
	require.ErrorIs(t, s.await(w).err, kv.ErrNotAcknowledged)
	require.LessOrEqual(t, w.took, 417*10_100*presumedByteTime+DefaultConfig().AckTimeout)
}

func TestPromptAcknowledgementsOfOtherWritesAreNotProgress(t *testing.T) {
	s := newSlowLeaf(t, kv.TableOptions{})
	s.deliver = func(_, to string, e Transmit) bool { return to != "leaf" || len(e.Payload) < 5000 }
	w := s.start("a", randomItems(1, 10_000))
	for i := 0; !w.isDone && i < 1000; i++ {
		s.start("a", []kv.KV{{Key: "other", Value: []byte(strconv.Itoa(i))}})
		s.step()
	}
	require.ErrorIs(t, w.err, kv.ErrNotAcknowledged)
	require.LessOrEqual(t, w.took, DefaultConfig().AckTimeout+time.Second)
}

func TestALargeWriteDoesNotHideAMemberThatHearsNothing(t *testing.T) {
	s := newSlowLeaf(t, kv.TableOptions{})
	s.deliver = func(from, to string, _ Transmit) bool { return from != "a" || to != "leaf" }
	s.start("a", randomItems(1, 4<<20))
	s.run(DefaultConfig().SuspectAfter + largePartTime + 2*time.Second)
	require.True(t, s.core("a").members.peers[s.core("leaf").shared.cfg.Actor].reachability.isUnresponsive)
}

func TestWriteSucceedsAfterAMemberHasCrashedDuringALargePayload(t *testing.T) {
	s := newSlowLeaf(t, kv.TableOptions{})
	s.core("a").shared.cfg.AckTimeout = 3 * time.Second // less than the wait, as 5 s is for a member at another site
	s.deliver = func(_, _ string, e Transmit) bool { return len(e.Payload) < largePayloadBytes }
	s.start("leaf", randomItems(1, 100_000))
	s.step()
	s.kill("leaf")
	w := s.await(s.start("a", []kv.KV{{Key: "small"}}))
	require.NoError(t, w.err)
	require.Greater(t, w.took, 3*time.Second)
}

package sim

import (
	"flag"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

const (
	testPeriod = 2 * day
	// forgetTime is long enough for the members to agree on a horizon, and to drop the receipts below it.
	forgetTime = 6 * time.Second
)

func TestForgottenDevicesNeverCountAWriteTwice(t *testing.T) {
	const enough = 24
	first, n := uint64(1), testsize.Pick[uint64](2, enough)
	flag.Visit(func(f *flag.Flag) {
		switch number, _ := strconv.ParseUint(f.Value.String(), 10, 64); f.Name {
		case "sim.histories":
			n = number
		case "sim.first":
			first = number
		case "sim.seed":
			first, n = number, 1
		}
	})
	counts := Counts{}
	for seed := first; seed < first+n; seed++ {
		o := Options{Seed: seed, Devices: true, Discs: seed%2 == 0}
		if isQuickSeed := seed <= 2; isQuickSeed {
			o.Length = testsize.Pick(10*time.Second, 0)
		}
		if n == 1 {
			o.Trace = t.Output()
		}
		h := newHistory(o)
		h.interrupted = t.Context().Err
		h.devices.forgetDevices(testPeriod)
		require.NoError(t, h.play(), "replay with -v -sim.seed %d", seed)
		counts.Add(h.counts)
	}
	for _, what := range []string{countTooOld, countForgotten, countNotForgotten} {
		t.Logf("%8d %s", counts[what], what)
		require.True(t, counts[what] > 0 || n < enough, "the histories do not reach: %s", what)
	}
}

// forgetfulShops is shops with disks, in a cluster that forgets devices after testPeriod.
func forgetfulShops(t *testing.T, numDevices int) *devices {
	t.Helper()
	return shopsWith(t, numDevices, true, func(s *devices) { s.forgetDevices(testPeriod) })
}

// pushAndCrash lets a node apply a write, whose answer the device does not get.
func (d *device) pushAndCrash(at *node) {
	d.core = at
	d.push()
	d.boot()
	d.w.run(time.Second)
}

// reconnect lets the device sync with a node, and push once.
func (d *device) reconnect(at *node) {
	d.core = at
	d.sync()
	d.w.run(time.Second)
	d.queue.MakeAllDue()
	d.push()
	d.w.run(time.Second)
}

func (s *devices) stayAway(d time.Duration) {
	s.pass(d)
	s.w.run(forgetTime)
}

// requireRefused repeats an old push, of which no write may be applied. A sum would not show a repetition while the merge
// still knows the ID of the first attempt.
func (s *devices) requireRefused(t *testing.T, p *sentPush, at *node) {
	t.Helper()
	var answers []push.Answer
	s.submit(p, at, func(got []push.Answer) { answers = got })
	s.w.run(time.Second)
	require.NotEmpty(t, answers)
	require.Equal(t, kv.BlockedDiverged, answers[0].Reason, "%+v", answers)
}

func TestHorizonReachesANewNodeAndSparesUnsentWrites(t *testing.T) {
	t.Parallel()
	s := forgetfulShops(t, 2)
	w, sent, unsent := s.w, s.all[0], s.all[1]
	sent.write(keptDeviceKey())
	sent.pushAndCrash(w.nodes[0])
	unsent.write(keptDeviceKey())
	s.stayAway(2 * testPeriod)
	require.Empty(t, w.nodes[0].writers())

	added := w.node("n3")
	added.boot(nil)
	w.awaitQuiescence()
	sent.reconnect(added)
	require.Equal(t, kv.BlockedDiverged, sent.queue.List(sent.now())[0].Reason)
	sent.discard(keptDeviceKey())
	unsent.reconnect(added)
	require.Empty(t, unsent.queue.List(unsent.now()))
	requireExactSum(t, s, 3)
}

func TestHorizonWaitsForEveryMember(t *testing.T) {
	t.Parallel()
	s := forgetfulShops(t, 1)
	w, d := s.w, s.all[0]
	d.write(keptDeviceKey())
	d.pushAndCrash(w.nodes[0])
	w.net.split(map[string]int{w.nodes[2].name: 1})
	w.run(quietPeriod)
	s.stayAway(2 * testPeriod)
	require.Len(t, w.nodes[0].writers(), 1)
	w.net.heal()
	w.awaitQuiescence()
	w.run(forgetTime)
	for _, n := range w.staying() {
		require.Empty(t, n.writers(), n.name)
	}
	require.NoError(t, w.err)
}

func TestHorizonOfClocksThatWereAheadBlocksNoNewWrite(t *testing.T) {
	t.Parallel()
	s := forgetfulShops(t, 1)
	w, d := s.w, s.all[0]
	d.write(keptDeviceKey())
	d.reconnect(w.nodes[0])
	for _, skew := range []time.Duration{10 * year, 0} {
		for _, n := range w.nodes {
			n.skew = skew
		}
		w.run(forgetTime)
	}
	require.Empty(t, w.nodes[0].writers())
	s.requireRefused(t, s.pushes[0], w.nodes[1]) // the horizon has not gone back with the clocks
	d.write(keptDeviceKey())
	d.reconnect(w.nodes[0])
	require.Empty(t, d.queue.List(d.now()))
	require.NoError(t, w.err)
	require.Len(t, s.x.keys[0].edits[1].attempts, 1)

	s.stayAway(3 * testPeriod)
	require.Empty(t, w.nodes[0].writers(), "the horizon is years ahead")
}

// A write that arrives late has a watermark that stands for one that was sent much later than itself.
func TestHorizonKeepsAWatermarkAsLongAsTheWritesBelowIt(t *testing.T) {
	t.Parallel()
	s := withDeviceTables(forgetfulShops(t, 1))
	w, d, n := s.w, s.all[0], s.w.nodes[0]
	key := queue.Key{Table: stockTable, Key: keptKey}
	s.denied = queue.Key{Table: stockTable, Key: "other"}
	require.NotEqual(t, xxh3.HashString(key.Key)%engine.Partitions, xxh3.HashString(s.denied.Key)%engine.Partitions,
		"within one partition, a device's receipts keep the highest send time anyway")
	d.write(key)
	d.pushAndCrash(n)
	d.write(key) // it waits for the first
	d.write(s.denied)
	d.reconnect(n)

	s.stayAway(testPeriod * 3 / 4)
	d.reconnect(n)
	second := s.pushes[len(s.pushes)-1]
	s.denied = queue.Key{}
	d.reconnect(n)
	require.Empty(t, d.queue.List(d.now()))
	w.run(forgetTime)

	s.stayAway(testPeriod / 2)
	s.requireRefused(t, second, n)
	require.NoError(t, w.err)
}

func TestHorizonSparesADeviceThatHasWrittenWithoutSendTimes(t *testing.T) {
	t.Parallel()
	s := forgetfulShops(t, 3)
	w, d := s.w, s.all[2]
	require.True(t, d.isReleased)
	for range 2 {
		d.write(keptDeviceKey())
		d.reconnect(w.nodes[0])
		d.isReleased = false
		d.boot()
	}
	w.run(forgetTime)
	s.stayAway(2 * testPeriod)
	s.submit(s.pushes[0], w.nodes[0], func([]push.Answer) {})
	requireExactSum(t, s, 3)
}

// clashingClone returns a clone whose unsent write has the number of the last write that its original has delivered.
func (s *devices) clashingClone() *device {
	original, n := s.all[0], s.w.nodes[0]
	original.write(keptDeviceKey())
	original.reconnect(n)
	clone := s.add(original.clone())
	s.clonedIDs[original.queue.ID()] = true
	for _, d := range s.all {
		d.skew = -year // so that both take the previous number plus one
		d.write(keptDeviceKey())
	}
	original.reconnect(n)
	return clone
}

func TestCloneMayNotUseTheNumberOfARememberedWrite(t *testing.T) {
	t.Parallel()
	s := forgetfulShops(t, 1)
	clone := s.clashingClone()
	s.stayAway(testPeriod / 4)

	clone.reconnect(s.w.nodes[0])
	require.NoError(t, s.w.err)
	pending := clone.queue.List(clone.now())
	require.Len(t, pending, 1)
	require.Equal(t, kv.BlockedDiverged, pending[0].Reason)
}

func TestCloneMayUseTheNumberOfAForgottenWrite(t *testing.T) {
	t.Parallel()
	s := forgetfulShops(t, 1)
	clone, n := s.clashingClone(), s.w.nodes[0]
	forgotten := s.pushes[len(s.pushes)-1]
	s.stayAway(2 * testPeriod)
	require.Empty(t, n.writers())

	clone.reconnect(n)
	require.Equal(t, forgotten.whole[0].ID(), s.pushes[len(s.pushes)-1].whole[0].ID())
	s.requireRefused(t, forgotten, n)
	requireExactSum(t, s, 4)
}

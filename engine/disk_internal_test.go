package engine

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// alone returns a standalone node with a disk and a table on it.
func alone(t *testing.T) *testCluster {
	t.Helper()
	f := newTestCluster(t, "a")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: kv.OnDisk})
	f.run(time.Second)
	return f
}

func TestWhatIsWrittenJustBeforeANodeClosesIsOnItsDisk(t *testing.T) {
	f := alone(t)
	f.put("a", "t", "k", "v")
	_, _, err := f.nodes["a"].d.Close(f.now)
	require.NoError(t, err)
	f.start("a")
	require.Equal(t, "v", f.values("a", "t", "k"))
}

// brokenOnce is a disk that fails the next batch.
type brokenOnce struct {
	Records

	refuses bool
}

var errRefused = errors.New("no room")

func (b *brokenOnce) Write(changes []DiskChange) error {
	if b.refuses {
		b.refuses = false
		return errRefused
	}
	return b.Records.Write(changes)
}

func TestNothingFollowsABatchThatHasFailedWhileTheNodeCloses(t *testing.T) {
	f := alone(t)
	disk := &brokenOnce{Records: f.disks["a"]}
	f.core("a").persister.disk = disk
	f.put("a", "t", "k", "v")
	e := f.nodes["a"].d.engine
	saves := slices.DeleteFunc(f.nodes["a"].d.Step(f.now), func(e Effect) bool { _, is := e.(Save); return !is })
	require.Len(t, saves, 1)
	disk.refuses = true
	e.save(saves[0].(Save))
	<-e.inputs // the last step is over
	f.put("a", "t", "other", "v")
	before := maps.Clone(disk.Records)
	_, carried, err := f.nodes["a"].d.Close(f.now)
	require.NoError(t, err)
	require.Equal(t, before, disk.Records, "a key of a later moment than the others")

	f.boot("a", carried)
	f.replaceDisk()
	f.run(time.Second)
	f.kill("a")
	f.start("a")
	require.Equal(t, "v", f.values("a", "t", "k"))
	require.Equal(t, "v", f.values("a", "t", "other"))
}

// reportedAround gives b a write to a table that is never synced, and a frame from a, while its
// disk is slow. It returns the kinds of the frames that b sends before the write is on disk, and
// afterwards.
func reportedAround(t *testing.T, frame func(a *Core) []byte) (before, afterwards []frameKind) {
	t.Helper()
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: kv.OnDisk, Sync: kv.SyncNever})
	f.run(time.Second)
	var saved []Input
	step := func(in ...Input) (kinds []frameKind) {
		for _, effect := range f.nodes["b"].d.Step(f.now, in...) {
			switch e := effect.(type) {
			case Transmit:
				kinds = append(kinds, frameKind(e.Payload[1]))
			case Save:
				saved = append(saved, Saved{Number: e.Number, Err: e.Write()})
			}
		}
		return kinds
	}
	step(f.nodes["b"].in...)
	f.put("b", "t", "k", "v")
	f.core("b").nextHello = f.now
	before = step(Arrived{From: f.core("a").shared.cfg.Actor.String(), Payload: frame(f.core("a"))}, Tick{})
	afterwards = step(saved...)
	f.start("b")
	require.Equal(t, "v", f.values("b", "t", "k"))
	return before, afterwards
}

func TestHellosAndClocksWaitForTheDisk(t *testing.T) {
	before, afterwards := reportedAround(t, func(a *Core) []byte {
		return a.shared.codec.frame(frameProbe, probeOf("t", 1, a.shared.store.replicated("t", 1)))
	})
	require.Equal(t, []frameKind{frameMutations}, before)
	require.Subset(t, afterwards, []frameKind{frameHello, frameClocks})
}

// retirementProposal proposes to finalize an actor that has left nothing.
func retirementProposal(c *Core) []retireProposal {
	return []retireProposal{{Actor: clock.ActorFrom([16]byte{99}), Digest: c.retirement.entriesDigest(nil)}}
}

func TestAgreementWaitsForTheDisk(t *testing.T) {
	before, afterwards := reportedAround(t, func(a *Core) []byte {
		return a.shared.codec.frame(frameRetire, retireFrame{Round: 1, Actors: retirementProposal(a)})
	})
	require.NotContains(t, before, frameRetireReply)
	require.Contains(t, afterwards, frameRetireReply)
}

func TestConclusionOfAnAgreementWaitsForTheDisk(t *testing.T) {
	f := alone(t)
	a := f.core("a")
	f.put("a", "t", "k", "v")
	a.retirement.proposed = retirementProposal(a)
	a.retirement.concludeRound()
	require.Empty(t, a.shared.store.retirements(), "the record is a mutation, and would leave at once")
	f.run(time.Second)
	require.Len(t, a.shared.store.retirements(), 1)
}

func TestOneBatchHasAllPartitionsThatHaveChanged(t *testing.T) {
	f := alone(t)
	f.create("a", "u", kv.TableOptions{Storage: kv.OnDisk})
	f.put("a", "t", "k", "v")
	f.put("a", "u", "k", "v")
	f.saved = nil
	f.run(TickInterval / 2)
	require.Len(t, f.saved, 1)
	f.start("a")
	require.Equal(t, "v", f.values("a", "t", "k"))
	require.Equal(t, "v", f.values("a", "u", "k"))
}

func TestDataStayOnDiskUntilAReadyNodeKnowsOfALaterEpoch(t *testing.T) {
	f := alone(t)
	earlier := catalogue.PartitionID{Table: "t"}
	require.True(t, f.core("a").shared.store.isObsoleteLocked(earlier, f.core("a").boot.ready))
	require.False(t, f.core("a").shared.store.isObsoleteLocked(catalogue.PartitionID{Table: "t", Epoch: 2}, f.core("a").boot.ready))
	require.False(t, f.core("a").shared.store.isObsoleteLocked(catalogue.PartitionID{Table: "unknown", Epoch: 1}, f.core("a").boot.ready))
	f.start("a")
	require.False(t, f.core("a").shared.store.isObsoleteLocked(earlier, f.core("a").boot.ready), "it is not ready")
}

// slowDisk steps node a of a cluster by hand, and completes its batches only when asked.
type slowDisk struct {
	f          *testCluster
	inProgress []Save
	numFrames  int // of mutations
}

func newSlowDisk(t *testing.T) *slowDisk {
	t.Helper()
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: kv.OnDisk})
	f.create("a", "cache", kv.TableOptions{Storage: kv.InMemory})
	f.run(3 * time.Second)
	d := &slowDisk{f: f}
	d.step()
	for len(d.inProgress) > 0 {
		d.finishBatch()
	}
	return d
}

// step also lets b answer.
func (d *slowDisk) step(in ...Input) {
	a, b := d.f.nodes["a"], d.f.nodes["b"]
	in, a.in = append(a.in, in...), nil
	for _, effect := range a.d.Step(d.f.now, in...) {
		if save, is := effect.(Save); is {
			d.inProgress = append(d.inProgress, save)
			continue
		}
		if e, is := effect.(Transmit); is && frameKind(e.Payload[1]) == frameMutations {
			d.numFrames++
		}
		d.f.perform(a, effect)
	}
	for len(b.in) > 0 {
		in, b.in = b.in, nil
		for _, effect := range b.d.Step(d.f.now, in...) {
			d.f.perform(b, effect)
		}
	}
}

func (d *slowDisk) finishBatch() {
	save := d.inProgress[0]
	d.inProgress = nil
	d.step(Saved{Number: save.Number, Err: save.Write()})
}

// write deletes a key, and returns whether that has been acknowledged so far.
func (d *slowDisk) write(key string) *bool {
	isAcked := new(bool)
	d.f.removeThen(key, kv.AckAll, func() { *isAcked = true })
	d.step()
	return isAcked
}

func TestAWriterWaitsForItsOwnBatchAndNoLaterOne(t *testing.T) {
	d := newSlowDisk(t)
	for _, key := range []string{"first", "second", "third"} {
		d.f.put("a", "t", key, "v")
	}
	d.step()
	d.finishBatch()
	d.step()

	first, second := d.write("first"), d.write("second")
	require.False(t, *first, "b has acknowledged, but the disk has not")
	d.finishBatch()
	require.True(t, *first)

	third := d.write("third")
	require.False(t, *second)
	d.finishBatch()
	require.True(t, *second)
	d.step()
	require.False(t, *third)
	d.finishBatch()
	require.True(t, *third)
}

func TestMutationsLeaveOnceForEachBatchUnlessThatWouldDelayThem(t *testing.T) {
	d := newSlowDisk(t)
	put := func(table, key string) int {
		d.f.put("a", table, key, "v")
		d.step()
		return d.numFrames
	}
	require.Equal(t, []int{1, 1, 1}, []int{put("t", "1"), put("t", "2"), put("t", "3")})
	d.finishBatch()
	require.Equal(t, 2, d.numFrames)
	require.Equal(t, 3, put("cache", "4"), "its writer does not wait for the disk")
	d.f.now = d.f.now.Add(maxFrameDelay)
	require.Equal(t, 4, put("t", "5"), "the disk is slow")
}

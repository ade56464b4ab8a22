package node

import (
	"bytes"
	"log/slog"
	"math"
	"runtime/debug"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/sysmem"
)

const mib = 1 << 20

func TestSoftLimitLeavesRoomForGarbage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ live, other, want int64 }{
		{live: 100, other: 40, want: 424},
		{live: 300, other: 140, want: 336},
		{live: 430, other: 40, want: 470},   // takes some of the margin
		{live: 2000, other: 40, want: 2329}, // cannot stay within the limit
	} {
		live := uint64(c.live) * mib
		h := heapStats{live: live, held: live + 50*mib, total: live + 60*mib}
		require.Equal(t, c.want, h.softLimitFor(512*mib, c.other*mib)/mib, "%+v", c)
	}
}

func TestOnlyABurstNearTheLimitIsAShortage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		baseline, live uint64
		want           bool
	}{{100, 300, false}, {300, 390, true}, {380, 390, false}} {
		h := heapStats{live: c.live * mib, held: c.live * mib, total: (c.live + 10) * mib}
		require.Equal(t, c.want, h.isShort(c.baseline*mib, 512*mib, 420*mib), "%+v", c)
	}
}

func TestBaselineIgnoresBurstsAndFollowsGrowth(t *testing.T) {
	t.Parallel()
	var m recentMinimum
	var got []uint64
	for second, live := range []uint64{10, 10, 10, 10, 90, 10, 50, 50, 50, 50, 20} {
		got = append(got, m.note(time.Unix(int64(second), 0), live, burstPeriod))
	}
	require.Equal(t, []uint64{0, 0, 0, 10, 10, 10, 10, 10, 10, 50, 20}, got)
}

// fullNode is a node of 512 MiB whose data take 320 MiB of the heap, and whose runtime may use 400 MiB.
type fullNode struct {
	softLimit

	now time.Time
}

func newFullNode() *fullNode {
	n := &fullNode{processBytes: 512 * mib, outside: 64 * mib, now: time.Unix(0, 0)}
	n.isCollecting.Store(true) // no real collection may measure the test's own heap
	n.run(10, 320, admitted)
	return n
}

const admitted, heldBack = false, true

// run answers the large requests and measures the live heap once a second. It returns Go's last limit. Sizes are in MiB.
func (n *fullNode) run(seconds int, live int64, requests ...bool) (limit int64) {
	for range seconds {
		n.now = n.now.Add(time.Second)
		for _, isHeldBack := range requests {
			n.isShort.Store(isHeldBack)
			n.IsShortOfMemory()
		}
		bytes := uint64(live) * mib
		limit, _ = n.chooseLocked(n.now, heapStats{live: bytes, held: bytes, total: bytes + 30*mib})
	}
	return limit / mib
}

func TestOverloadDoesNotRaiseTheSoftLimit(t *testing.T) {
	t.Parallel()
	n := newFullNode()
	for range 30 {
		// Requests take all the room that the limit leaves, and their queues drain only every 20 seconds.
		limit := n.run(1, 335, admitted, heldBack)
		for range 19 {
			limit = n.run(1, limit-30, admitted, heldBack)
		}
		require.EqualValues(t, 400, limit)
	}
}

func TestSoftLimitMakesRoomForAHeapThatStaysLarge(t *testing.T) {
	t.Parallel()
	require.EqualValues(t, 449, newFullNode().run(6, 390))
	require.EqualValues(t, 449, newFullNode().run(9, 390, heldBack))
	require.EqualValues(t, 449, newFullNode().run(60, 390, admitted, heldBack))
}

func TestSoftLimitMakesRoomSoonAfterAnOverload(t *testing.T) {
	t.Parallel()
	n := newFullNode()
	require.EqualValues(t, 400, n.run(10, 390, admitted, heldBack))
	require.EqualValues(t, 449, n.run(6, 390, admitted))
}

func TestSoftLimitCountsPluginsOnce(t *testing.T) {
	t.Parallel()
	s, h := softLimit{outside: 40 * mib, offHeap: 100 * mib}, heapStats{total: 200 * mib}
	for _, c := range []struct{ private, outside int64 }{{260, 40}, {330, 60}, {150, 30}} {
		s.noteResidentLocked(sysmem.Resident{Private: c.private * mib, Mapped: 30 * mib}, h)
		require.Equal(t, c.outside*mib, s.outside, "%+v", c)
	}
}

func TestSoftLimitFollowsReloadsAndPlugins(t *testing.T) {
	startWithGoMemLimit(t, "")
	s := newSoftLimit()
	defer s.set(0)
	applied := func() int64 { return debug.SetMemoryLimit(-1) }
	s.set(2048 * mib)
	require.EqualValues(t, 1904*mib-assumedOutside, applied())
	s.set(1024 * mib)
	require.EqualValues(t, 944*mib-assumedOutside, applied())
	s.AddOffHeap(200 * mib)
	require.Less(t, applied(), int64(744*mib-assumedOutside))
	s.AddOffHeap(-200 * mib)
	s.adjust(readHeap())
	require.Greater(t, applied(), int64(744*mib-assumedOutside))
	s.set(0)
	require.Equal(t, int64(math.MaxInt64), applied())
}

// startWithGoMemLimit does what the runtime does when it starts with this GOMEMLIMIT.
func startWithGoMemLimit(t *testing.T, value string) {
	t.Helper()
	t.Setenv("GOMEMLIMIT", value)
	before := debug.SetMemoryLimit(goMemLimit())
	t.Cleanup(func() { debug.SetMemoryLimit(before) })
}

func TestTheLowerOfGoMemLimitAndMaxMemoryApplies(t *testing.T) {
	const derived = 944*mib - assumedOutside
	for _, c := range []struct {
		value       string
		want, alone int64
		logged      string
	}{
		{"1GiB", derived, 1024 * mib, "applies=--max-memory"},
		{"600MiB", 600 * mib, 600 * mib, "applies=GOMEMLIMIT"},
		{"off", derived, math.MaxInt64, ""},
		{"", derived, math.MaxInt64, ""},
	} {
		startWithGoMemLimit(t, c.value)
		s := newSoftLimit()
		s.set(1024 * mib)
		require.Equal(t, c.want, debug.SetMemoryLimit(-1), c.value)
		s.set(0)
		require.Equal(t, c.alone, debug.SetMemoryLimit(-1), c.value)

		var log bytes.Buffer
		(&maxMemory{bytes: 1024 * mib}).logRuntimeLimit(slog.New(slog.NewTextHandler(&log, nil)))
		require.Contains(t, log.String(), c.logged)
		require.Equal(t, c.logged == "", log.Len() == 0)
	}
}

func TestALowGoMemLimitIsNotAShortage(t *testing.T) {
	startWithGoMemLimit(t, "1MiB")
	s := newSoftLimit()
	s.set(8192 * mib)
	require.False(t, s.IsShortOfMemory())
}

func TestALimitThatTheProgramHasSetIsLeftAlone(t *testing.T) {
	startWithGoMemLimit(t, "")
	debug.SetMemoryLimit(4096 * mib)
	newSoftLimit().set(1024 * mib)
	require.EqualValues(t, 4096*mib, debug.SetMemoryLimit(-1))
}

func TestTooLittleDetectedMemoryIsOnlyAWarning(t *testing.T) {
	t.Parallel()
	for detected, limit := range map[int64]int64{0: 0, 128 * mib: 256 * mib, 256 * mib: 256 * mib} {
		var log bytes.Buffer
		m := maxMemory{bytes: detected, source: "cgroup"}
		m.warnIfTooLittle(slog.New(slog.NewTextHandler(&log, nil)))
		require.Equal(t, limit, m.limit())
		require.Equal(t, detected < limit, log.Len() > 0, detected)
	}
}

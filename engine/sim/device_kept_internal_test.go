package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// shopWithAll returns a device in a cluster of three nodes with disks, whose tables have the level all.
func shopWithAll(t *testing.T) (*devices, *device) {
	t.Helper()
	s := shops(t, 1, true, func(o *kv.TableOptions) { o.Ack = kv.AckAll })
	return s, s.all[0]
}

// sellAt makes the device edit keptKey some times, and deliver each edit to a node.
func (d *device) sellAt(n *node, times int) {
	d.core = n
	for range times {
		d.sync()
		d.w.run(200 * time.Millisecond)
		d.write(keptDeviceKey())
		d.queue.MakeAllDue()
		d.push()
		d.w.run(200 * time.Millisecond)
	}
}

// restartEmpty replaces the disk of a node, and heals the network.
func restartEmpty(n *node) {
	n.crash()
	n.disk = n.w.disk()
	n.w.net.heal()
	n.comeBack(50*time.Millisecond, nil)
}

func TestDeviceKeepsNoWriteThatAMajorityHas(t *testing.T) {
	t.Parallel()
	s, d := shopWithAll(t)
	cutOff(s.w.nodes[2])
	d.sellAt(s.w.nodes[0], 2)
	require.Len(t, s.changes[keptDeviceKey()][1].applied, 1)
	require.Zero(t, s.w.counts[countKept])
}

func TestDeviceSendsNothingAgainIfTheCutOffNodeReturns(t *testing.T) {
	t.Parallel()
	s, d := shopWithAll(t)
	cutOff(s.w.nodes[1])
	d.sellAt(s.w.nodes[1], 3)
	d.core = s.w.nodes[0]
	d.sync()
	s.w.run(time.Minute)
	require.Equal(t, 3, d.queue.NumKept())
	require.Empty(t, d.queue.List(d.now()))

	s.w.net.heal()
	s.drain()
	require.Zero(t, s.w.counts[countResent])
	requireExactSum(t, s, 4)
}

func TestSalesSurviveTheDiskOfTheCutOffNodeThatTookThem(t *testing.T) {
	t.Parallel()
	// The later sales are made on a copy that lacks the lost ones. So many make the nodes compact their receipts.
	for name, numLater := range map[string]int{"no later sale": 0, "one": 1, "many": 100} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, d := shopWithAll(t)
			alone := s.w.nodes[1]
			cutOff(alone)
			d.sellAt(alone, 3)
			d.sync()
			s.w.run(time.Second)
			d.sellAt(s.w.nodes[0], numLater)
			restartEmpty(alone)
			d.boot()
			s.drain()
			require.GreaterOrEqual(t, s.w.counts[countResent], 3)
			requireExactSum(t, s, 4+numLater)
		})
	}
}

func TestLostSaleCountsOnceIfAnUnansweredAttemptHasSurvived(t *testing.T) {
	t.Parallel()
	s, d := shopWithAll(t)
	alone, other := s.w.nodes[1], s.w.nodes[0]
	cutOff(alone)
	d.write(keptDeviceKey())
	d.pushUnanswered(other)
	d.pushTo(alone)
	require.Len(t, s.changes[keptDeviceKey()][0].applied, 2)
	d.sellAt(other, 5)
	restartEmpty(alone)
	s.drain()
	require.Positive(t, s.w.counts[countResent])
	require.Len(t, s.changes[keptDeviceKey()][0].applied, 2)
	requireExactSum(t, s, 7)
}

func TestLostDeleteStillDeletesTheLostCreation(t *testing.T) {
	t.Parallel()
	s := withDeviceTables(shops(t, 1, true, hideDeletes))
	d, alone, key := s.all[0], s.w.nodes[1], queue.Key{Table: notesTable, Key: goneNote + "0"}
	cutOff(alone)
	for range 2 {
		d.write(key)
		d.pushTo(alone)
	}
	restartEmpty(alone)
	s.drain()
	for _, c := range s.changes[key] {
		require.Len(t, c.applied, 2)
	}
	entry, err := s.read(s.w.nodes[0], key)
	require.NoError(t, err)
	require.False(t, entry.Exists())
	requireSoundEnd(t, s)
}

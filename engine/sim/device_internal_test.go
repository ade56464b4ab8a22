package sim

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// shops returns a cluster of three nodes without faults, whose key keptKey has a value, and devices that have
// a copy of it. adjust changes the options of the tables.
func shops(t *testing.T, numDevices int, hasDisks bool, adjust ...func(*kv.TableOptions)) *devices {
	t.Helper()
	return shopsWith(t, numDevices, hasDisks, func(s *devices) {
		for _, change := range adjust {
			change(&s.x.table)
		}
	})
}

func shopsWith(t *testing.T, numDevices int, hasDisks bool, prepare func(*devices)) *devices {
	t.Helper()
	h := newHistory(Options{Seed: 4, Devices: true, Nodes: 3, Faults: None, Discs: hasDisks})
	s := h.devices
	h.faultsStopped, h.profile.closeAfter = true, 2*time.Second
	prepare(s)
	t.Cleanup(func() {
		for _, n := range h.running() {
			n.driver.Cancel()
		}
	})
	h.run(3 * time.Second)
	s.x.repairHandler()
	s.x.writeLast(s.x.keys[0])
	for range numDevices {
		s.add(newDeviceDisk())
	}
	s.syncAll()
	require.NoError(t, h.err)
	require.Zero(t, s.x.exceptionsOf(&editedKey{}), "the oracle would skip checks: take a seed with which the nodes start as one cluster")
	return s
}

// requireExactSum checks that every node reads the sum of all edits, with a context that names only nodes.
func requireExactSum(t *testing.T, s *devices, numEdits int) {
	t.Helper()
	s.w.awaitQuiescence()
	require.NoError(t, s.w.err)
	k, sum := s.x.keys[0], int64(0)
	require.Len(t, k.edits, numEdits)
	for _, e := range k.edits {
		sum += e.by
	}
	for _, n := range s.w.staying() {
		entry := s.x.readFinal(n, k)
		require.True(t, isResolved(entry), "%s shows the key as %s", n.name, entry.State)
		require.Equal(t, sum, decodeDocument(entry.Value).count, n.name)
	}
	s.syncAll()
	for _, d := range s.all {
		value, _, _, _ := d.read(keptDeviceKey())
		require.Equal(t, sum, decodeDocument(value).count, d.name)
	}
	s.x.check()
	require.NoError(t, s.w.err)
	held, _ := k.held(s.w.staying()[0])
	require.LessOrEqual(t, len(held.Known), len(s.w.nodes))
}

func TestFiveHundredDevicesEditOneKeyOffline(t *testing.T) {
	t.Parallel()
	numDevices := testsize.Pick(100, 500)
	s := shops(t, numDevices, false)
	for _, d := range s.all {
		d.write(keptDeviceKey())
	}
	s.x.writeLast(s.x.keys[0])
	s.pass(day)
	s.w.awaitQuiescence()
	s.drain()
	requireExactSum(t, s, numDevices+2)
}

func TestDeviceReturnsAfterAHundredDaysToNewNodes(t *testing.T) {
	t.Parallel()
	s := shops(t, 2, true)
	w, key, first := s.w, keptDeviceKey(), s.w.nodes[1] // the actor of n0 stays, because it has installed the module
	// The first device has a write that was applied but not answered, and one that follows it. The second
	// has a write that was never sent.
	d := s.all[0]
	d.write(key)
	d.core = first
	d.push()
	d.boot()
	w.run(time.Second)
	require.Len(t, s.x.keys[0].edits[1].attempts, 1)
	d.write(key)
	s.all[1].write(key)

	for _, old := range w.staying() {
		w.node("n" + strconv.Itoa(len(w.nodes))).boot(nil)
		w.awaitQuiescence()
		old.closeGracefully()
		old.crash()
		old.isRemoved = true
		old.memory++
		w.awaitQuiescence()
		s.x.writeLast(s.x.keys[0])
		s.pass(34 * day)
		w.awaitQuiescence()
	}
	require.NoError(t, w.err)
	held, _ := s.x.keys[0].held(w.staying()[0])
	require.True(t, held.Over(clock.Dot{Actor: first.actor}), "a receipt keeps its actor from being retired")

	s.drain()
	require.Len(t, s.x.keys[0].edits[1].attempts, 1, "the new nodes lack the receipt")
	s.submit(s.pushes[0], w.staying()[0], func([]push.Answer) {}) // the first request arrives once more
	requireExactSum(t, s, 7)
}

// The members collect their records without one that they have not heard of. If that applied a write again,
// nothing would show that the two attempts are duplicates.
func TestNewNodeTakesNoPushUntilAMemberKnowsIt(t *testing.T) {
	t.Parallel()
	s := shops(t, 2, false)
	w, d, other, added := s.w, s.all[0], s.all[1], s.w.node("n3")
	added.boot(nil)
	for end := w.now.Add(quiesceTimeout); !added.driver.Ready() && w.now.Before(end); {
		w.run(50 * time.Microsecond)
	}
	w.net.split(map[string]int{added.name: 1})
	w.run(quietPeriod)
	require.False(t, w.nodes[0].driver.Knows(added.name))

	d.write(keptDeviceKey())
	d.core = w.nodes[0]
	d.push()
	d.boot() // it does not get the answer
	w.run(quietPeriod)
	other.core = w.nodes[0]
	other.sync()
	w.run(time.Second)
	other.write(keptDeviceKey())
	other.push()
	w.run(quietPeriod)
	d.core = added
	d.push()
	w.run(quietPeriod)
	w.net.heal()
	w.awaitQuiescence()
	s.drain()
	requireExactSum(t, s, 3)
}

func TestFormShowsTheDeliveredWriteAfterADiscard(t *testing.T) {
	t.Parallel()
	s := shops(t, 1, false)
	d, key := s.all[0], keptDeviceKey()
	d.write(key)
	d.core = s.w.nodes[0]
	d.push()
	d.core = nil // it gets the answer, but no new copy
	s.w.run(time.Second)
	d.write(key)
	d.discard(key)
	d.openForm(key)
	require.Same(t, s.changes[key][0], d.forms[0].shows)
	require.NoError(t, s.w.err)
}

func TestDeviceShowsItsWriteAtACoreThatLacksIt(t *testing.T) {
	t.Parallel()
	s := withDeviceTables(shops(t, 1, false, hideDeletes))
	d, far := s.all[0], s.w.nodes[2]
	cutOff(far)
	d.write(keptDeviceKey())
	d.core = s.w.nodes[0]
	d.push()
	d.core = far // it syncs there once it has the answer
	s.w.run(time.Second)
	require.NoError(t, s.w.err)
	require.NotNil(t, d.delivered[keptDeviceKey()])
	require.Same(t, far, d.copy.feed.core)
}

func TestDeviceDeletesTheSiblingsThatItHasSeen(t *testing.T) {
	t.Parallel()
	s := shops(t, 2, false, hideDeletes)
	n, key := s.w.nodes[0], queue.Key{Table: editTable, Key: deletedKey}
	s.x.deletes, s.x.expiry = 0, 0
	for _, d := range s.all {
		d.write(key)
		d.pushTo(n)
	}
	s.syncAll()
	require.Len(t, s.x.read(n, s.documents[key]).Siblings, 2)
	s.x.deletes = 1
	s.all[0].write(key)
	s.all[0].pushTo(n)
	require.False(t, s.x.read(n, s.documents[key]).Exists())
	require.NoError(t, s.w.err)
}

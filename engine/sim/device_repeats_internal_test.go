package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// hideDeletes also sets the level "all", which a node that is cut off can reach.
func hideDeletes(o *kv.TableOptions) { o.Deletes, o.Ack = kv.HiddenDeletes, kv.AckAll }

// withDeviceTables creates notesTable and stockTable, and gives the devices a copy.
func withDeviceTables(s *devices) *devices {
	s.addTables()
	s.ensureTable(s.w.nodes[0], notesTable)
	s.ensureTable(s.w.nodes[0], stockTable)
	s.w.awaitQuiescence()
	s.syncAll()
	return s
}

// pushTo makes the device push to a node, and waits for the answer.
func (d *device) pushTo(n *node) {
	d.core = n
	d.queue.MakeAllDue()
	d.push()
	d.w.run(time.Second)
}

// pushUnanswered is like pushTo, but the device crashes before the answer arrives.
func (d *device) pushUnanswered(n *node) {
	d.core = n
	d.push()
	d.boot()
	d.w.run(time.Second)
}

// cutOff isolates a node, and waits until all have noticed.
func cutOff(n *node) {
	n.w.net.split(map[string]int{n.name: 1})
	n.w.run(quietPeriod)
}

// requireSoundEnd heals the network, and runs the final checks of a history.
func requireSoundEnd(t *testing.T, s *devices) {
	t.Helper()
	s.w.net.heal()
	s.w.awaitQuiescence()
	s.finish()
	s.x.check()
	require.NoError(t, s.w.err)
}

func TestDeviceDoesNotUndoADeleteByRepeatingItsWrite(t *testing.T) {
	t.Parallel()
	s := withDeviceTables(shops(t, 2, false, hideDeletes))
	d, other, near, far := s.all[0], s.all[1], s.w.nodes[0], s.w.nodes[2]
	key := queue.Key{Table: notesTable, Key: goneNote + "0"}
	cutOff(far)
	d.write(key)
	d.pushUnanswered(near)
	other.core = near
	other.sync()
	s.w.run(time.Second)
	other.write(key)
	other.pushTo(near)
	d.pushTo(far)
	require.Len(t, s.changes[key][0].applied, 2)

	requireSoundEnd(t, s)
	require.Positive(t, s.w.counts[countStaysDeleted])
}

// Partitions are repaired one by one, so a member may get a write long before the watermark that has passed it. If
// the write is in the middle of a run, its record is gone, and only its receipt identifies it.
func TestDeviceRequestArrivesAgainAtAPartlyRepairedNode(t *testing.T) {
	t.Parallel()
	s := withDeviceTables(shops(t, 2, false, hideDeletes))
	w, d, other, near, far := s.w, s.all[0], s.all[1], s.w.nodes[0], s.w.nodes[2]
	early, late := queue.Key{Table: stockTable, Key: "other"}, queue.Key{Table: stockTable, Key: keptKey} // in the order of repair
	deliver := func(by *device, key queue.Key) *sentPush {
		by.core = near
		by.sync()
		w.run(time.Second)
		by.write(key)
		by.pushTo(near)
		return s.pushes[len(s.pushes)-1]
	}
	cutOff(far)
	for range 3 {
		deliver(other, early)
	}
	repeated := deliver(d, early)
	for range 6 {
		deliver(other, early)
	}
	marked := deliver(d, late)
	w.run(quietPeriod)

	hasArrived := func(p *sentPush) bool {
		c := p.changes[0][0]
		held, _ := far.driver.Held(c.at.Table, c.at.Key)
		return c.isIn(held)
	}
	w.net.heal()
	far.awake = true // so that it takes its frames one by one
	for end := w.now.Add(quiesceTimeout); !hasArrived(repeated) && w.now.Before(end); {
		if w.run(time.Millisecond); len(far.inbox) > 0 {
			frame := far.inbox[0]
			far.inbox = far.inbox[1:]
			far.step(frame, engine.Flush{})
		}
	}
	far.inbox, far.awake = nil, false
	cutOff(far)
	require.True(t, hasArrived(repeated))
	require.False(t, hasArrived(marked))
	s.submit(repeated, far, func([]push.Answer) {})
	requireSoundEnd(t, s)
}

// The members have collected the record of the first attempt, so a second one would count too.
func TestDeviceRepeatsItsWriteAtANodeThatHasRestartedEmpty(t *testing.T) {
	t.Parallel()
	s := withDeviceTables(shops(t, 1, true, hideDeletes, func(o *kv.TableOptions) { o.Storage = kv.InMemory }))
	w, d, far := s.w, s.all[0], s.w.nodes[2]
	d.write(queue.Key{Table: stockTable, Key: keptKey})
	d.pushUnanswered(w.nodes[0])
	w.awaitQuiescence()

	far.crash()
	cutOff(far)
	far.boot(nil)
	for end := w.now.Add(quiesceTimeout); !far.isServing() && w.now.Before(end); {
		w.run(time.Second)
	}
	require.True(t, far.isServing())
	d.pushTo(far)
	requireSoundEnd(t, s)
	require.False(t, s.changes[queue.Key{Table: stockTable, Key: keptKey}][0].isSeparated(), "the edit may count twice")
}

// The person is wrong to discard the write, since the cluster lacks it.
func TestDeviceDiscardsADivergedWriteAndDeliversTheNext(t *testing.T) {
	t.Parallel()
	s := withDeviceTables(shops(t, 1, false, hideDeletes))
	d, n := s.all[0], s.w.nodes[0]
	present, missing := keptDeviceKey(), queue.Key{Table: stockTable, Key: keptKey}
	keys := []queue.Key{present, missing}
	for _, key := range keys {
		d.write(key)
	}
	image := d.clone()
	s.clonedIDs[d.queue.ID()] = true
	for _, key := range keys { // the watermarks pass the writes of the image
		d.discard(key)
		d.write(key)
	}
	d.discard(missing)
	d.write(queue.Key{Table: stockTable, Key: "other"})
	d.pushTo(n)

	d.deviceDisk = image
	d.boot()
	for _, key := range keys {
		d.write(key)
	}
	d.pushTo(n)
	for _, key := range keys {
		d.discard(key)
	}
	d.pushTo(n)
	require.NoError(t, s.w.err)
	entry, err := s.read(n, present)
	require.NoError(t, err)
	changes := s.changes[present]
	require.Zero(t, shown(entry).contribution(changes[0].index).times, "the discarded edit")
	require.EqualValues(t, 1, shown(entry).contribution(changes[len(changes)-1].index).times, "the next edit")

	entry, err = s.read(n, missing)
	require.NoError(t, err)
	require.False(t, entry.Exists(), "the next edit has brought the discarded creation along")
	require.Equal(t, blockedDiscardedBase, d.queue.KeyProgress(missing, d.queue.Round(), d.now()).Blocked.Reason)
	requireSoundEnd(t, s)
}

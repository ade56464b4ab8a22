package sim

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// Histories with devices.
//
// These are histories of edits in which devices take part (device.go). A device runs the real queue, and
// pushes to any node. It goes offline, crashes at every step of its work, is cloned or restored from an
// image, and has a clock that may be a year wrong. Its requests are lost and delayed, and arrive again
// days later at other nodes (device_push.go). Its clients also save entries of any age (device_save.go).
// In some histories the cluster forgets devices (device_horizon.go).
//
// Devices and ordinary clients write three tables (device_tables.go):
//
//   - The table of edits. Its oracle follows a device's edits like any others, and checks every read.
//   - notesTable, in which the newest version wins. Its keys show whether a repeated write undoes a delete,
//     whether a time to live starts at the core, and whether the edit that was made last wins.
//   - stockTable, which an operator drops, creates again and restores from backups.
//
// When the faults stop, the devices stay offline until the cluster is quiescent, so that it has collected
// all that it can. Then they must deliver everything. device_oracle.go has the checks.

// The counters of histories with devices.
const (
	countDeviceHistory  = "history with devices"
	countDeviceWrite    = "write at a device"
	countDeviceCrash    = "crash of a device"
	countCloned         = "device cloned"
	countDeviceRestored = "device restored from an image"
	countDiscarded      = "pending write discarded"
	countCancelled      = "creation that a delete undoes at a device"
	countCombined       = "edit that a device has combined with the next"
	countRebased        = "write that is rebased after a discard"
	countTimeCorrected  = "edit time that a device must correct"
	countRetried        = "diverged write retried"
	countMayBeContained = "repeated write that another edit may contain"
	countDaysPassed     = "days that pass at once"
	countOldPush        = "push that arrives again"
	countPushed         = "pushed write"
	countPushedAgain    = "pushed write that is applied again"
	countOldWrite       = "write applied to the successor of its table"
	countStockReplaced  = "table of devices replaced"
	countStockExact     = "edit that must count exactly after a restore"
	countStockEdit      = "edit of the stock at the end"
	countStockSeparated = "edit of the stock at the end that may count again"
	countStaysDeleted   = "key of a device that must stay deleted"
	countLateLoser      = "edit that arrives last and must lose by its time"
	countReceiptsGone   = "device whose earlier receipts must be gone"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
	// devicesLength is the usual length of a history. A longer one is not needed, since days pass at once.
	devicesLength = 20 * time.Second
	// formationTime is how long the first nodes may take to form a cluster.
	formationTime = 3 * time.Second
	// maxDevices limits the devices of a random history, including clones.
	maxDevices = 6
	// drainTimeout is how long the devices may take to deliver their writes once the faults have stopped.
	// A write may have to wait until a dead actor is finalized.
	drainTimeout = time.Minute
)

// deviceProfile says how the devices of a history behave.
type deviceProfile struct {
	numDevices int
	// Mean times between a device's writes, and between changes of its core, which may leave it offline.
	writes, moves time.Duration
	// formUses is the mean time between the actions of a device's clients that save, or zero for never.
	// maxSaves is the length of its log of saves.
	formUses time.Duration
	maxSaves int
	// usesPatches is set if pushes have patches and the names of bases.
	usesPatches bool
	// loss is the probability that a message between a device and a core is lost, and crashes that a device
	// crashes at one step.
	loss, crashes float64
	// coreCrashes is the probability that a core crashes during a push.
	coreCrashes float64
	// isolations is the probability that a core is cut off from the others as a push arrives, and loses the
	// answer. roam is that of a move to another core after an answer or a timeout.
	isolations, roam float64
	// Mean times between faults, or zero for never.
	repeats, clones, jumps, denials, days, replacements time.Duration
}

// devices simulates the devices of a history, and the people who look after them.
type devices struct {
	deviceProfile

	w   *world
	x   *editors
	all []*device
	// keys are those that devices may write.
	keys        []queue.Key
	numRequests uint64
	pushes      []*sentPush
	// denied is the key that the devices have no right to write at present.
	denied    queue.Key
	clonedIDs map[push.DeviceID]bool
	// epochs has the epoch of each table ID, and epochsOf those of each name.
	epochsOf map[string][]uint64
	epochs   map[uint64]uint64
	changes  map[queue.Key][]*change
	stock    stock
	// documents numbers the changes of the keys outside the table of edits.
	documents map[queue.Key]*editedKey
	// hasTimeDrifted is set once a node has reported a wrong time, as it may after days have passed at once.
	hasTimeDrifted bool
	// isDraining is set while the devices push without pauses.
	isDraining bool
}

func newDevices(w *world) *devices {
	s := &devices{
		w: w, x: w.editors, clonedIDs: map[push.DeviceID]bool{}, epochs: map[uint64]uint64{}, changes: map[queue.Key][]*change{},
		stock: stock{origins: map[uint64][]*backup{}}, documents: map[queue.Key]*editedKey{}, epochsOf: map[string][]uint64{},
	}
	for _, k := range s.x.keys {
		s.keys = append(s.keys, queue.Key{Table: editTable, Key: k.name})
		s.documents[s.keys[len(s.keys)-1]] = k
	}
	return s
}

// drawProfile draws the behavior of the devices, and adapts the rest of the history to it.
func (s *devices) drawProfile() {
	const ms, second = time.Millisecond, time.Second
	w, faults := s.w, s.w.options.Faults
	often := func(kind Faults, p float64) float64 {
		if p = pick(w, []float64{0, p, p}); faults.Has(kind) {
			return p
		}
		return 0
	}
	every := func(kind Faults, mean time.Duration) time.Duration { return time.Duration(often(kind, float64(mean))) }
	s.deviceProfile = deviceProfile{
		numDevices: 1 + w.rand.IntN(4), writes: pick(w, []time.Duration{200 * ms, 400 * ms}), moves: pick(w, []time.Duration{500 * ms, 4 * second}),
		loss: often(Loss, 0.2), crashes: often(Crash, 0.02), coreCrashes: often(Crash, 0.01),
		isolations: often(Cut, 0.03), roam: pick(w, []float64{0.1, 0.5}),
		repeats: every(Duplicate, 300*ms), jumps: every(Skew, 6*second), denials: every(Delay, 3*second), days: every(Delay, 8*second),
		replacements: every(Drop, 8*second),
	}
	if w.chance(0.4) {
		s.clones = every(Twin, 5*second)
	}
	s.usesPatches = w.options.Seed%3 == 0
	if w.options.Seed%4 >= 2 {
		s.formUses, s.maxSaves = pick(w, []time.Duration{60 * ms, 200 * ms}), pick(w, []int{8, queue.DefaultMaxSaves, queue.DefaultMaxSaves})
	}
	// Devices write only three-way tables, and only once all members are upgraded.
	x, v := s.x, &w.profile
	x.switches, v.upgrade, x.table.Order = false, 0, ""
	v.closeAfter = min(v.closeAfter, 5*second) // so that actors are retired while devices are offline
	x.numClients, x.pause = w.rand.IntN(3), max(x.pause, 300*ms)
	if v.alwaysTrap { // such a history has no other restarts
		s.coreCrashes, s.isolations, s.days = 0, 0, 0
	}
	if s.isolations > 0 { // the other checks must expect splits
		v.cuts = cmp.Or(v.cuts, 10*second)
	}
	if w.chance(0.5) { // edit times can be checked only if the nodes agree on the time
		v.skew = min(v.skew, 30*ms)
	}
	if faults.Has(Forget) && faults.Has(Join) && !v.alwaysTrap && w.chance(0.2) {
		v.replacements = 8 * second
	}
}

// startDevices starts the devices of a random history, and their faults.
func (h *history) startDevices() {
	s := h.devices
	h.note("device profile %+v", s.deviceProfile)
	s.addTables()
	for range s.numDevices {
		d := s.add(newDeviceDisk())
		d.needsImage = s.clones > 0
		s.start(h, d)
	}
	h.repeat(200*time.Millisecond, s.operate)
	h.repeat(s.writes, s.writeAtCore)
	h.repeat(s.repeats, s.repeatOldPush)
	h.repeat(s.clones, func() { s.copyDevice(h, pick(s.w, s.all)) })
	h.repeat(s.jumps, func() {
		d := pick(s.w, s.all)
		d.skew, d.isWallSet = s.anySkew(), true
	})
	h.repeat(s.denials, func() { s.denied = pick(s.w, []queue.Key{{}, s.anyKey()}) })
	h.after(formationTime, func() {
		h.repeat(s.days, func() { s.pass(day + h.upTo(7*day)) })
		h.repeat(s.replacements, s.replaceStock)
	})
}

func (s *devices) add(disk deviceDisk) *device {
	d := &device{deviceDisk: disk, s: s, w: s.w, name: "d" + strconv.Itoa(len(s.all)), skew: s.anySkew(), isWallSet: true}
	s.all = append(s.all, d)
	if isClone := d.issuer != 0; !isClone {
		d.isReleased = !s.areForgotten() || len(s.all)%3 == 0
	}
	d.issuer = cmp.Or(d.issuer, queue.Issuer(len(s.all)))
	d.boot()
	return d
}

func (s *devices) anySkew() time.Duration {
	if !s.w.options.Faults.Has(Skew) {
		return 0
	}
	return pick(s.w, []time.Duration{0, 0, -year, year})
}

// start schedules the work of a device until the faults stop.
func (s *devices) start(h *history, d *device) {
	d.core = h.anyNode()
	h.repeat(s.writes, func() { d.write(s.anyKey()) })
	h.repeat(s.formUses, d.useForm)
	h.repeat(150*time.Millisecond, func() {
		if d.needsImage && len(d.unsent) > 0 {
			d.needsImage = false
			s.copyDevice(h, d)
			d.boot() // it was stopped for that
		}
		d.push()
	})
	h.repeat(700*time.Millisecond, d.sync)
	h.repeat(2*time.Second, d.attend)
	h.repeat(s.moves, func() {
		if d.core, d.syncing = h.anyNode(), 0; h.chance(0.3) {
			d.core = nil
		}
	})
	h.repeat(10*time.Second, func() {
		if s.denials > 0 {
			d.discard(s.anyKey())
		}
	})
}

// copyDevice takes an image of a device. Later it starts a clone from that, or restores the device.
func (s *devices) copyDevice(h *history, original *device) {
	image := original.clone()
	s.clonedIDs[original.queue.ID()] = true
	for _, key := range s.keys {
		for _, c := range slices.Concat(image.unsent[key], image.sent[key].changes) {
			c.isCloned = true
		}
	}
	s.x.later(s.w.upTo(3*time.Second), func() {
		if len(s.all) < maxDevices && s.w.chance(0.5) {
			s.w.note("%s is cloned", original.name)
			s.w.counts[countCloned]++
			s.start(h, s.add(image))
			return
		}
		s.w.note("%s is restored", original.name)
		s.w.counts[countDeviceRestored]++
		original.deviceDisk, original.isWallSet = image, true
		original.boot()
	})
}

// pass moves all clocks ahead at once. Scheduled actions move with them.
func (s *devices) pass(d time.Duration) {
	s.w.note("%v pass", d)
	s.w.counts[countDaysPassed] += int(d / day)
	s.w.now, s.w.begin = s.w.now.Add(d), s.w.begin.Add(d)
}

// drain connects the devices to a quiescent cluster, until they have delivered all their writes.
func (s *devices) drain() {
	s.denied = queue.Key{}
	s.isDraining = true
	defer func() { s.isDraining = false }()
	fewest := math.MaxInt
	for end := s.w.now.Add(drainTimeout); s.w.err == nil; {
		why, numWrites := "", 0
		for _, d := range s.all {
			numWrites += d.queue.Summary(d.now()).Writes + d.queue.NumKept()
			if pending := d.pendingWork(); pending != "" {
				why, d.core = pending, pick(s.w, s.w.staying())
				d.attend()
				d.push()
				d.sync()
			}
		}
		switch {
		case why == "":
			return
		case numWrites < fewest: // a clone's writes of one key diverge one by one, and each needs a round
			fewest, end = numWrites, s.w.now.Add(drainTimeout)
		case s.w.now.After(end):
			s.w.fail("%v after the last delivery, %s", drainTimeout, why)
		}
		s.w.run(500 * time.Millisecond)
	}
}

// finish lets the devices deliver their writes. Each then makes one more in each table, whose watermark must
// free all its earlier receipts.
func (s *devices) finish() {
	if s.w.err != nil {
		return
	}
	s.x.repairHandler()
	for _, table := range []string{notesTable, stockTable} {
		s.ensureTable(s.w.staying()[0], table)
	}
	s.w.run(time.Second)
	s.drain()
	s.syncAll()
	for _, d := range s.all {
		d.lastWrites = map[string]bool{}
		for _, key := range []queue.Key{keptDeviceKey(), {Table: notesTable, Key: lastNote}, {Table: stockTable, Key: keptKey}} {
			d.write(key)
			d.lastWrites[key.Table] = len(d.unsent[key]) > 0
		}
	}
	s.drain()
	s.w.awaitQuiescence()
	s.check()
	s.checkForgetting()
	s.endConflicts()
}

// endConflicts overwrites the keys outside the table of edits, so that no history needs to be kept for them.
func (s *devices) endConflicts() {
	n := s.w.staying()[0]
	for _, key := range s.keys {
		held, _ := n.driver.Held(key.Table, key.Key) // the check has read the key
		if s.w.err == nil && key.Table != editTable && len(held.Versions) > 0 {
			_ = n.alter("overwrite "+key.Key, func(ctx context.Context, e *engine.Engine) error { // alter checks the outcome itself
				_, err := e.Put(ctx, key.Table, []kv.KV{{Key: key.Key, Value: document{}.encode()}})
				return err //nolint:wrapcheck // the client's own call
			})
			s.w.run(10 * time.Millisecond)
		}
	}
}

// syncAll gives every device a new copy.
func (s *devices) syncAll() {
	for _, d := range s.all {
		d.core, d.syncing = pick(s.w, s.w.staying()), 0
		d.sync()
	}
	s.w.run(time.Second)
}

// isServing reports whether a client can use the node.
func (n *node) isServing() bool { return n.isUp() && !n.paused && n.driver.Ready() }

// hasThreeWay reports whether the node serves a table that is three-way.
func (n *node) hasThreeWay(table string) bool {
	active := n.table(table).Active
	return active != nil && active.Merge == kv.MergeThreeWay
}

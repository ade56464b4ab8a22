package sim

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// Histories inside the fault model.
//
// The guarantee of three-way tables names the faults under which it has no exception. A history of edits, with or without
// devices, can be limited to those:
//
//   - Every node has a working disk, and knows how many nodes bootstrap the cluster. Tables have the default level, all,
//     or else quorum.
//   - Clients give their writes idempotency keys. Devices are not cloned.
//   - Nodes crash, pause, restart and join, and the network splits and flaps, at any time.
//   - One node at a time loses its disk. Fewer nodes than bootstrap a cluster are ever without data.
//   - The operator forgets no member and merges no key by hand, and restores real backups while all members are present.
//
// The oracles are then stricter. No read may find a key failed, not even during a network split. An acknowledged edit must
// survive, whichever disks are lost. At the level all there is one exception: its only disk is lost, and no device has made it.
// No second cluster may begin. And none of the allowances applies that exist for such a cluster, for a version that has
// overtaken its ancestors, or for an operator's override.

const (
	countModelHistory = "history inside the fault model"
	countLostDisk     = "disk that is lost"
	countOnlyDisk     = "acknowledged edit whose only disk is lost"
	countFlap         = "link that returns for a moment"
	countRealRestore  = "restore of a backup with receipts"
)

// LimitToModel keeps a history with Edits or Devices inside the fault model. The level of its tables is kv.AckAll or
// kv.AckQuorum. It implies Discs.
func (o *Options) LimitToModel(level kv.AckLevel) {
	o.modelLevel, o.Discs = level, true
}

func (w *world) isInModel() bool { return w.options.modelLevel != "" }

// limitToModel adapts the profiles of a history that begins with so many nodes.
func (h *history) limitToModel(numNodes int) {
	const second = time.Second
	h.counts[countModelHistory]++
	v, x, faults := &h.profile, h.editors, h.options.Faults
	v.bootstrapExpect, v.neverForgets = numNodes, true
	v.standalones, v.rebuilds, v.full, v.twins, v.forgetAfter, v.replacements = 0, 0, 0, 0, 0, 0
	if faults.Has(Cut) && !v.alwaysTrap {
		v.flaps = pick(h.world, []time.Duration{0, 6 * second})
	}
	if faults.Has(Crash) && !v.alwaysTrap {
		v.lostDisks = pick(h.world, []time.Duration{0, 4 * second, 10 * second})
	}
	if faults.Has(Delay) && h.chance(0.3) {
		v.latency = 40 * time.Millisecond
	}
	x.table.Ack = h.options.modelLevel
	x.withoutID, x.mergesByHand, x.switches = 0, false, false
	if h.devices != nil {
		h.devices.clones = 0
	}
}

// flap splits the network, and lets the link return a few times for a moment before it heals.
func (h *history) flap() {
	sideOf := h.split()
	var returnLater func(times int)
	returnLater = func(times int) {
		h.after(h.about(1500*time.Millisecond), func() {
			if h.heal(); times == 0 {
				return
			}
			h.counts[countFlap]++
			h.after(h.upTo(500*time.Millisecond), func() {
				if !h.faultsStopped {
					h.note("cut %v again", sideOf)
					h.net.split(sideOf)
					returnLater(times - 1)
				}
			})
		})
	}
	returnLater(1 + h.rand.IntN(3))
}

// loseDisk gives a node an empty disk. At the level all, half of these nodes first take writes while they are cut off.
func (h *history) loseDisk() {
	n := h.anyNode()
	isLastLossRepaired := h.counts[countLostDisk] == 0 || h.areAllPresent() && !slices.ContainsFunc(h.nodes, h.editors.mayLackEdits)
	if h.numWithoutData() > 0 || !isLastLossRepaired || len(h.nodes) == 1 {
		return
	}
	if h.options.modelLevel != kv.AckAll || !h.options.Faults.Has(Cut) || h.chance(0.5) {
		h.replaceDisk(n)
		return
	}
	h.counts[CountCut]++
	h.note("%s is cut off before it loses its disk", n.name)
	h.net.split(map[string]int{n.name: 1})
	if h.devices != nil {
		pick(h.world, h.devices.all).core = n
	}
	numLosses := h.counts[countLostDisk]
	h.after(time.Second+h.upTo(3*time.Second), func() {
		if isOnlyLoss := h.counts[countLostDisk] == numLosses && h.numWithoutData() == 0; isOnlyLoss && !h.faultsStopped {
			h.replaceDisk(n)
		}
		h.after(h.upTo(3*time.Second), h.heal)
	})
}

// replaceDisk restarts a node with an empty disk. Half of these nodes are then cut off.
func (h *history) replaceDisk(n *node) {
	h.counts[countLostDisk]++
	h.note("%s loses its disk", n.name)
	n.crash()
	if h.options.modelLevel == kv.AckAll {
		h.excuseEditsOnlyAt(n)
	}
	n.generation++ // cancel any scheduled start
	n.disk = h.disk()
	n.comeBack(50*time.Millisecond+h.about(time.Second), nil)
	if h.options.Faults.Has(Cut) && h.chance(0.5) {
		h.counts[CountCut]++
		h.net.split(map[string]int{n.name: 1})
		h.after(3*time.Second+h.about(2*time.Second), h.heal)
	}
}

// excuseEditsOnlyAt lets the acknowledged edits vanish that are on no other disk than that of a node. Those of devices
// must be sent again.
func (w *world) excuseEditsOnlyAt(lost *node) {
	others := w.disksOtherThan(lost)
	for _, k := range w.editors.keys {
		for _, e := range k.edits {
			w.excuseUnlessAt(others, editTable, e, e.hasAttemptIn)
		}
	}
	if w.devices == nil {
		return
	}
	for _, key := range w.devices.keys {
		for _, c := range w.devices.changes[key] {
			if key.Table != editTable {
				w.excuseUnlessAt(others, key.Table, c.edit, c.isIn)
			}
		}
	}
}

func (w *world) disksOtherThan(lost *node) (disks []*engine.Driver) {
	for _, n := range w.nodes {
		if started := n.startFromDisk(); started != nil && n != lost {
			disks = append(disks, started)
		}
	}
	return disks
}

func (e *edit) hasAttemptIn(held engine.Held) bool {
	return slices.ContainsFunc(e.attempts, func(d *trackedDot) bool { return held.Has(held.Renamed(d.Dot)) })
}

func (w *world) excuseUnlessAt(disks []*engine.Driver, table string, e *edit, isIn func(engine.Held) bool) {
	hasIt := func(disk *engine.Driver) bool {
		held, err := disk.Held(table, e.key.name)
		return err == nil && isIn(held)
	}
	isRequired := slices.ContainsFunc(e.holders, func(h editHolder) bool { return h.mustSurvive })
	if !isRequired || slices.ContainsFunc(disks, hasIt) {
		return
	}
	w.counts[countOnlyDisk]++
	w.note("%v in %s has lost its only disk", e, table)
	e.hasLostOnlyDisk = true
	e.excuseIfLost()
}

// excuseIfLost lets an edit vanish that has lost its only disk, unless a device can send it again.
func (e *edit) excuseIfLost() {
	if !e.hasLostOnlyDisk || e.isAtDevice {
		return
	}
	for i := range e.holders {
		e.holders[i].mustSurvive = false
	}
}

func (w *world) numWithoutData() (count int) {
	for _, n := range w.nodes {
		if !n.disk.hasServed {
			count++
		}
	}
	return count
}

// mayJoin reports whether one more empty node could not help to bootstrap a second cluster.
func (w *world) mayJoin() bool {
	return !w.isInModel() || w.numWithoutData()+1 < w.profile.bootstrapExpect
}

// areAllPresent reports whether `kvnode cluster health` would pass.
func (w *world) areAllPresent() bool {
	isAbsent := func(m kv.Member) bool { return !m.Connected || !m.Ready }
	return !slices.ContainsFunc(w.nodes, func(n *node) bool {
		return !n.isServing() || len(n.members()) < len(w.nodes) || slices.ContainsFunc(n.members(), isAbsent)
	})
}

// mayRestore reports whether the operator may start a restore.
func (w *world) mayRestore() bool {
	isRestoring := func(n *node) bool { return n.restore != nil }
	return !w.isInModel() || w.areAllPresent() && !slices.ContainsFunc(w.nodes, isRestoring)
}

// backUp returns the backup that a node would write of a table, or nil if that would have to wait.
func (n *node) backUp(table string) []byte {
	var file bytes.Buffer
	_, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) error {
		return e.WriteBackup(ctx, &file, engine.BackupSection{}, kv.BackupTables(table))
	}, nil)
	if err != nil {
		return nil
	}
	return file.Bytes()
}

// checkNotFailed checks a read inside the model.
func (n *node) checkNotFailed(table, key string, entry kv.Entry) {
	if n.w.isInModel() && entry.State == kv.Failed {
		n.w.fail("%s shows %s/%s as failed inside the fault model (%s), siblings %s", n.name, table, key, entry.Reason, n.siblings(table, key))
	}
}

// checkMayBeginCluster is called when a node has begun to serve without a donor and without data.
func (n *node) checkMayBeginCluster() {
	if n.w.isInModel() && n.w.numWithoutData() < len(n.w.nodes) {
		n.w.fail("%s serves without the history of the cluster", n.name)
	}
}

// checkOneHistory checks that no table has met another that began separately, for which the oracles have allowances.
func (s *devices) checkOneHistory(c *change) {
	if s.w.isInModel() && !s.x.hasSeveralClusters() && c.isSeparated() {
		s.w.fail("%v was stored in a table that has met another", c)
	}
}

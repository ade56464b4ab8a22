package sim

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// Saves at devices, which half of the histories with devices have.
//
// People open forms at a device, and keep them open through all its faults. They save from a form of any age,
// continue from the entry that a save returns, and save again from one that they have saved from before. They
// repeat saves, with or without having got the answer, after restarts, and at other devices.
//
// The oracle of edits requires each accepted save exactly once. In addition:
//
//   - a save is refused only if its table has been replaced, and then it is, unless that accepts old writes;
//   - a repetition is answered like the first attempt, unless the device has dropped saves from its log;
//   - a write without a context is sent only to a core that has the write from which its base was read.

const (
	countDeviceSave     = "save at a device"
	countDeviceMerge    = "save that a device merges itself"
	countOlderSave      = "save of an entry that the device no longer shows"
	countRepeatedSave   = "save that a device recognizes"
	countLostSave       = "save that is queued by its repetition"
	countUnknownSave    = "repeated save that a device cannot decide"
	countOldTableSave   = "save that is refused because its table was replaced"
	countUnnamedSave    = "save that is pushed without a context"
	countUnresolvedSave = "save of an unresolved key at a device"
)

const (
	// maxForms limits the open forms of a device, and maxRepeatable the saves that its clients may repeat.
	maxForms      = 8
	maxRepeatable = 16
	// unmarkedRetryAge is how long a client may repeat a save without giving its age.
	unmarkedRetryAge = 10 * time.Minute
)

// form is an entry that a client of a device holds.
type form struct {
	key     queue.Key
	value   []byte // nil if the key was absent
	context string
	tableID uint64
	// shows is the pending change whose value it has, or nil if it is from the copy.
	shows        *change
	isUnresolved bool
}

// save is one call of kv.Save, through all its attempts.
type save struct {
	from      form
	change    *change
	firstSent time.Time
	// context is the answer to the attempt that was stored, or empty.
	context string
}

// feed identifies a device's connection to a node.
type feed struct {
	core       *node
	generation int
}

func feedOf(n *node) feed { return feed{n, n.generation} }

// follow tells the queue if the device has another connection than before.
func (d *device) follow(f feed) {
	if d.feed != f {
		d.feed = f
		d.queue.ForgetConfirmations()
	}
}

// useForm makes a client open a form, save from one, or repeat a save.
func (d *device) useForm() {
	switch action := d.w.rand.IntN(10); {
	case action < 3 || len(d.forms) == 0:
		if key := d.s.anyKey(); key.Table != notesTable {
			d.openForm(key)
		}
	case action < 8 || len(d.saves) == 0:
		d.saveForm(pick(d.w, d.forms[max(len(d.forms)-pick(d.w, []int{1, 3, maxForms}), 0):]))
	default:
		d.repeatSave(pick(d.w, d.saves[max(len(d.saves)-pick(d.w, []int{1, maxRepeatable}), 0):]))
	}
}

func (d *device) openForm(key queue.Key) {
	value, context, base, _ := d.read(key)
	f := form{key: key, value: value, context: context, tableID: base.TableID}
	switch pending, isPending := d.queue.Shown(key); {
	case base.TableID == 0:
		return
	case pending.Delivery != nil:
		// This need not be the latest change. If a person discards the writes after a delivered one, the device shows that again.
		f.shows = d.delivered[key]
	case isPending:
		f.shows = d.latest[key]
	case base.Exists:
		f.context, f.isUnresolved = context+d.issuer.CopySuffix(base.TableID), !isResolved(d.copy.entries[key])
	case isResolved(d.copy.entries[key]):
		f.context = d.issuer.AbsentContext(key, base.TableID)
	default:
		return
	}
	d.forms = appendRecent(d.forms, f, maxForms)
}

// appendRecent appends to a copy of a list, and drops its oldest elements beyond a limit.
func appendRecent[T any](list []T, element T, limit int) []T {
	return append(slices.Clone(list[max(len(list)+1-limit, 0):]), element)
}

// saveForm edits a form's value and saves it.
func (d *device) saveForm(f form) {
	c := &change{at: f.key, edit: d.s.x.newEdit(basis{key: d.s.documents[f.key], value: f.value}, false), form: &f}
	d.s.changes[f.key] = append(d.s.changes[f.key], c)
	v := &save{from: f, change: c, firstSent: d.w.now}
	d.saves = appendRecent(d.saves, v, maxRepeatable)
	d.attemptSave(v, queue.Save{IsFirst: true})
}

// repeatSave repeats a save at its device, or at another that is no clone of that.
func (d *device) repeatSave(v *save) {
	var attempt queue.Save
	if age := d.w.now.Sub(v.firstSent); age >= unmarkedRetryAge || d.w.chance(0.7) {
		attempt.RetryAge = age + 1
	}
	if other := pick(d.w, d.s.all); other.issuer != d.issuer && d.w.chance(0.3) {
		if _, _, err := other.submitSave(v, attempt); err == nil {
			d.w.fail("%s accepts %v, which %s may have queued", other.name, v.change, d.name)
		}
		return
	}
	d.attemptSave(v, attempt)
}

// submitSave gives a save to the queue, at first without its base.
func (d *device) submitSave(v *save, attempt queue.Save) (context string, changes queue.Changes, err error) {
	key := v.from.key
	_, _, base, _ := d.read(key)
	attempt.Edit = queue.Edit{Table: key.Table, Key: key.Key, Value: v.change.written, Context: v.from.context, IdempotencyKey: v.change.String(), Copy: base}
	attempt.AcceptsOldWrites = d.copy.acceptsOldWrites[key.Table]
	attempt.Merge = func(s queue.Sides) ([]byte, bool) { return d.s.x.mergeAtDevice(key.Key, s) }
	context, changes, err = d.queue.Save(d.now(), attempt)
	if errors.Is(err, kv.ErrStaleContext) && v.from.value != nil {
		d.w.counts[countOlderSave]++
		attempt.Base = &v.from.value
		return d.queue.Save(d.now(), attempt)
	}
	return context, changes, err //nolint:wrapcheck // the client's own call
}

// attemptSave makes one attempt, and checks its answer.
func (d *device) attemptSave(v *save, attempt queue.Save) {
	c, position := v.change, d.queue.Position()
	if d.copy.tableIDs[c.at.Table] == 0 { // the device is not ready
		return
	}
	mustBeRefused := d.needsOldWrites(v.from) && !d.copy.acceptsOldWrites[c.at.Table]
	context, changes, err := d.submitSave(v, attempt)
	d.w.note("%s saves %v from %v (first %v, age %v) -> %v", d.name, c, v.from.shows, attempt.IsFirst, attempt.RetryAge, err)
	switch {
	case err != nil:
		d.checkSaveError(v, attempt, err)
	case v.context != "" && (context != v.context || len(changes.Records) > 0):
		d.w.fail("%s does not recognize the repetition of %v", d.name, c)
	case v.context != "":
		d.w.counts[countRepeatedSave]++
	case mustBeRefused:
		d.w.fail("%s accepts %v, although its table has been replaced", d.name, c)
	case d.crashesAt("before it stores a save"):
		d.repeatSoon(v)
	default:
		c.savedIn = d.copy.tableIDs[c.at.Table]
		c.madeAt, c.isTimeLost, c.isCombined, v.context = d.w.now, d.isTimeLost, d.queue.Position() == position, context
		c.previous = d.latest[c.at]
		d.storeSave(v, changes, attempt.IsFirst)
	}
}

func (d *device) storeSave(v *save, changes queue.Changes, isFirst bool) {
	c := v.change
	d.numSaves++
	d.w.counts[countDeviceSave]++
	if !isFirst {
		d.w.counts[countLostSave]++
	}
	if v.from.isUnresolved {
		d.w.counts[countUnresolvedSave]++
	}
	if c.at == keptDeviceKey() { // the device shows the saved value, which may lack its other edits
		saved := decodeDocument(c.written)
		d.own = slices.DeleteFunc(slices.Clone(d.own), func(e *edit) bool { return saved.contribution(e.index).times == 0 })
	}
	d.storeWrite(c, changes)
	if d.crashesAt("before it answers a save") {
		d.repeatSoon(v)
		return
	}
	d.forms = appendRecent(d.forms, form{key: c.at, value: c.written, context: v.context, tableID: v.from.tableID, shows: c}, maxForms)
}

// repeatSoon repeats a save whose answer was lost, unless its client is gone by then.
func (d *device) repeatSoon(v *save) {
	d.s.x.later(d.w.upTo(time.Second), func() {
		if slices.Contains(d.saves, v) {
			d.repeatSave(v)
		}
	})
}

func (d *device) checkSaveError(v *save, attempt queue.Save, err error) {
	switch {
	case errors.Is(err, kv.ErrNotAcknowledged) && !attempt.IsFirst && d.numSaves > d.s.maxSaves:
		d.w.counts[countUnknownSave]++
	case errors.Is(err, kv.ErrBadContext) && v.context == "" && d.isOfReplacedTable(v.from):
		d.w.counts[countOldTableSave]++
	default:
		d.w.fail("%s refuses the save %v: %w", d.name, v.change, err)
	}
}

// isOfReplacedTable reports whether a form may be from another table than the device's copy.
func (d *device) isOfReplacedTable(f form) bool {
	current := d.copy.tableIDs[f.key.Table]
	// A node that has lost its data and finds no member begins a cluster, whose tables have the first epoch again.
	hasNewCluster := d.s.x.exceptions&standaloneNode != 0
	if f.shows != nil { // a pending write may be older than the copy in which it was shown
		return hasNewCluster || len(d.s.epochsOf[f.key.Table]) > 1
	}
	return d.s.epochs[f.tableID] != d.s.epochs[current] || hasNewCluster && f.tableID != current
}

// needsOldWrites reports whether a form has a value from an earlier table, which the device no longer shows.
func (d *device) needsOldWrites(f form) bool {
	shown, _, current, _ := d.read(f.key)
	isInCurrent := func(a attempt) bool { return a.epoch >= d.s.epochs[current.TableID] }
	switch {
	case f.value == nil, bytes.Equal(f.value, shown):
		return false
	case d.awaitsCopyOf(f.key): // it cannot tell which of the two tables is newer, and leaves that to the node
		return false
	case f.shows == nil:
		return d.isOfReplacedTable(f)
	case f.shows.savedIn == current.TableID, f.shows.form != nil && f.shows.form.tableID == current.TableID:
		// It was read or saved in the present table, and then delivered to a node that had missed the drop of the earlier one.
		return false
	}
	return len(f.shows.applied) > 0 && !slices.ContainsFunc(f.shows.applied, isInCurrent)
}

// awaitsCopyOf reports whether the device has an unconfirmed delivery of a key to another table than that of its copy.
func (d *device) awaitsCopyOf(key queue.Key) bool {
	return slices.ContainsFunc(slices.Collect(d.queue.Deliveries()), func(v push.Delivery) bool {
		return v.Table == key.Table && v.Key == key.Key && v.TableID != d.copy.tableIDs[key.Table]
	})
}

// saveAcrossReplacement is called before the device takes a new copy. If that has another stock, clients read the
// old one a last time, and save afterwards.
func (d *device) saveAcrossReplacement(next deviceCopy) {
	if d.s.formUses == 0 || d.w.faultsStopped || next.tableIDs[stockTable] == d.copy.tableIDs[stockTable] {
		return
	}
	for _, key := range d.s.keys {
		if key.Table == stockTable {
			d.openForm(key)
		}
	}
	d.s.x.later(d.w.upTo(100*time.Millisecond), func() {
		for _, f := range d.forms {
			if f.key.Table == stockTable {
				d.saveForm(f)
			}
		}
	})
}

// mayMoveAcrossCut may take a device to a node that is cut off from its core, and so lacks its latest writes.
func (d *device) mayMoveAcrossCut() {
	if d.core == nil || d.w.faultsStopped || !d.w.chance(d.s.roam) {
		return
	}
	if i := slices.IndexFunc(d.w.nodes, func(n *node) bool { return n.isServing() && !d.w.net.isLinked(d.core, n) }); i >= 0 {
		d.core, d.syncing = d.w.nodes[i], 0
	}
}

// closeForms is called when a person discards writes of a key, and with them the edits in its open forms.
func (d *device) closeForms(key queue.Key) {
	d.forms = slices.DeleteFunc(slices.Clone(d.forms), func(f form) bool { return f.key == key })
	d.saves = slices.DeleteFunc(slices.Clone(d.saves), func(v *save) bool { return v.from.key == key && v.context == "" })
}

// checkUnnamed checks a write that the device is about to send. If it is a save without a context, the core must
// have the write from which its base was read, unless that may be lost.
func (d *device) checkUnnamed(w push.Write, c *change) {
	namesVersion := push.NamesVersions(w.Context)
	if c.form == nil || c.form.shows == nil || namesVersion || w.IsNew {
		return
	}
	d.w.counts[countUnnamedSave]++
	parent := c.form.shows
	isGone := parent.hasDiverged || parent.isCancelled
	if !d.core.isServing() || isGone || parent.isSeparated() {
		return
	}
	held, err := d.core.driver.Held(w.Table, w.Key)
	if err != nil || d.s.epochs[w.TableID] != held.Epoch {
		return
	}
	// A node has stored the parent while it ran alone, and has lost its data before it met this cluster.
	isLostUnheard := func(a attempt) bool {
		by := d.w.node(a.by.name)
		hasLostData := by.isRemoved || by.memory != a.by.memory
		return hasLostData && d.s.x.hasSeveralClusters() && held.Made(a.dot.Actor) == 0
	}
	canArrive := !parent.isOfOtherCluster(d.core, w.TableID) && !slices.ContainsFunc(parent.applied, isLostUnheard)
	if canArrive && d.s.lacks(d.core, held, parent) {
		d.w.fail("%s sends %v without a context to %s, which lacks %v", d.name, c, d.core.name, parent)
	}
}

// isOfOtherCluster reports whether a change was stored under a table ID that is not a node's, although the epochs may be
// equal. Its context is invalid at that node, which merges a later write with all versions if it accepts old writes.
func (c *change) isOfOtherCluster(n *node, tableID uint64) bool {
	return tableID != n.tableID(c.at.Table) && slices.ContainsFunc(c.applied, func(a attempt) bool { return a.tableID == tableID })
}

// lacks reports whether a node lacks a change, and may still get it. Its clocks do not show a write whose actor
// was retired long ago. The oracle of edits remembers those, and the stock never loses an edit.
func (s *devices) lacks(n *node, held engine.Held, c *change) bool {
	isGone := func(a attempt) bool { return a.epoch != held.Epoch || held.Lost(a.dot) }
	contains := func(v replica.Version) bool { return decodeDocument(v.Value).contribution(c.index).times > 0 }
	switch {
	case c.isIn(held), slices.ContainsFunc(c.applied, isGone):
		return false
	case c.at.Table == editTable:
		return s.x.coverage(n, c.key)[c.index] == absent
	}
	return !slices.ContainsFunc(held.Versions, contains)
}

// noteEpoch records the epoch of a table that a device has copied.
func (s *devices) noteEpoch(table string, id, epoch uint64) {
	if s.epochs[id] = epoch; !slices.Contains(s.epochsOf[table], epoch) {
		s.epochsOf[table] = append(s.epochsOf[table], epoch)
	}
}

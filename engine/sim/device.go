package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// device simulates a device that writes offline; device_history.go has the overview. It runs the real
// queue. Its feed is a model: a sync reads all keys at once, after asking about its deliveries.
type device struct {
	deviceDisk

	s       *devices
	w       *world
	name    string
	queue   *queue.Queue
	patcher push.Patcher
	// bootedAt is the last start at which its queue had the first format.
	bootedAt time.Time
	skew     time.Duration
	// core is the node that it follows, or nil while it is offline.
	core *node
	// feed is the connection that the queue knows of.
	feed feed
	// pushing and syncing identify the requests whose answers it awaits, or are 0.
	pushing, syncing uint64
	// isWallSet is set if the wall clock has jumped since the device last heard the cluster's time. After a
	// restart it then has no idea of that time, which isTimeLost says.
	isWallSet, isTimeLost bool
	// hasUnsavedTime is set if it has heard the time again after that, but has not stored the correction.
	hasUnsavedTime bool
	// hasSynced is set if it has heard a core since it was started.
	hasSynced bool
	// needsImage is set if it is to be copied between its first write and its first push.
	needsImage bool
	// misdated has the changes that it has made since it was started, while it had no idea of the time.
	misdated []*change
	// lastWrites has the tables in which it has made a write after delivering all others.
	lastWrites map[string]bool
}

// maxUnsavedDrift is the largest correction of its time that a queue does not store, to spare the disk.
const maxUnsavedDrift = 5 * time.Second

// deviceDisk is what a device keeps across a crash, together with what the oracle knows about it.
type deviceDisk struct {
	records map[string][]byte
	copy    deviceCopy
	// unsent has the changes of each key that are in no push yet, and sent those that await an answer.
	unsent map[queue.Key][]*change
	sent   map[queue.Key]sentChanges
	// kept has the changes of the writes that it has kept.
	kept map[push.WriteID][]*change
	// own has the edits of keptKey that the device must show.
	own []*edit
	// latest has the last change of each key, even if that was discarded, and delivered the last that was delivered.
	latest, delivered map[queue.Key]*change

	// isReleased is set if its program knows no send times.
	isReleased bool

	issuer queue.Issuer
	// forms and saves are those of its clients, and numSaves counts the saves that it has stored.
	forms    []form
	saves    []*save
	numSaves int
}

// deviceCopy is the result of a sync. It is immutable.
type deviceCopy struct {
	tableIDs  map[string]uint64
	entries   map[queue.Key]kv.Entry
	confirmed []push.Delivery
	time      time.Time
	feed      feed
	// acceptsOldWrites has that option of each table.
	acceptsOldWrites map[string]bool
	sendTimes        map[string]int64
}

// sentChanges are the changes that one pending write stands for.
type sentChanges struct {
	device  push.DeviceID
	number  uint64
	changes []*change
	// at is the time of its first attempt.
	at time.Time
	// isRetried is set if a person has asked for the write to be sent under a new number.
	isRetried bool
}

func newDeviceDisk() deviceDisk {
	return deviceDisk{
		records: map[string][]byte{}, unsent: map[queue.Key][]*change{}, sent: map[queue.Key]sentChanges{},
		latest: map[queue.Key]*change{}, delivered: map[queue.Key]*change{}, kept: map[push.WriteID][]*change{},
	}
}

// clone returns an image of the disk. Its slices are never changed in place. It lacks the saves that are not
// stored yet: like any other request, one that is made at two clones is two edits.
func (d deviceDisk) clone() deviceDisk {
	d.records, d.unsent, d.sent = maps.Clone(d.records), maps.Clone(d.unsent), maps.Clone(d.sent)
	d.latest, d.delivered, d.kept = maps.Clone(d.latest), maps.Clone(d.delivered), maps.Clone(d.kept)
	d.saves = slices.DeleteFunc(slices.Clone(d.saves), func(v *save) bool { return v.context == "" })
	return d
}

func (d *device) now() queue.Time {
	return queue.Time{Wall: d.w.now.Add(d.skew), Elapsed: d.w.now.Sub(d.bootedAt)}
}

// boot starts the device from its disk, at first or after a crash.
func (d *device) boot() {
	d.w.note("%s boots", d.name)
	d.bootedAt, d.pushing, d.syncing, d.isTimeLost = d.w.now, 0, 0, d.isTimeLost || d.isWallSet
	d.feed, d.misdated, d.patcher = feed{}, nil, push.Patcher{}
	d.hasSynced = false
	d.mayUpgrade()
	var records []queue.Record
	for _, key := range slices.Sorted(maps.Keys(d.records)) {
		records = append(records, queue.Record{Key: []byte(key), Value: d.records[key]})
	}
	q, err := queue.Open(queue.Config{NewID: d.newID, Issuer: d.issuer, MaxSaves: d.s.maxSaves}, records, d.now())
	if err != nil {
		d.w.fail("%s opens its queue: %w", d.name, err)
		return
	}
	d.queue = q
	d.observeSendTimes()
	off := q.ClusterTime(d.now()).Sub(d.w.now).Abs()
	d.isTimeLost = d.isTimeLost || d.hasUnsavedTime && off > timeTolerance/2 && off <= maxUnsavedDrift+timeTolerance
	d.store(q.Confirm(d.copy.confirmed...))
}

func (d *device) newID() (id push.DeviceID) {
	binary.BigEndian.PutUint64(id[:], d.w.rand.Uint64()|1)
	return id
}

// crashesAt may crash and restart the device at a step of its work, which the caller must then abandon.
func (d *device) crashesAt(step string) bool {
	if d.w.faultsStopped || !d.w.chance(d.s.crashes) {
		return false
	}
	d.w.note("%s crashes %s", d.name, step)
	d.w.counts[countDeviceCrash+" "+step]++
	d.boot()
	return true
}

func (d *device) store(c queue.Changes) {
	for _, r := range c.Records {
		if d.records[string(r.Key)] = r.Value; r.Value == nil {
			delete(d.records, string(r.Key))
		}
	}
}

// read returns what a client of the device reads, and the copy's part in that. It returns false for a key
// that cannot be edited.
func (d *device) read(key queue.Key) (value []byte, context string, base queue.Copy, ok bool) {
	entry := d.copy.entries[key]
	base = queue.Copy{TableID: d.copy.tableIDs[key.Table]}
	if entry.Exists() && (entry.Expires.IsZero() || entry.Expires.After(d.queue.ClusterTime(d.now()))) {
		base.Exists, base.Value, base.Expires, base.Context = true, entry.Value, entry.Expires, entry.Context
	}
	if shown, isPending := d.queue.Shown(key); isPending {
		return shown.Value, shown.Context, base, true
	}
	return base.Value, base.Context, base, base.TableID != 0 && isResolved(entry)
}

// write makes a client read a key and change it.
func (d *device) write(key queue.Key) {
	value, context, base, ok := d.read(key)
	if !ok {
		return
	}
	c := d.s.drawChange(key, basis{value: value, putsBack: d.deletedToPutBack(key, value)})
	if c == nil {
		return
	}
	c.isTimeLost, c.previous = d.isTimeLost, d.latest[key]
	e := queue.Edit{Table: key.Table, Key: key.Key, Value: c.written, IsDelete: c.isDelete(), Context: context, Copy: base}
	if c.expires {
		e.TTL = new(deviceTTL)
	}
	position, numWrites := d.queue.Position(), d.queue.Summary(d.now()).Writes
	changes, err := d.queue.Write(d.now(), e)
	c.isCombined = d.queue.Position() == position
	if d.w.note("%s makes %v", d.name, c); err != nil {
		d.w.fail("%s refuses %v: %w", d.name, c, err)
	}
	switch isUndo := d.queue.Summary(d.now()).Writes < numWrites; {
	case d.crashesAt("before it stores a write"):
	case isUndo:
		d.store(changes)
		d.cancelLast(c)
	default:
		d.storeWrite(c, changes)
	}
}

// deletedToPutBack returns nil, or the document that the device has deleted last, if a client takes that back.
func (d *device) deletedToPutBack(key queue.Key, shown []byte) []byte {
	last := d.latest[key]
	// A device remembers a delivered delete for a day, by clocks that may be hours wrong. It may restart with one that
	// is wrong by more.
	isOfThisRun := last != nil && last.madeAt.After(d.bootedAt)
	isRemembered := isOfThisRun && d.w.now.Sub(last.madeAt) < time.Hour
	isKept := d.delivered[key] == last && isRemembered || slices.Contains(d.unsent[key], last) || slices.Contains(d.sent[key].changes, last)
	if shown != nil || last == nil || !isKept || !d.s.x.mayPutBack(last.edit) {
		return nil
	}
	for earlier := last.previous; earlier != nil; earlier = earlier.previous {
		isDiscarded := earlier.hasDiverged && len(earlier.attempts) == 0
		if isDiscarded && decodeDocument(last.value).contribution(earlier.index).times > 0 { // see closeForms
			return nil
		}
	}
	return last.value
}

// cancelLast drops the changes of the write that a change has undone: a creation that it deletes, or a delete that it takes back.
func (d *device) cancelLast(undo *change) {
	unsent := d.unsent[undo.at]
	first := len(unsent) - 1
	for unsent[first].isCombined {
		first--
	}
	if !bytes.Equal(undo.written, unsent[first].value) {
		d.w.fail("%s drops %v and %v, which do not cancel out", d.name, unsent[first], undo)
	}
	d.w.counts[countCancelled]++
	for _, c := range unsent[first:] {
		c.isCancelled = true
	}
	if d.unsent[undo.at], d.latest[undo.at] = unsent[:first], unsent[first].previous; first == 0 {
		delete(d.unsent, undo.at)
	}
}

func (d *device) storeWrite(c *change, changes queue.Changes) {
	key := c.at
	d.store(changes)
	d.w.counts[countDeviceWrite]++
	d.unsent[key], d.latest[key] = append(slices.Clip(d.unsent[key]), c), c
	if c.isTimeLost {
		d.misdated = append(d.misdated, c)
	}
	if key == keptDeviceKey() {
		d.own = append(slices.Clip(d.own), c.edit)
	}
	d.checkOwnWrites()
}

// push sends the next push, unless one is in flight.
func (d *device) push() {
	if d.core == nil || d.pushing != 0 {
		return
	}
	if !d.isReleased && !d.hasSynced { // send times need a feed
		return
	}
	d.follow(feedOf(d.core))
	d.store(d.queue.UseCopy(func(key queue.Key) queue.Copy {
		_, _, copied, _ := d.read(key)
		copied.IsUnresolved = !isResolved(d.copy.entries[key])
		return copied
	}))
	request, changes := d.queue.Next(d.now())
	if len(request.Writes) == 0 || d.crashesAt("before it stores a push") {
		return
	}
	d.store(changes)
	p := &sentPush{from: d.name, whole: request.Writes, encoded: d.encode(request), keepExpiry: request.EncodeKeepExpiry()}
	for i, w := range request.Writes {
		p.checks = append(p.checks, d.queue.Checks(&w))
		p.changes = append(p.changes, d.beginAttempt(w, p.checks[i].IsResent))
	}
	if d.crashesAt("before it sends a push") {
		return
	}
	id := d.await(&d.pushing)
	d.s.send(p, d.core, func(answers []push.Answer) {
		if d.pushing == id {
			d.pushing = 0
			d.onPatchedAnswers(request, answers)
		}
	})
	d.crashesAt("while it awaits an answer")
}

// beginAttempt returns the changes of a write that is about to be sent.
func (d *device) beginAttempt(w push.Write, isResent bool) []*change {
	if isResent {
		d.w.counts[countResent]++
		return d.kept[w.ID()]
	}
	if w.IsLarge() {
		_, begun := d.queue.BeginLargePush(&w)
		d.store(begun)
	}
	changes := d.changesOf(w)
	if len(changes) > 0 {
		d.checkUnnamed(w, changes[0])
	}
	return changes
}

// await notes a new request in *awaited, and gives up on it after a while.
func (d *device) await(awaited *uint64) uint64 {
	d.s.numRequests++
	id, timeout := d.s.numRequests, clientTimeout
	if !d.w.faultsStopped {
		timeout = d.w.upTo(pick(d.w, []time.Duration{100 * time.Millisecond, time.Second, 2 * clientTimeout}))
	}
	*awaited = id
	d.w.after(timeout, func() {
		if *awaited == id {
			*awaited = 0
			d.mayMove()
		}
	})
	return id
}

// mayMove may take a connected device to another core, at a moment when that one is likely to lack its writes.
func (d *device) mayMove() {
	if d.core != nil && !d.w.faultsStopped && d.w.chance(d.s.roam) {
		d.core, d.syncing = pick(d.w, d.w.nodes), 0
	}
}

// changesOf returns the changes that a pushed write stands for.
func (d *device) changesOf(w push.Write) []*change {
	key := queue.Key{Table: w.Table, Key: w.Key}
	sent, isRepeated := d.sent[key]
	if !isRepeated {
		sent.changes = d.takeUnsent(key)
	}
	if sent.at.IsZero() {
		sent.at = d.w.now
	}
	d.sent[key] = sentChanges{device: w.Device, number: w.Number, changes: sent.changes, at: sent.at, isRetried: sent.isRetried}
	if len(sent.changes) == 0 {
		d.w.fail("%s pushes a write of %v that no client has made", d.name, key)
	}
	for _, c := range sent.changes {
		c.isRetried, c.isAtDevice = c.isRetried || sent.isRetried, true
	}
	return sent.changes
}

// takeUnsent removes and returns the changes of a key's oldest write that has not been sent.
func (d *device) takeUnsent(key queue.Key) []*change {
	unsent := d.unsent[key]
	n := min(1, len(unsent))
	for n < len(unsent) && unsent[n].isCombined {
		n++
	}
	if d.unsent[key] = unsent[n:]; n == len(unsent) {
		delete(d.unsent, key)
	}
	return unsent[:n]
}

func (d *device) onAnswers(request push.Request, answers []push.Answer) {
	changes := d.queue.Answer(d.now(), request, answers)
	if d.crashesAt("before it stores an answer") {
		return
	}
	d.store(changes)
	for i, w := range request.Writes {
		key := queue.Key{Table: w.Table, Key: w.Key}
		switch sent, a := d.sent[key], answers[i]; {
		case sent.device != w.Device || sent.number != w.Number: // it has been discarded
		case a.Outcome == push.Delivered:
			if a.Reason == push.NoMajority {
				d.noteKept(w, sent.changes)
			}
			d.delivered[key] = sent.changes[len(sent.changes)-1]
			delete(d.sent, key)
		case a.Reason == kv.BlockedDiverged && w.SendTime != 0 && d.s.mayBeForgotten(sent.at):
			d.w.counts[countTooOld]++
		case a.Reason == kv.BlockedDiverged && isBlockedAsContained(a.Message):
			d.s.checkMayBeContained(d, sent.changes[0])
		case a.Reason == kv.BlockedDiverged && !d.s.clonedIDs[w.Device] && !sent.changes[0].isCloned:
			// An image may also have writes under an ID that the device had already given up.
			d.w.fail("%s is told that %v has diverged, although it has no clone", d.name, sent.changes[0])
		}
	}
	d.checkOwnWrites()
	if !d.crashesAt("after it stores an answer") {
		d.mayMove()
		d.sync()
		if d.s.isDraining && slices.ContainsFunc(answers, func(a push.Answer) bool { return a.Outcome == push.Delivered }) {
			d.push()
		}
	}
}

// sync fetches a new copy, unless one is in flight.
func (d *device) sync() {
	if d.core == nil || d.syncing != 0 {
		return
	}
	n, id, deliveries := d.core, d.await(&d.syncing), slices.Collect(d.queue.Deliveries())
	deliveries = slices.AppendSeq(deliveries, d.queue.Awaited())
	d.askAboutKept(n)
	d.s.transmit(func() {
		next, ok := d.s.copyAt(n, deliveries)
		if !ok {
			return
		}
		d.s.transmit(func() {
			if d.syncing == id {
				d.syncing = 0
				d.onCopy(next)
			}
		})
	})
}

func (d *device) onCopy(next deviceCopy) {
	d.w.note("%s stores a copy, which confirms %d writes", d.name, len(next.confirmed))
	d.forgetOwnWritesLackingIn(next)
	d.saveAcrossReplacement(next)
	if isNewFeed := next.feed != d.copy.feed || !d.hasSynced; isNewFeed {
		d.store(d.queue.ShowRetained())
	}
	d.copy = next
	if !d.crashesAt("after it stores a copy") {
		d.follow(next.feed)
		d.hasSynced = true
		d.observeSendTimes()
		d.store(d.queue.Confirm(next.confirmed...))
		correction := d.queue.ObserveTime(next.time, d.now())
		d.store(correction)
		d.hasUnsavedTime = (d.hasUnsavedTime || d.isTimeLost) && len(correction.Records) == 0
		d.isWallSet, d.isTimeLost = false, false
		d.expectCorrectTimes()
	}
	d.checkOwnWrites()
	if d.s.formUses > 0 && len(next.confirmed) > 0 { // a save may have waited for the confirmation
		d.mayMoveAcrossCut()
		d.push()
	}
}

// expectCorrectTimes is called when the device has heard the time. A clone may still send a change with the wrong one.
func (d *device) expectCorrectTimes() {
	for _, c := range d.misdated {
		if !c.isCloned && slices.Contains(d.unsent[c.at], c) {
			c.isTimeLost = false
			d.w.counts[countTimeCorrected]++
		}
	}
	d.misdated = nil
}

// copyAt reads all keys at a node. It returns false if that does not serve them all.
func (s *devices) copyAt(n *node, deliveries []push.Delivery) (c deviceCopy, ok bool) {
	if !n.isServing() {
		return c, false
	}
	c = deviceCopy{tableIDs: map[string]uint64{}, entries: map[queue.Key]kv.Entry{}, feed: feedOf(n), acceptsOldWrites: map[string]bool{}}
	c.sendTimes = map[string]int64{}
	_, err := n.driver.Call(func(_ context.Context, e *engine.Engine) error {
		c.time, c.confirmed = e.Time(), slices.DeleteFunc(deliveries, func(d push.Delivery) bool { return !e.HasDelivery(d) })
		s.hasTimeDrifted = s.hasTimeDrifted || c.time.Sub(s.w.now).Abs() > timeTolerance/4
		tables, err := e.TableDefinitions()
		for _, t := range tables {
			if n.hasThreeWay(t.Name) {
				c.tableIDs[t.Name], c.acceptsOldWrites[t.Name] = engine.TableID(e, t), t.Options.AcceptOldWrites
				c.sendTimes[t.Name] = engine.SendTime(e, t.Name)
				s.noteEpoch(t.Name, c.tableIDs[t.Name], t.Epoch)
			}
		}
		return err //nolint:wrapcheck // the device's own call
	}, nil)
	for _, key := range s.keys {
		if err == nil && c.tableIDs[key.Table] != 0 {
			c.entries[key], err = s.read(n, key)
		}
	}
	return c, err == nil && len(c.tableIDs) > 0
}

// blockedDiscardedBase is the reason of a write that a core cannot rebase.
const blockedDiscardedBase kv.BlockReason = "discarded_base"

// attend does what a person does about the device's blocked writes.
func (d *device) attend() {
	for _, w := range d.queue.List(d.now()) {
		switch key := (queue.Key{Table: w.Table, Key: w.Key}); {
		case w.Reason == kv.BlockedTableReplaced && d.core != nil:
			d.s.acceptOldWrites(d.core, w.Table)
		case w.Reason == blockedDiscardedBase, w.Reason == push.BlockedErased && d.s.mayBlockAsErased(key):
			d.discard(key)
		case w.Reason != kv.BlockedDiverged:
		case isBlockedAsContained(w.Message):
			d.retryIfMissing(key)
		case d.w.chance(0.5):
			d.discard(key)
		default:
			d.retry(key)
		}
	}
	d.queue.MakeAllDue()
}

func (d *device) discard(key queue.Key) {
	if w := d.queue.KeyProgress(key, d.queue.Round(), d.now()).Blocked; w != nil && w.Reason == kv.BlockedDiverged {
		for _, c := range d.sent[key].changes {
			c.hasDiverged = true
		}
	}
	for _, c := range d.sent[key].changes { // a node may have answered, but the device has not heard that
		c.isAtDevice = false
		c.excuseIfLost()
	}
	n, changes := d.queue.Discard(kv.PendingKeys{Table: key.Table, Key: key.Key})
	d.w.note("%s discards %d writes of %v", d.name, n, key)
	d.w.counts[countDiscarded] += n
	if n > 0 {
		d.closeForms(key)
	}
	d.store(changes)
	if _, isSent := d.sent[key]; isSent {
		n--
	}
	for range n {
		d.takeUnsent(key)
	}
	if delete(d.sent, key); key == keptDeviceKey() {
		d.own = nil
	}
}

func (d *device) retry(key queue.Key) {
	n, changes := d.queue.Retry(d.now(), kv.PendingKeys{Table: key.Table, Key: key.Key})
	d.w.note("%s retries %d writes of %v", d.name, n, key)
	d.w.counts[countRetried] += n
	d.store(changes)
	d.sent[key] = sentChanges{changes: d.sent[key].changes, isRetried: true}
}

// pendingWork describes what the device has yet to deliver or to see confirmed, or returns "".
func (d *device) pendingWork() string {
	if list := d.queue.List(d.now()); len(list) > 0 {
		return fmt.Sprintf("%s has a write of %s/%s that is %s: %s", d.name, list[0].Table, list[0].Key, list[0].State, list[0].Message)
	}
	for delivery := range d.queue.Deliveries() {
		return fmt.Sprintf("%s still shows its delivered write of %s/%s", d.name, delivery.Table, delivery.Key)
	}
	if d.queue.NumKept() > 0 {
		return d.name + " still keeps a delivered write"
	}
	if len(d.unsent)+len(d.sent) > 0 {
		return d.name + " has lost a write without delivering it"
	}
	return ""
}

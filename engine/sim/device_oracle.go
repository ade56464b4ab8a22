package sim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// The oracle of devices.
//
// It notes each version that a node makes of a pushed write, and passes those of the table of edits on to
// their oracle. That then requires each edit exactly once, in every read that covers it. An edit may count
// once for each different write that stands for it, but only if a clone had it or a person had it sent again.
//
// While the history runs, it checks that:
//
//   - no node applies a write while it has an earlier attempt, or a clone's write with the same number that it
//     must still remember;
//   - a node answers "delivered" only once the members have the write;
//   - only clones diverge, and a replaced table takes old writes only with AcceptOldWrites;
//   - a time to live starts when the write is applied, and edit times are right unless a device has restarted
//     with a wall clock that was set and has not heard the time in that run, and are never in the future;
//   - a device shows its own edits, unless it has moved to a node that lacks some that its copy had.
//
// At the end no write is pending, deleted and expired notes are absent, the latest edit of a note has won, the
// stock has the edits of its backup and those made since, and only the last receipts of a device are left.

// identity tells pushed writes apart. It is zero for the write of a node's own client.
type identity struct {
	device  push.DeviceID
	number  uint64
	content uint64
}

// attempt is a version that a node has made of a change.
type attempt struct {
	identity

	epoch    uint64
	dot      clock.Dot
	at       time.Time
	isLost   bool
	sendTime int64
	// by is the node that has made it, and tableID the ID of the table there.
	by      holder
	tableID uint64
	// isSeparated is set if the version may meet a table that shares no history with its own: a node has since begun a
	// cluster by itself, its node has left such a cluster, or its table has been merged with another of that name.
	isSeparated bool
	// isCarried is set if the write contains an edit from another cluster. Its key may fail, but no edit may count twice.
	isCarried bool
}

// timeTolerance bounds the error of an edit time, if the clocks of the nodes agree.
const timeTolerance = time.Second

func (s *devices) doClocksAgree() bool {
	return s.w.profile.skew <= timeTolerance/10 && !s.hasTimeDrifted
}

// markSeparated sets isSeparated on the chosen attempts. s may be nil.
func (s *devices) markSeparated(isChosen func(*change, attempt) bool) {
	if s == nil {
		return
	}
	for _, changes := range s.changes {
		for _, c := range changes {
			for i, a := range c.applied {
				c.applied[i].isSeparated = a.isSeparated || isChosen(c, a)
			}
		}
	}
}

func (c *change) isSeparated() bool {
	return slices.ContainsFunc(c.applied, func(a attempt) bool { return a.isSeparated })
}

// excusesOf returns the reasons for which a key outside the table of edits may be failed.
func (s *devices) excusesOf(key queue.Key, held engine.Held) (set exceptions) {
	if s.w.isInModel() {
		return 0
	}
	// Both sides of a network split have restored the table, and nobody knows what the two backups have in common.
	isRestoredSeparately := func(b *backup) bool {
		_, hasKey := b.versions[key.Key]
		return hasKey && slices.Contains(s.stock.moved, b.restore.epoch)
	}
	if key.Table == stockTable && slices.ContainsFunc(s.stock.restores, isRestoredSeparately) {
		set |= separateTables
	}
	for _, c := range s.changes[key] {
		if slices.ContainsFunc(c.applied, func(a attempt) bool { return a.isSeparated || a.isCarried }) {
			set |= separateTables
		}
		if slices.ContainsFunc(c.applied, func(a attempt) bool { return a.epoch == held.Epoch && (a.isLost || !held.Has(a.dot)) }) {
			set |= lostWrite
		}
	}
	return set
}

// noteAttempt is called when a node has just been given a write. It records the version that it has made, if any.
func (s *devices) noteAttempt(n *node, p *pushedWrite) {
	held, _ := n.driver.Held(p.Table, p.Key) // it is empty if the node lacks the table
	made, isRebased := p.versionAt(n, held.Versions), push.IsRebase(p.Context)
	if made == nil {
		return
	}
	if isRebased {
		s.w.counts[countRebased]++
	}
	a := attempt{epoch: held.Epoch, dot: made.Dot, at: s.w.now, sendTime: p.SendTime, by: holder{name: n.name, memory: n.memory}}
	a.tableID = n.tableID(p.Table)
	// A member of the old cluster was cut off while the others began a new one, and both sides have accepted the write.
	a.isSeparated = slices.ContainsFunc(p.changes[0].applied, func(o attempt) bool { return o.epoch == a.epoch && o.tableID != a.tableID })
	a.isCarried = s.carriesEdit(n, p)
	if p.Number != 0 {
		a.identity = p.identity()
		if !s.allowForOldImage(p, &a) {
			s.checkFirstAttempt(n, p)
		}
		s.checkPushedVersion(n, p, made)
		s.noteExpiry(n, p, made)
		s.checkCombined(p)
	}
	for _, c := range p.changes {
		if c.applied = append(c.applied, a); p.Table != editTable {
			s.w.note("%s stores %v as %v in epoch %d, siblings %s", n.name, c, a.dot, a.epoch, n.siblings(p.Table, p.Key))
			continue
		}
		// A cluster that has lost all its data may get the edit twice: by itself, and in the base of another.
		c.isUnchecked = c.isUnchecked || slices.ContainsFunc(c.attempts, func(d *trackedDot) bool { return d.predatesCluster })
		c.lacksContext = c.lacksContext || !push.NamesVersions(p.Context)
		c.numCopies = c.numWrites(anyAttempt)
		s.x.applied(n, c.edit, a.dot, held.Versions)
		switch {
		case isRebased:
			c.attempts[len(c.attempts)-1].noteRebased(p.EditTime)
			s.x.noteNotRemoved(n, c.edit, c.key.edits)
		case p.IsDelete:
			s.x.noteNotRemoved(n, c.edit, c.discardedEditsOfClones())
		}
	}
	if p.Table == editTable {
		s.notePushedBase(n, p.changes[0])
	}
}

// carriesEdit reports whether a write to the stock or a note contains an edit from a cluster that its node has not met. If
// the two have one secret, their tables have the same ID.
func (s *devices) carriesEdit(n *node, p *pushedWrite) bool {
	if p.Table == editTable || !s.x.hasSeveralClusters() {
		return false
	}
	isOfOtherCluster := func(a attempt) bool { return a.by.name != n.name && !n.driver.Knows(a.by.name) }
	if p.Table != stockTable {
		previous := p.changes[0].previous
		return !p.IsNew && previous != nil && slices.ContainsFunc(previous.applied, isOfOtherCluster)
	}
	written := decodeDocument(p.Value)
	return slices.ContainsFunc(s.changes[p.key()], func(c *change) bool {
		return written.contribution(c.index).times > 0 && slices.ContainsFunc(c.applied, isOfOtherCluster)
	})
}

// notePushedBase notes the edits that a node has got only in the base of a device's write.
func (s *devices) notePushedBase(n *node, c *change) {
	e, restored := c.edit, decodeDocument(c.putsBack)
	for earlier := c.previous; earlier != nil && c.putsBack != nil; earlier = earlier.previous {
		if earlier.hasDiverged && restored.contribution(earlier.index).times > 0 {
			earlier.isPutBack = true
		}
	}
	if e.lacksContext { // the node may have restarted since it confirmed them, or the device has discarded them
		s.x.noteBase(n, e)
	}
	if s.x.exceptionsOf(e.key) != 0 { // the cluster may have lost them
		s.x.noteOvertaken(n, e)
	}
}

// discardedEditsOfClones returns the earlier edits that a person has discarded, and that a clone of the device may yet
// retry. For example, the laptop discards a put and deletes the key, and then its restored image sends the put. The
// cluster has never seen that put, so it is concurrent with the delete.
func (c *change) discardedEditsOfClones() (edits []*edit) {
	for earlier := c.previous; earlier != nil; earlier = earlier.previous {
		if earlier.hasDiverged && earlier.isCloned {
			edits = append(edits, earlier.edit)
		}
	}
	return edits
}

// versionAt returns the one of a node's versions that it has just made of the write, or nil.
func (p *pushedWrite) versionAt(n *node, versions []replica.Version) (made *replica.Version) {
	for i, v := range versions { // a node that settles the key does so first
		isNew := v.Dot.Actor == n.actor && v.Dot.Counter > p.before.Made(n.actor)
		hasValue := push.IsRebase(p.Context) || bytes.Equal(v.Value, p.Value)
		if isNew && v.Deleted == p.IsDelete && hasValue {
			made = &versions[i]
		}
	}
	return made
}

// noteExpiry checks the expiry time that a write has taken from its key. It tells the oracle of edits that those in
// the stored value will expire, which may be more than the device has seen if the write was rebased.
func (s *devices) noteExpiry(n *node, p *pushedWrite, made *replica.Version) {
	if made.Ends.IsNever() {
		return
	}
	hasSameExpiry := func(v replica.Version) bool { return v.Ends == made.Ends }
	// The last expiry time of a key that is gone is in none of its versions.
	isOfGoneKey := replica.IsAbsent(p.before.Versions) && !p.IsNew
	if p.TTL == nil && !isOfGoneKey && !slices.ContainsFunc(p.before.Versions, hasSameExpiry) {
		s.w.fail("%s stores %v with an expiry time that its key did not have", n.name, p.changes[0])
	}
	if k := s.documents[p.key()]; p.Table == editTable {
		s.x.noteRemovals(&edit{key: k, value: made.Value, index: len(k.edits), written: made.Value, expires: true})
	}
}

// numWrites returns how often the chosen attempts at the change may count: once in each table, and once more
// for each retry, and for each clone that has combined it with other changes.
func (c *change) numWrites(isChosen func(attempt) bool) int {
	writes := map[attempt]bool{}
	for _, a := range c.applied {
		if !c.isRetried {
			a.device, a.number = push.DeviceID{}, 0
		}
		if !c.isCloned {
			a.content = 0
		}
		if isChosen(a) {
			writes[attempt{identity: a.identity, epoch: a.epoch}] = true
		}
	}
	return len(writes)
}

func anyAttempt(attempt) bool { return true }

// checkFirstAttempt checks that a node which has applied a write had no version with its number.
func (s *devices) checkFirstAttempt(n *node, p *pushedWrite) {
	if len(p.changes[0].applied) > 0 {
		s.w.counts[countPushedAgain]++
	}
	for _, c := range s.changes[p.key()] {
		for _, a := range c.applied {
			hasSameNumber := a.device == p.Device && a.number == p.Number
			isAtNode := a.epoch == p.before.Epoch && p.before.Got(a.dot) && !a.isLost && !p.before.Lost(a.dot)
			if hasSameNumber && isAtNode && !a.isSeparated && !s.mayReuseNumber(p, c, a) {
				s.w.fail("%s applies %v, although it has %v with the same number as %v", n.name, p.changes[0], c, a.dot)
			}
		}
	}
}

func (s *devices) checkPushedVersion(n *node, p *pushedWrite, v *replica.Version) {
	if s.epochs[p.TableID] != p.before.Epoch {
		if s.w.counts[countOldWrite]++; !n.table(p.Table).Options.AcceptOldWrites {
			s.w.fail("%s applies %v to another table than it was made in", n.name, p.changes[0])
		}
	}
	last := p.changes[len(p.changes)-1]
	if off := p.EditTime.Sub(last.madeAt); s.doClocksAgree() && !last.isTimeLost && off.Abs() > timeTolerance {
		s.w.fail("the edit time of %v is wrong by %v", last, off)
	}
	now := n.clusterTime().UnixMilli()
	if s.doClocksAgree() && time.Duration(v.EditTime.UnixMilli()-now)*time.Millisecond > timeTolerance {
		s.w.fail("%s stores %v with an edit time that is %d ms in the future", n.name, p.changes[0], v.EditTime.UnixMilli()-now)
	}
	if p.TTL != nil && v.Ends.UnixMilli() != now+p.TTL.Milliseconds() {
		s.w.fail("%s stores %v to expire in %d ms, instead of %v", n.name, p.changes[0], v.Ends.UnixMilli()-now, *p.TTL)
	}
}

func (n *node) clusterTime() (now time.Time) {
	_, _ = n.driver.Call(func(_ context.Context, e *engine.Engine) error { // it fails only if the node is not ready
		now = e.Time()
		return nil
	}, nil)
	return now
}

// noteLostAttempts notes the attempts at a key that a node knows to be lost.
func (s *devices) noteLostAttempts(n *node, key queue.Key) {
	held, err := n.driver.Held(key.Table, key.Key)
	if err != nil {
		return
	}
	for _, c := range s.changes[key] {
		for i, a := range c.applied {
			c.applied[i].isLost = a.isLost || a.epoch == held.Epoch && held.Lost(a.dot)
		}
	}
}

// onAnswer checks a node's answer to a write.
func (s *devices) onAnswer(n *node, p *pushedWrite, a push.Answer, awaited awaitedMembers) {
	last := p.changes[len(p.changes)-1]
	s.w.note("%s answers %v (number %d, mark %d): %d %s %s", n.name, last, p.Number, p.Mark, a.Outcome, a.Reason, a.Message)
	if a.Outcome == push.Unexpanded {
		s.w.counts[countUnexpanded]++
		return
	}
	if a.Outcome != push.Delivered {
		s.w.counts[countPushed+" that is refused: "+string(a.Reason)]++
		return
	}
	s.w.counts[countPushed]++
	s.w.counts[fmt.Sprint(countExpanded, " ", p.sentAs)]++
	isAttempt := func(a attempt) bool { return a.device == p.Device && a.number == p.Number }
	isSameRestore := func(c *change) bool {
		return c != last && c.putsBack != nil && bytes.Equal(c.written, last.written) && slices.ContainsFunc(c.applied, isAttempt)
	}
	if at := slices.IndexFunc(s.changes[p.key()], isSameRestore); at >= 0 {
		// Two clones have each put back what their image had deleted, under the same number. That is one write.
		last.applied = slices.Clone(s.changes[p.key()][at].applied)
		return
	}
	if !slices.ContainsFunc(last.applied, isAttempt) {
		s.w.fail("%s answers that %v is delivered, which no node has stored", n.name, last)
		return
	}
	for _, c := range p.changes {
		s.noteHolders(n, c)
	}
	hasLevelAll := s.x.table.Ack != kv.AckQuorum && !p.isResent
	if hasLevelAll && awaited.numDowns == s.w.numDowns() && !last.isSeparated() {
		s.checkLevelAll(n, p, a, awaited)
	}
}

// checkLevelAll checks that the members have a write that a node has just called delivered. One whose disk has
// failed need not, and no clock shows a write whose actor has been retired.
func (s *devices) checkLevelAll(n *node, p *pushedWrite, answer push.Answer, awaited awaitedMembers) {
	last := p.changes[len(p.changes)-1]
	own, err := n.driver.Held(p.Table, p.Key)
	isInTable := func(a attempt) bool { return a.epoch == own.Epoch }
	isInClock := func(a attempt) bool { return isInTable(a) && own.Got(a.dot) && !own.Over(a.dot) }
	// A restore has given the write's receipt a new dot, which only the answer names.
	isRestored := !slices.ContainsFunc(last.applied, isInTable)
	if err != nil || !isRestored && !slices.ContainsFunc(last.applied, isInClock) {
		return
	}
	stillAwaited := n.awaitedMembers().actors
	for _, m := range s.w.up() {
		held, _ := m.driver.Held(p.Table, p.Key) // it is empty if the node lacks the table
		isAwaited := slices.Contains(awaited.actors, m.actor) && slices.Contains(stillAwaited, m.actor)
		if !isAwaited || !m.hasReliableDisk() || held.Epoch != p.before.Epoch {
			continue
		}
		delivery := push.Delivery{Table: p.Table, TableID: answer.TableID, Key: p.Key, Context: answer.Context}
		if isRestored && m.lacksDelivery(delivery) || !isRestored && !last.isIn(held) {
			s.w.fail("%s answers that %v is delivered, which %s lacks", n.name, last, m.name)
		}
	}
}

func (n *node) lacksDelivery(d push.Delivery) (lacks bool) {
	_, _ = n.driver.Call(func(_ context.Context, e *engine.Engine) error { // it fails only if the node is not ready
		lacks = !e.HasDelivery(d)
		return nil
	}, nil)
	return lacks
}

// isIn reports whether a node has an attempt at the change.
func (c *change) isIn(held engine.Held) bool {
	return slices.ContainsFunc(c.applied, func(a attempt) bool { return a.epoch == held.Epoch && (held.Got(a.dot) || held.Has(a.dot)) })
}

// noteHolders records that a node has acknowledged a change, and which nodes have it.
func (s *devices) noteHolders(n *node, c *change) {
	epoch, _ := n.driver.TableEpoch(c.at.Table)
	for _, m := range s.w.up() {
		if held, err := m.driver.Held(c.at.Table, c.at.Key); err == nil && held.Epoch == epoch && c.isIn(held) {
			h := editHolder{holder{name: m.name, memory: m.memory}, m == n && m.hasReliableDisk(), m.reopened, s.w.isInModel()}
			c.holders = append(c.holders, h)
			c.heldIn = append(c.heldIn, epoch)
		}
	}
}

// isDurableIn reports whether a change was acknowledged in a table, and one of its holders has kept its data.
func (s *devices) isDurableIn(c *change, epoch uint64) bool {
	var there edit
	for i, h := range c.holders {
		if c.heldIn[i] == epoch {
			there.holders = append(there.holders, h)
		}
	}
	return s.x.isDurable(&there)
}

// restored checks a restore that has succeeded, and records which nodes have its keys.
func (s *devices) restored(n *node, b *backup) {
	epoch, _ := n.driver.TableEpoch(stockTable)
	for _, m := range s.w.up() {
		if m.hasTable(stockTable, epoch) && m.serves(stockTable) {
			b.holders = append(b.holders, editHolder{holder{name: m.name, memory: m.memory}, m == n && m.hasReliableDisk(), m.reopened, false})
		}
	}
}

// forgetOwnWritesLackingIn is called before a device replaces its copy. Its edits may vanish only if its
// present copy and a majority have them, if it cannot merge the key, or if the cluster may have lost them.
func (d *device) forgetOwnWritesLackingIn(next deviceCopy) {
	key := keptDeviceKey()
	before, after := shown(d.copy.entries[key]), shown(next.entries[key])
	hasException := d.s.x.exceptionsOf(d.s.documents[key]) != 0 && !d.w.isInModel()
	mayBeLost := hasException || !isResolved(next.entries[key])
	d.own = slices.DeleteFunc(slices.Clone(d.own), func(e *edit) bool {
		mayClusterHaveLost := mayBeLost && len(e.attempts) > 0
		isMissing := after.contribution(e.index).times == 0
		wasInCopy := before.contribution(e.index).times > 0
		return mayClusterHaveLost || isMissing && wasInCopy && !d.keeps(e)
	})
}

// keeps reports whether an edit of keptKey was delivered without a majority, and the device still keeps a write of that key.
func (d *device) keeps(e *edit) bool {
	key := keptDeviceKey()
	if !d.queue.MayResend(&lost.Entry{Table: key.Table, TableID: d.copy.tableIDs[key.Table], Key: []byte(key.Key)}) {
		return false
	}
	for _, changes := range d.kept {
		if slices.ContainsFunc(changes, func(c *change) bool { return c.edit == e }) {
			return true
		}
	}
	return false
}

// checkOwnWrites checks that the device shows its own edits.
func (d *device) checkOwnWrites() {
	value, _, _, ok := d.read(keptDeviceKey())
	if !ok {
		return
	}
	document := decodeDocument(value)
	for _, e := range d.own {
		if document.contribution(e.index).times == 0 {
			d.w.fail("%s does not show its own %v", d.name, e)
		}
	}
}

// check runs the final checks on a quiescent cluster.
func (s *devices) check() {
	s.w.counts[countDeviceHistory]++
	for _, n := range s.w.staying() {
		for _, key := range s.keys {
			if s.w.err == nil && key.Table != editTable {
				s.checkKey(n, key)
			}
		}
		if s.w.err == nil {
			s.checkReceipts(n)
		}
	}
}

func (s *devices) checkKey(n *node, key queue.Key) {
	entry, err := s.read(n, key)
	for end := s.w.now.Add(quietPeriod); entry.State == kv.Unavailable && s.w.now.Before(end); entry, err = s.read(n, key) {
		s.w.run(250 * time.Millisecond)
	}
	held, _ := n.driver.Held(key.Table, key.Key) // the read reports a missing table
	// The actors of a moved table get new names, and so do those whose lost writes return with a member.
	hasRenamedActors := s.w.counts[CountMoved] > 0 || s.x.exceptionsOf(&editedKey{})&^oneWayLink != 0
	for actor := range maps.Keys(held.Known) {
		if !s.w.hasIssued(actor) && !hasRenamedActors {
			s.w.fail("the context of %v at %s has an actor that is no node", key, n.name)
		}
	}
	switch {
	case err != nil:
		s.w.fail("%s reads %v at the end: %w", n.name, key, err)
	case !isResolved(entry) && (entry.State != kv.Failed || s.excusesOf(key, held) == 0):
		s.w.fail("%s shows %v as %s at the end (%s), siblings %s", n.name, key, entry.State, entry.Reason, n.siblings(key.Table, key.Key))
	case !isResolved(entry):
		s.w.counts[countFailedKey]++
		s.w.counts[countFailedKey+": "+key.Table+" at one node, "+s.excusesOf(key, held).String()]++
	case key.Table == stockTable:
		s.checkStock(n, key, entry, held.Epoch)
	case strings.HasPrefix(key.Key, datedNote):
		s.checkDated(n, key, entry, held.Epoch)
	case key.Key != lastNote && len(s.changes[key]) > 0:
		s.checkGone(n, key, entry, held)
	}
}

// hasIssued reports whether an actor is that of some incarnation of a node.
func (w *world) hasIssued(a clock.Actor) bool {
	_, isGone := w.snapshots[a]
	return isGone || slices.ContainsFunc(w.nodes, func(n *node) bool { return n.actor == a })
}

// hasLostData reports whether some node may have lost writes.
func (w *world) hasLostData() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.memory > 1 || n.reopened > 0 })
}

// checkGone checks a note that was created once, and then deleted or left to expire.
func (s *devices) checkGone(n *node, key queue.Key, entry kv.Entry, held engine.Held) {
	creation, deletes := s.changes[key][0], s.changes[key][1:]
	isLost := slices.ContainsFunc(creation.applied, func(a attempt) bool { return a.isLost || a.isSeparated || !held.Has(a.dot) })
	isDeleted := slices.ContainsFunc(deletes, func(c *change) bool { return s.isDurableIn(c, held.Epoch) })
	// A clone may deliver a diverged creation after the delete; see discardedEditsOfClones.
	mayReturn := isLost || creation.hasDiverged || creation.numWrites(anyAttempt) != 1
	switch {
	case creation.expires && entry.Exists() && (entry.Expires.IsZero() || s.doClocksAgree()):
		s.w.fail("%s still has %v, which should have expired", n.name, key)
	case isDeleted && !mayReturn:
		if s.w.counts[countStaysDeleted]++; entry.Exists() {
			s.w.fail("%s has %v, which was deleted, siblings %s", n.name, key, n.siblings(key.Table, key.Key))
		}
	case !creation.expires && len(deletes) == 0 && s.isDurableIn(creation, held.Epoch) && !entry.Exists():
		s.w.fail("%s lacks %v, which nobody has deleted", n.name, key)
	}
}

// checkDated checks that no edit of a note was clearly made after the one that has won.
func (s *devices) checkDated(n *node, key queue.Key, entry kv.Entry, epoch uint64) {
	changes := s.changes[key]
	i := slices.IndexFunc(changes, func(c *change) bool { return entry.Exists() && bytes.Equal(c.written, entry.Value) })
	if !s.doClocksAgree() || slices.ContainsFunc(changes, func(c *change) bool { return c.isTimeLost || c.isCloned || c.isRetried }) {
		return
	}
	for _, c := range changes {
		switch {
		case !s.isDurableIn(c, epoch):
		case i < 0:
			s.w.fail("%s lacks %v", n.name, c)
		case c.madeAt.Sub(changes[i].madeAt) > timeTolerance:
			s.w.fail("at %s, %v has won over %v, which was made %v later", n.name, changes[i], c, c.madeAt.Sub(changes[i].madeAt))
		case changes[i].madeAt.Sub(c.madeAt) > timeTolerance && c.applied[0].at.After(changes[i].applied[0].at):
			s.w.counts[countLateLoser]++
		}
	}
}

// checkStock checks how often a key of the stock contains each edit.
//
// If the key was restored, it has exactly the edits of the backup and those that were applied since, so one
// that is in both counts twice, unless the backup has receipts. Otherwise the first old write has brought along the edits in its base, and
// an edit may count once for each table that it was applied to.
func (s *devices) checkStock(n *node, key queue.Key, entry kv.Entry, epoch uint64) {
	restored, isExact := s.restoredDocument(key.Key, epoch)
	d := shown(entry)
	for _, c := range s.changes[key] {
		least, most := 0, c.numWrites(anyAttempt)
		if isExact {
			least = int(restored.contribution(c.index).times)
			most = least + c.numWrites(func(a attempt) bool { return a.epoch == epoch })
			s.w.counts[countStockExact]++
		}
		if s.isDurableIn(c, epoch) {
			least++
		}
		if isInBackup := isExact && restored.contribution(c.index).times > 0; isInBackup && s.w.isInModel() {
			least = int(restored.contribution(c.index).times)
			most = least
		}
		if s.checkOneHistory(c); c.isSeparated() { // each of the two tables may have had it, by itself or in the base of another edit
			most += len(c.applied)
			s.w.counts[countStockSeparated]++
		}
		s.w.counts[countStockEdit]++
		if times := int(d.contribution(c.index).times); times < least || times > most {
			s.w.fail("at %s, %v in epoch %d contains %v %d times, instead of %d to %d", n.name, key, epoch, c, times, least, most)
		}
	}
}

// restoredDocument returns the value with which a key has begun, if the table of the epoch is the result of one
// restore alone.
func (s *devices) restoredDocument(key string, epoch uint64) (d document, ok bool) {
	origins := slices.DeleteFunc(slices.Clone(s.stock.restores), func(b *backup) bool { return b.restore.epoch != epoch })
	if len(origins) != 1 || len(s.stock.origins[epoch]) > 0 || !s.x.isDurable(&edit{holders: origins[0].holders}) {
		return d, false
	}
	v, ok := origins[0].versions[key]
	return decodeDocument(v.Value), ok
}

// checkReceipts checks that a node keeps only the receipt of each device's last write to a table.
func (s *devices) checkReceipts(n *node) {
	var tables []push.Receipts
	_, _ = n.driver.Call(func(_ context.Context, e *engine.Engine) error { // the node is ready
		tables = e.Receipts()
		return nil
	}, nil)
	for _, t := range tables {
		for _, r := range t.Devices {
			isCurrent := !s.clonedIDs[r.Device] && slices.ContainsFunc(s.all, func(d *device) bool { return d.queue.ID() == r.Device && d.lastWrites[t.Table] })
			if isCurrent {
				s.w.counts[countReceiptsGone]++
			}
			if r.BelowMark > 0 || isCurrent && r.Count > 1 {
				s.w.fail("%s keeps %d receipts of device %v in %s, %d of them below its mark; lagging %v", n.name, r.Count, r.Device, t.Table, r.BelowMark, t.Lagging)
			}
		}
	}
}

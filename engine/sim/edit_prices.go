package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// The newer change of a field wins.
//
// Half of the edits of keptKey set one of its prices, each to a value of its own. A merged read must show, for each price,
// the newest of the changes that it covers. A change has the time of the version that a node has made of it. The oracle of
// devices checks that time against the true one.
//
// A "contest" is a change that is the newest in some read, together with an older one that its client had not seen. The
// oracle counts the contests, and those that the older change wins by one of the exceptions below.

const (
	countContest     = "contest of prices"
	countLostContest = "contest of prices that the older change wins"
)

// priceChange is what an edit does to the prices. It is zero if it sets none.
type priceChange struct {
	sets [numPrices]bool
	// read is the document that its client had read.
	read document
	// mayLackBase is set if it has no ID, and a node has given up looking for what its client had read.
	mayLackBase bool
	// lacksContext is set if a device has delivered it without the context of its read.
	lacksContext bool
	// isContest and hasLost say whether it has been counted.
	isContest, hasLost bool
}

// maySetPrices lets an edit set a price in its document. A creation sets them all.
func (x *editors) maySetPrices(e *edit, d *document) {
	if e.key != x.keys[0] {
		return
	}
	e.read = decodeDocument(e.value)
	chosen := x.w.rand.IntN(2 * numPrices)
	for price := range d.prices {
		if price == chosen || e.value == nil {
			e.sets[price] = true
			d.prices[price] = e.index + 1
		}
	}
}

func (e *edit) hasSeen(other *edit) bool { return e.read.contribution(other.index).times > 0 }

// noteRebased takes the time that the device has claimed. A node replaces one that is unknown or in the future.
func (d *trackedDot) noteRebased(claimed time.Time) {
	if !claimed.IsZero() {
		d.rebasedFrom = min(d.time, max(clock.TimestampOf(claimed), 1)) // a clock may have been reset to 1970
	}
}

func (d *trackedDot) timeOfChanges() clock.Timestamp { return cmp.Or(d.rebasedFrom, d.time) }

// times returns the range of the times of an edit's attempts, of which there must be one.
func (e *edit) times() (first, last clock.Timestamp) {
	first = e.attempts[0].timeOfChanges()
	for _, d := range e.attempts {
		first, last = min(first, d.timeOfChanges()), max(last, d.timeOfChanges())
	}
	return first, last
}

func (e *edit) lastTime() clock.Timestamp {
	_, last := e.times()
	return last
}

// changesOf returns the changes of a price that a document contains, and the newest of them, which is nil if there is none.
func (k *editedKey) changesOf(price int, d document) (changes []*edit, newest *edit) {
	for _, e := range k.edits {
		isContained := len(e.attempts) > 0 && d.contribution(e.index).times > 0
		if !isContained || !e.sets[price] {
			continue
		}
		changes = append(changes, e)
		if newest == nil || e.lastTime() >= newest.lastTime() { // those that a device has combined have one time
			newest = e
		}
	}
	return changes, newest
}

// checkPrices checks the prices in a merged read, whose contributions have been checked.
func (x *editors) checkPrices(n *node, k *editedKey, d document) {
	if x.table.Schema == "" { // such a table has no field stamps
		return
	}
	for price, value := range d.prices {
		changes, newest := k.changesOf(price, d)
		if newest == nil {
			continue
		}
		isUnseen := func(e *edit) bool { return e != newest && !newest.hasSeen(e) }
		if !newest.isContest && slices.ContainsFunc(changes, isUnseen) {
			newest.isContest = true
			x.w.counts[countContest]++
		}
		isLatest := value == newest.index+1 || isNewestByFirstAttempts(changes, price, value) || correctsRetried(changes, newest, value)
		if !isLatest && !k.isNewestThatHasArrived(n, changes, value) {
			x.checkLostPrice(n, k, d, price)
		}
	}
}

// checkLostPrice checks that an exception explains why a price has another value than that of its newest change.
func (x *editors) checkLostPrice(n *node, k *editedKey, d document, price int) {
	changes, newest := k.changesOf(price, d)
	excuse := x.excuseOfLoss(newest, d)
	if excuse == "" {
		for _, e := range changes[max(len(changes)-8, 0):] {
			first, last := e.times()
			x.w.note("%v has replaced the price of #%d at %v to %v, as %v", e, e.read.prices[price]-1, first, last, e.attempts[0].Dot)
		}
		x.w.fail("%s shows the price of edit #%d (siblings %s), although %v is newer", n.name, d.prices[price]-1, n.siblings(editTable, k.name), newest)
	}
	if !newest.hasLost {
		newest.hasLost = true
		x.w.counts[countLostContest]++
		x.w.counts[countLostContest+": "+excuse]++
	}
}

// isNewestThatHasArrived reports whether a value is the newest by the attempts that a node has. The clone of a device sends two
// changes again, with new times. A node that has got only the first of those attempts rightly shows its price.
func (k *editedKey) isNewestThatHasArrived(n *node, changes []*edit, value int) bool {
	held, _ := k.held(n)
	var newest *edit
	var latest clock.Timestamp
	for _, e := range changes {
		hasArrived := func(d *trackedDot) bool { return d.presenceAt(n, held) != absent }
		if !slices.ContainsFunc(e.attempts, hasArrived) {
			return false
		}
		for _, d := range e.attempts {
			if hasArrived(d) && d.timeOfChanges() >= latest {
				newest, latest = e, d.timeOfChanges()
			}
		}
	}
	return newest.index+1 == value
}

// isNewestByFirstAttempts reports whether a value is the newest if the other changes count by their first attempts.
func isNewestByFirstAttempts(changes []*edit, price, value int) bool {
	at := slices.IndexFunc(changes, func(e *edit) bool { return e.index+1 == value })
	return at >= 0 && !slices.ContainsFunc(changes, func(e *edit) bool {
		first, _ := e.times()
		isDatedBeforeRead := e.lacksContext && e.lastTime() <= changes[at].lastTime() // by a slow clock
		return first > changes[at].lastTime() || e.read.prices[price] == value && !isDatedBeforeRead
	})
}

// correctsRetried reports whether a value comes from a client that had read the newest change. That is newer only by a
// later attempt, which must not undo its correction.
func correctsRetried(changes []*edit, newest *edit, value int) bool {
	return len(newest.attempts) > 1 && slices.ContainsFunc(changes, func(e *edit) bool { return e.index+1 == value && e.hasSeen(newest) })
}

// excuseOfLoss returns the exception by which the newest change of a price may lose, or "".
func (x *editors) excuseOfLoss(newest *edit, in document) string {
	first, last := newest.times()
	mayBeGone := func(d *trackedDot) bool { return d.isGone() && !x.w.isInModel() || d.predatesCluster }
	isDatedBeforeRead := func(e *edit) bool { return e.lacksContext && e.hasSeen(newest) && e.lastTime() <= last }
	switch {
	case slices.ContainsFunc(newest.attempts, mayBeGone), newest.isCarried: // the document may have it only from the base of an old form
		return "lost write"
	case slices.ContainsFunc(newest.key.edits, isDatedBeforeRead):
		return "slow clock without a context"
	}
	for _, d := range newest.key.dots {
		// A version without field stamps may have changed any field, so it voids the stamps that are older.
		isUnstamped := d.unstamped != "" && in.contribution(d.edit.index).times > 0
		if isUnstamped && d.time >= first {
			return d.unstamped
		}
	}
	return ""
}

// whyUnstamped returns the reason for which a node cannot list the changes of an edit, or "".
func (x *editors) whyUnstamped(n *node, e *edit) string {
	switch {
	case e.value == nil:
		return "creation"
	case e.isUnrecorded || !x.isThreeWay(n):
		return "switch of the mode"
	case e.isMergedByHand:
		return "conflict ended by hand"
	case e.mayLackBase:
		return "write without an ID or a base"
	case n.lacksEditHandler():
		return "no handler"
	}
	return ""
}

func (n *node) lacksEditHandler() bool {
	active := n.table(editTable).Active
	return active == nil || active.Disabled || !n.hasModule(active.SHA256)
}

// checkCombined checks the changes that a device has combined into one write, which has the time of the last. That must
// have set each price again, or an earlier change would win against newer ones of other people.
func (s *devices) checkCombined(p *pushedWrite) {
	last := p.changes[len(p.changes)-1]
	for _, c := range p.changes[:len(p.changes)-1] {
		s.w.counts[countCombined]++
		for price, isSet := range c.sets {
			if isSet && !last.sets[price] {
				s.w.fail("a device has combined %v with %v, which gives its price a later time", c, last)
			}
		}
	}
}

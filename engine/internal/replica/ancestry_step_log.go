package replica

import (
	"iter"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Almost no history is ever read. Keeping each in a list of its own would cost every write several
// cache misses, and as many again when the step is dropped.
//
// So while each version of a key simply replaces the one before, its history stays in the step log:
// one queue for the whole replica, in which every step points back to the previous one of its key.
// Writes append to the log, and trimming removes from its front. A history is extracted from the
// log, and becomes a [history], only when a conflict or a late write needs it.
//
// Invariant: an ancestry has a history or logged steps, but not both. One that lacks values has no
// logged steps, because mergeAncestries may copy it.

const (
	// blockSteps is the number of steps that are allocated together. They fill 1 KiB.
	blockSteps = 14
	// maxLoggedSteps limits the steps of one key in the log. The history of a busier key is
	// extracted, so that maxSteps applies and it cannot evict those of all other keys.
	maxLoggedSteps = 1024
	// vacantStepBytes is the approximate size of a slot whose step has been removed.
	vacantStepBytes = 80
)

// stepLog holds the steps of many histories, oldest first. A step's position never changes.
type stepLog struct {
	blocks     [][]loggedStep // the first one contains the position first
	first, end uint64
	bytes      int64
}

// loggedStep is a step in the log. It is vacant if its dot is zero.
type loggedStep struct {
	keyHash           uint64
	dot               clock.Dot
	value             []byte
	stamp, replacedAt clock.Timestamp
	// distance leads back to the previous step of the history. It is 0 if there is none.
	distance        uint32
	deleted, linear bool
	isRoot          bool // no version preceded this one
	isLast          bool // this is the newest step of its history
}

func (s *loggedStep) isVacant() bool { return s.dot.IsZero() }

func (s *loggedStep) size() int64 {
	if s.isVacant() {
		return vacantStepBytes
	}
	return stepBytes + int64(len(s.value))
}

func (s *loggedStep) step() step {
	v := Version{Dot: s.dot, Stamp: s.stamp, Value: s.value, Deleted: s.deleted}
	return step{ancestorRef: ancestorRef{&Ancestor{Version: v}, s.linear}, replacedAt: s.replacedAt}
}

// isLogged reports whether the history of anc, which may be nil, is in the step log.
func (anc *Ancestry) isLogged() bool { return anc != nil && anc.numLogged > 0 }

func (l *stepLog) at(position uint64) *loggedStep {
	return &l.blocks[position/blockSteps-l.first/blockSteps][position%blockSteps]
}

// oldest returns the first step, or nil if the log is empty.
func (l *stepLog) oldest() *loggedStep {
	if l.first == l.end {
		return nil
	}
	return l.at(l.first)
}

// steps yields the steps of p, which must be logged, newest first. The caller may clear them.
func (l *stepLog) steps(p *Ancestry) iter.Seq[*loggedStep] {
	return func(yield func(*loggedStep) bool) {
		for position := p.lastLogged; position >= l.first; {
			s := l.at(position)
			distance := uint64(s.distance)
			if !yield(s) || distance == 0 {
				return
			}
			position -= distance
		}
	}
}

// hasAll reports whether all the dots are among the steps of p, which must be logged.
func (l *stepLog) hasAll(p *Ancestry, dots []clock.Dot) bool {
	missing := len(dots)
	for s := range l.steps(p) {
		if slices.Contains(dots, s.dot) {
			missing--
		}
		if missing == 0 {
			break
		}
	}
	return missing == 0
}

// canExtend reports whether the history of gone, which may be nil, can continue in the log.
func (l *stepLog) canExtend(gone *Ancestry) bool {
	if gone == nil || gone.numLogged < maxLoggedSteps {
		return gone == nil || gone.history == nil
	}
	gone.numLogged = 0 // count again, since the oldest steps may have been dropped
	for range l.steps(gone) {
		gone.numLogged++
	}
	return gone.numLogged < maxLoggedSteps/2
}

// extend hands the logged steps of gone, if there are any, on to p, and appends refs.
func (l *stepLog) extend(keyHash uint64, p, gone *Ancestry, refs []ancestorRef, now clock.Timestamp) {
	if gone.isLogged() {
		p.lastLogged, p.numLogged, gone.numLogged = gone.lastLogged, gone.numLogged, 0
	}
	for _, e := range refs {
		position, s := l.push()
		s.keyHash, s.dot, s.value, s.stamp, s.replacedAt = keyHash, e.Dot, e.Value, e.Stamp, now
		s.deleted, s.linear, s.isLast = e.Deleted, e.linear, true
		l.bytes += s.size()
		if p.isLogged() {
			s.distance = uint32(position - p.lastLogged)
			l.at(p.lastLogged).isLast = false
		} else {
			s.isRoot = gone.isRoot()
			l.bytes += historyBytes
		}
		p.lastLogged = position
		p.numLogged++
	}
}

// push appends a zero step.
func (l *stepLog) push() (position uint64, s *loggedStep) {
	if l.end%blockSteps == 0 {
		l.blocks = append(l.blocks, make([]loggedStep, blockSteps))
	}
	l.end++
	return l.end - 1, l.at(l.end - 1)
}

// pop drops the oldest step, which must not be the last of a history.
func (l *stepLog) pop() {
	s := l.oldest()
	l.bytes -= s.size()
	s.value = nil
	switch l.first++; {
	case l.first == l.end:
		*l = stepLog{}
	case l.first%blockSteps == 0:
		l.blocks[0] = nil
		l.blocks = l.blocks[1:]
	}
}

// remove vacates the steps of p, which must be logged.
func (l *stepLog) remove(p *Ancestry) {
	for s := range l.steps(p) {
		l.bytes += vacantStepBytes - s.size()
		*s = loggedStep{}
	}
	l.bytes -= historyBytes
	p.numLogged = 0
}

// take removes and returns the steps of p, which must be logged.
func (l *stepLog) take(p *Ancestry) (w lineage) {
	for s := range l.steps(p) {
		w.steps, w.fromRoot = append(w.steps, s.step()), s.isRoot
	}
	slices.Reverse(w.steps)
	l.remove(p)
	return w
}

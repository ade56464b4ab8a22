// Package ledger keeps a ledger of what the clients of a cluster wrote and were shown, and finds in
// it the promises that were broken. It is told everything and asks nobody, so that it serves real
// processes and clusters in memory alike.
//
// Every value is written once, so that it names its write. Now and then, at a checkpoint, the
// clients pause, and the ledger is told what all nodes hold. It finds
//
//   - a value that nobody wrote there, or whose write was refused;
//   - a version beside another one that has replaced it;
//   - a version that is there although it was replaced or deleted by a write that had to survive;
//   - a version that all nodes had replaced or deleted, and that comes back;
//   - a write that had to survive, is not there, and was replaced by nothing;
//   - a conditional write that was taken though its author cannot have seen what it replaced;
//   - a reader who was shown less than the node that answered had acknowledged.
//
// What had to survive: as many nodes had a write as acknowledged it, so it outlives fewer losses of
// a node's memory. A checkpoint, after which all nodes hold the same, begins the count anew. With
// tables on disc all that was acknowledged had to survive, and all that a checkpoint found.
package ledger

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Ledger is all writes, as far as clients can know of them, and what is wrong with them. It is safe
// for concurrent use.
type Ledger struct {
	nodes  []string
	onDisc bool

	mu      sync.Mutex // guards what follows, and the writes
	now     int        // counts what happens, for its order
	values  map[string]*Write
	stories map[Place]*story
	losses  []*Loss
	found   []string
	counts  Counts
	reasons map[string]int // of refusals
}

// story is what happened to a key since the last checkpoint.
type story struct {
	// writes are those that began since, and those that the checkpoint found.
	writes []*Write
	// visible is what a reader has to be shown, or something that has replaced it, by node.
	visible map[string][]*Write
	// reads are those since the first of these.
	reads []*Observation
}

// Loss is the loss of one node's memory.
type Loss struct{ ended int } // 0 until the process is gone

// Counts is how much has happened.
type Counts struct {
	// Writes counts those that were applied, Refused those of which nothing was, Unknown those
	// without an answer that tells.
	Writes, Refused, Unknown int
	// Acknowledged counts writes that more than one node confirmed, Reads those that clients made
	// between checkpoints.
	Acknowledged, Reads int
	// Conflicts counts the reads and checkpoints that saw siblings.
	Conflicts int
	// Checkpoints counts the times that all nodes were compared, Keys the keys that were compared
	// there.
	Checkpoints, Keys int
}

// New returns the ledger of a cluster of these nodes.
func New(nodes ...string) *Ledger {
	return &Ledger{nodes: nodes, values: map[string]*Write{}, stories: map[Place]*story{}, reasons: map[string]int{}}
}

// NewOnDisk returns the ledger of a cluster that keeps its tables on disc: what it has acknowledged
// outlives its processes.
func NewOnDisk(nodes ...string) *Ledger {
	l := New(nodes...)
	l.onDisc = true
	return l
}

// Fail records a broken promise that is not about one key.
func (l *Ledger) Fail(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.found = append(l.found, fmt.Sprintf(format, args...))
}

// Violations returns the broken promises that were found so far, each with the story of its key.
func (l *Ledger) Violations() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.found)
}

// Refusals counts the refused writes by the beginning of their reasons.
func (l *Ledger) Refusals() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.reasons)
}

// Counts returns how much has happened so far.
func (l *Ledger) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// Begin records that a client is about to send a write.
func (l *Ledger) Begin(w *Write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.begun = l.tickLocked()
	w.blind = w.Read == nil
	if w.Read != nil {
		w.seen = w.Read.seen
	}
	l.values[w.ID] = w
	s := l.storyLocked(w.Place)
	s.writes = append(s.writes, w)
}

// End records the answer to a write.
func (l *Ledger) End(w *Write, a Answer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.ended, w.outcome, w.acked = l.tickLocked(), a.Outcome, a.Acked
	w.kept = l.onDisc && a.Outcome == Written && a.Why == nil
	l.countLocked(a)
	if a.Why != nil {
		w.What += " (" + a.Why.Error() + ")"
	}
	if a.Outcome == Refused && w.shown {
		l.failLocked(w.Place, "%s was refused, and somebody has seen it", w.ID)
	}
	if a.Told {
		held := l.lookLocked(w.Place, "the write of "+w.ID, a.Previous)
		switch {
		case w.Read == nil:
			w.seen, w.blind = held, false
		case w.Unchanged:
			l.checkUnchangedLocked(w, held)
		}
	}
	l.revealLocked(w)
}

func (l *Ledger) countLocked(a Answer) {
	switch a.Outcome {
	case Written:
		l.counts.Writes++
	case Refused:
		l.counts.Refused++
		reason, _, _ := strings.Cut(a.Why.Error(), ":")
		l.reasons[reason]++
	case Unknown, Pending:
		l.counts.Unknown++
	}
	if a.Acked > 1 {
		l.counts.Acknowledged++
	}
}

// revealLocked makes a write visible to the readers of the nodes that have it for sure, in place of
// all that led to it.
func (l *Ledger) revealLocked(w *Write) {
	s := l.storyLocked(w.Place)
	replaced := covers([]*Write{w}, certain)
	for _, node := range l.holdersLocked(w) {
		visible := slices.DeleteFunc(slices.Clone(s.visible[node]), func(v *Write) bool {
			_, ok := replaced[v]
			return ok
		})
		if !w.Deleted {
			visible = append(visible, w)
		}
		s.visible[node] = visible
	}
}

// holdersLocked are the nodes of which it is known that they have a write.
func (l *Ledger) holdersLocked(w *Write) []string {
	switch {
	case w.outcome != Written || w.acked == 0 || l.lostSinceLocked(w.begun) > 0:
		return nil
	case w.acked == len(l.nodes):
		return l.nodes
	case w.Node != "":
		return []string{w.Node}
	default:
		return nil
	}
}

// Look records that a client is about to read a key, and that any node may answer.
func (l *Ledger) Look(p Place) *Observation { return l.LookAt("", p) }

// LookAt is as Look, where the node is known that answers: it has to show what it has acknowledged.
func (l *Ledger) LookAt(node string, p Place) *Observation {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := &Observation{place: p, begun: l.now}
	if s := l.stories[p]; s != nil && node != "" {
		out.must = s.visible[node]
	}
	return out
}

// Show records the values that a read has shown, and where.
func (l *Ledger) Show(r *Observation, where string, values []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts.Reads++
	r.where, r.ended = where, l.tickLocked()
	r.seen = l.lookLocked(r.place, where, values)
	if s := l.stories[r.place]; s != nil {
		s.reads = append(s.reads, r)
	}
}

// BeginLoss records that a node is about to lose its memory.
func (l *Ledger) BeginLoss() *Loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	loss := &Loss{}
	l.losses = append(l.losses, loss)
	for _, s := range l.stories {
		clear(s.visible) // it is not known whose memory it is
	}
	return loss
}

// EndLoss records that the node's process is gone.
func (l *Ledger) EndLoss(loss *Loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	loss.ended = l.tickLocked()
}

func (l *Ledger) tickLocked() int {
	l.now++
	return l.now
}

func (l *Ledger) storyLocked(p Place) *story {
	s := l.stories[p]
	if s == nil {
		s = &story{visible: map[string][]*Write{}}
		l.stories[p] = s
	}
	return s
}

// failLocked records that a promise is broken, with the story of the key.
func (l *Ledger) failLocked(p Place, format string, args ...any) {
	lines := []string{p.String() + ": " + fmt.Sprintf(format, args...)}
	if s := l.stories[p]; s != nil {
		for _, w := range s.writes {
			lines = append(lines, w.String())
		}
	}
	l.found = append(l.found, strings.Join(lines, "\n    "))
}

// lostSinceLocked counts the memories that were lost since a moment.
func (l *Ledger) lostSinceLocked(moment int) int {
	lost := 0
	for _, loss := range l.losses {
		if loss.ended == 0 || loss.ended > moment {
			lost++
		}
	}
	return lost
}

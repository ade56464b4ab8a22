// Package ledger records what the clients of a cluster wrote and read, and checks that history
// against the guarantees of eventual tables. It is passive and makes no calls, so it serves both
// real processes and in-memory clusters.
//
// Every value is written only once, so a value identifies its write. At a checkpoint the clients
// pause, and the ledger is given the data on which all nodes agree. It detects:
//
//   - a value that nobody wrote to that key, or whose write was refused;
//   - a version that is a sibling of one that replaced it;
//   - a version that exists although a durable write replaced or deleted it;
//   - a version that reappears after all nodes had replaced or deleted it;
//   - a durable write that is missing although nothing replaced it;
//   - a conditional write that succeeded although its client cannot have seen what it replaced;
//   - a read that missed a write that the same node had acknowledged.
//
// A write is durable if more nodes acknowledged it than have lost their memory since. The count
// restarts at each checkpoint, when all nodes have the same data. With tables on disk, every
// acknowledged write is durable, and so is everything that a checkpoint found.
//
// If nodes of one site are destroyed with their disks, each counts as a loss, also for tables on disk.
// Unless other nodes are lost too, a write is then also durable if it was acknowledged at the level
// remote, or by a surviving node that applied it.
package ledger

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Ledger holds the clients' view of all writes, and the violations found. It is safe for concurrent
// use.
type Ledger struct {
	nodes  []string
	onDisk bool

	mu        sync.Mutex // guards what follows, and the writes
	now       int        // logical clock that orders events
	values    map[string]*Write
	histories map[Place]*keyHistory
	losses    []lossOf
	found     []string
	counts    Counts
	reasons   map[string]int // of refusals
}

// keyHistory is the history of one key since the last checkpoint.
type keyHistory struct {
	// writes holds the writes that the checkpoint found, and those begun since.
	writes []*Write
	// visible holds, by node, the writes that a reader must see unless they have been replaced.
	visible map[string][]*Write
	// reads holds the reads since the first of these writes.
	reads []*Observation
}

// Loss is the loss of one node's memory, or the destruction of some nodes.
type Loss struct{ ended int } // the logical time when the processes were gone, or 0 until then

// lossOf is a Loss, with the nodes that it has destroyed.
type lossOf struct {
	*Loss

	destroyed []string
}

func (l *Loss) isAfter(t int) bool { return l.ended == 0 || l.ended > t }

// Counts counts the events of a run.
type Counts struct {
	// Writes counts the applied writes, Refused those that had no effect, and Unknown those with an
	// unknown outcome.
	Writes, Refused, Unknown int
	// Acknowledged counts the writes that more than one node confirmed. Reads counts the reads that
	// clients made between checkpoints.
	Acknowledged, Reads int
	// Conflicts counts the reads and checkpoints that saw siblings.
	Conflicts int
	// Checkpoints counts the comparisons of all nodes, and Keys the keys that were compared.
	Checkpoints, Keys int
}

// New returns the ledger of a cluster of these nodes.
func New(nodes ...string) *Ledger {
	return &Ledger{nodes: nodes, values: map[string]*Write{}, histories: map[Place]*keyHistory{}, reasons: map[string]int{}}
}

// NewOnDisk returns a ledger for a cluster whose tables are on disk, so that acknowledged writes
// survive its processes.
func NewOnDisk(nodes ...string) *Ledger {
	l := New(nodes...)
	l.onDisk = true
	return l
}

// Fail records a violation that does not concern a single key.
func (l *Ledger) Fail(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.found = append(l.found, fmt.Sprintf(format, args...))
}

// Violations returns the violations found so far, each with the history of its key.
func (l *Ledger) Violations() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.found)
}

// Refusals counts the refused writes by the prefix of their error.
func (l *Ledger) Refusals() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.reasons)
}

// Counts returns the counts so far.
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
	s := l.historyLocked(w.Place)
	s.writes = append(s.writes, w)
}

// End records the answer to a write.
func (l *Ledger) End(w *Write, a Answer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.ended, w.outcome, w.acked = l.tickLocked(), a.Outcome, a.Acked
	w.isConfirmed = a.Outcome == Written && a.Why == nil
	w.persisted = l.onDisk && w.isConfirmed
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

// revealLocked makes a write visible on the nodes that are known to have it, replacing the writes
// that it overwrote.
func (l *Ledger) revealLocked(w *Write) {
	s := l.historyLocked(w.Place)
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

// holdersLocked returns the nodes that are known to have a write.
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

// LookAt is like Look for a read that a known node answers. That node must return the writes that
// it has acknowledged.
func (l *Ledger) LookAt(node string, p Place) *Observation {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := &Observation{place: p, begun: l.now}
	if s := l.histories[p]; s != nil && node != "" {
		out.must = s.visible[node]
	}
	return out
}

// Show records the values that a read returned. The parameter where names their source in violation
// reports.
func (l *Ledger) Show(r *Observation, where string, values []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts.Reads++
	r.where, r.ended = where, l.tickLocked()
	r.seen = l.lookLocked(r.place, where, values)
	if s := l.histories[r.place]; s != nil {
		s.reads = append(s.reads, r)
	}
}

// BeginLoss records that a node is about to lose its memory.
func (l *Ledger) BeginLoss() *Loss { return l.BeginDestruction() }

// BeginDestruction is like BeginLoss for nodes of one site, which lose their disks too.
func (l *Ledger) BeginDestruction(nodes ...string) *Loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	loss := lossOf{new(Loss), nodes}
	l.losses = append(l.losses, loss)
	for _, s := range l.histories {
		clear(s.visible) // the ledger does not know which node it is
	}
	return loss.Loss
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

func (l *Ledger) historyLocked(p Place) *keyHistory {
	s := l.histories[p]
	if s == nil {
		s = &keyHistory{visible: map[string][]*Write{}}
		l.histories[p] = s
	}
	return s
}

// failLocked records a violation, with the history of the key.
func (l *Ledger) failLocked(p Place, format string, args ...any) {
	lines := []string{p.String() + ": " + fmt.Sprintf(format, args...)}
	if s := l.histories[p]; s != nil {
		for _, w := range s.writes {
			lines = append(lines, w.String())
		}
	}
	l.found = append(l.found, strings.Join(lines, "\n    "))
}

// lostSinceLocked counts the memory losses since logical time t, including those in progress.
func (l *Ledger) lostSinceLocked(t int) int {
	lost := 0
	for _, loss := range l.losses {
		if loss.isAfter(t) {
			lost += max(1, len(loss.destroyed))
		}
	}
	return lost
}

package editcheck

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

// sumChance is the probability that an edit goes to the sum.
const sumChance = 0.4

// History chooses edits, records their answers, and checks the keys against them. It makes no calls,
// and is safe for concurrent use.
type History struct {
	onDisk, hasDocuments bool

	mu     sync.Mutex // guards what follows, and the attempts
	keys   map[ledger.Place]editedKey
	counts map[string]int
	// lossesBegun and lossesEnded count the nodes that have lost their memory. The first includes
	// those that are about to.
	lossesBegun, lossesEnded int
	// restarted has the addresses of the nodes that may have restarted since the last checkpoint.
	restarted map[string]bool
	// The losses after firstDestroyed, up to lastDestroyed, are the last destruction of nodes.
	firstDestroyed, lastDestroyed int
	levels                        []kv.AckLevel
	// faults has the kind of each fault that has begun.
	faults      []string
	checkpoints int
}

// editedKey is the history of one key since the last checkpoint.
type editedKey interface {
	// begin fills in the change that an attempt makes, and adds it to the history. It returns false
	// if the editor has nothing to change.
	begin(a *Attempt, r *rand.Rand) bool
	// checkpoint returns what is wrong with the key's value, and makes that value the new start.
	checkpoint(value []byte) []string
}

// Attempt is an edit that was given to an editor.
type Attempt struct {
	Edit

	editor       string
	begun, ended time.Time
	lossesBefore int
	answer       Answer
	history      *History
}

// NewHistory returns the history of empty tables. Without documents, all edits go to the sum.
func NewHistory(onDisk, hasDocuments bool) *History {
	h := &History{
		onDisk: onDisk, hasDocuments: hasDocuments, keys: map[ledger.Place]editedKey{}, counts: map[string]int{}, restarted: map[string]bool{},
		levels: []kv.AckLevel{kv.AckLocal, kv.AckLocal, kv.AckOne, kv.AckQuorum, kv.AckAll},
	}
	h.keys[sumPlace()] = &sum{strongest: kv.AckAll}
	for i := range numDocuments {
		if hasDocuments {
			h.keys[documentPlace(i)] = &document{}
		}
	}
	return h
}

// UseRemoteLevel adds the level remote to those of the edits. Call it before the first.
func (h *History) UseRemoteLevel() {
	h.levels = append(h.levels, kv.AckRemote)
	h.keys[sumPlace()] = &sum{strongest: kv.AckRemote}
}

// Begin chooses the next edit of an editor, whose previous one must have ended. It returns nil if
// the editor has nothing to change in the key that was drawn.
func (h *History) Begin(editor string, nodes []string, r *rand.Rand) *Attempt {
	return h.begin(editor, nodes, h.levels, r)
}

// BeginAtDevice is like Begin for an edit that is to become a pending write, and so has the level local.
func (h *History) BeginAtDevice(editor, addr string, r *rand.Rand) *Attempt {
	return h.begin(editor, []string{addr}, []kv.AckLevel{kv.AckLocal}, r)
}

func (h *History) begin(editor string, nodes []string, levels []kv.AckLevel, r *rand.Rand) *Attempt {
	place := documentPlace(r.IntN(numDocuments))
	if !h.hasDocuments || r.Float64() < sumChance {
		place = sumPlace()
	}
	return h.beginAt(place, editor, nodes, levels, r)
}

func (h *History) beginAt(place ledger.Place, editor string, nodes []string, levels []kv.AckLevel, r *rand.Rand) *Attempt {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := &Attempt{
		Nodes: nodes, Table: place.Table, Key: place.Key, Ack: levels[r.IntN(len(levels))],
		editor: editor, begun: time.Now(), lossesBefore: h.lossesEnded, history: h,
	}
	if !h.keys[place].begin(a, r) {
		return nil
	}
	return a
}

// End records the answer to an attempt. The language is that of its editor.
func (h *History) End(a *Attempt, language string, answer Answer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	answer.Node = strings.TrimPrefix(answer.Node, "http://")
	a.answer, a.ended = answer, time.Now()
	h.counts[string(answer.Outcome)]++
	switch {
	case answer.Outcome == Acknowledged:
		h.counts["acknowledged, "+language]++
	case answer.State != "":
		h.counts["refused, the key was "+string(answer.State)]++
	case answer.Code != "":
		h.counts[string(answer.Outcome)+", "+answer.Code]++
	}
}

// BeginLoss records that the node at this address is about to lose its memory. Call the result when
// its process is gone.
func (h *History) BeginLoss(node string) (end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lossesBegun++
	h.restarted[node] = true
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.lossesEnded++
	}
}

// BeginDestruction is like BeginLoss for nodes of one site, which lose their disks too.
func (h *History) BeginDestruction(nodes []string) (end func()) {
	h.ExpectRestarts(nodes)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.firstDestroyed = h.lossesBegun
	h.lossesBegun += len(nodes)
	h.lastDestroyed = h.lossesBegun
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.lossesEnded += len(nodes)
	}
}

// ExpectRestarts records that these nodes may restart with their data. Until a node is ready again,
// it forwards writes, and so acknowledges some that it does not have.
func (h *History) ExpectRestarts(nodes []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, node := range nodes {
		h.restarted[node] = true
	}
}

// Checkpoint checks the entries on which all nodes agree, and returns the violations. An absent key
// has the zero entry. No editor may be active.
func (h *History) Checkpoint(read func(ledger.Place) kv.Entry) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var violations []string
	for _, place := range slices.SortedFunc(maps.Keys(h.keys), func(a, b ledger.Place) int { return strings.Compare(a.String(), b.String()) }) {
		entry := read(place)
		if isUnresolved(entry.State) {
			violations = append(violations, fmt.Sprintf("%s is %s on every node: %s", place, entry.State, entry.Reason))
			continue
		}
		h.counts["keys checked"]++
		for _, text := range h.keys[place].checkpoint(entry.Value) {
			violations = append(violations, place.String()+": "+text)
		}
	}
	clear(h.restarted)
	h.checkpoints++
	return violations
}

// Counts returns the numbers of edits by their outcome.
func (h *History) Counts() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	counts := map[string]int{string(Acknowledged): 0, string(Unknown): 0, string(Refused): 0}
	maps.Copy(counts, h.counts)
	return counts
}

func isUnresolved(s kv.State) bool { return s != "" && s != kv.Single && s != kv.Resolved }

// mayCount reports whether the edit may have been applied.
func (a *Attempt) mayCount() bool {
	return a.answer.Outcome != Refused && a.answer.Outcome != Skipped
}

// mustCount reports whether the edit is durable.
func (a *Attempt) mustCount() bool {
	h := a.history
	switch {
	case a.answer.Outcome != Acknowledged:
		return false
	case h.onDisk && a.lossesBefore >= h.lastDestroyed, a.answer.Node != "" && !h.restarted[a.answer.Node]:
		return true
	case a.Ack == kv.AckRemote && a.lossesBefore == h.firstDestroyed && h.lossesBegun == h.lastDestroyed:
		return true
	default:
		return h.lossesBegun-a.lossesBefore < a.copies()
	}
}

// copies returns the number of nodes that certainly had an acknowledged edit. The levels quorum and
// all promise only one, since a node may be alone.
func (a *Attempt) copies() int {
	if a.Ack == kv.AckOne || a.Ack == kv.AckRemote {
		return max(a.answer.Acked, 2)
	}
	return max(a.answer.Acked, 1)
}

// String describes the attempt in the report of a violation.
func (a *Attempt) String() string {
	change := fmt.Sprintf("adds %d", a.Add)
	if a.Field != "" {
		change = fmt.Sprintf("changes %s from %d to %d", a.Field, a.From, a.To)
	}
	way := "at " + a.Nodes[0]
	if a.Action == Save {
		way = fmt.Sprintf("with the idempotency key %q", a.IdempotencyKey)
	}
	const layout = "15:04:05.000"
	return fmt.Sprintf("[%s-%s] %s %s %s, level %s: %s {Node:%s Acked:%d Code:%s State:%s}",
		a.begun.UTC().Format(layout), a.ended.UTC().Format(layout), a.editor, change, way, a.Ack,
		a.answer.Outcome, a.answer.Node, a.answer.Acked, a.answer.Code, a.answer.State)
}

// withAttempts appends the attempts to the text of a violation, one on each line.
func withAttempts(text string, attempts []*Attempt) string {
	lines := []string{text}
	for _, a := range attempts {
		lines = append(lines, a.String())
	}
	return strings.Join(lines, "\n    ")
}

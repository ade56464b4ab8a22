package engine

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/kv"
)

// A node that asks for a key's history nearly always has a similar value. If it sends its askHistoryFrame as a
// frameAskPatches, a member answers with patches against a version that is in the question's clock. The node may
// have dropped that version's value since. It then asks again for whole values.

// patchesFrame answers a frameAskPatches.
type patchesFrame struct {
	_       struct{} `cbor:",toarray"`
	History historyFrame
	// BaseSource has one dot if History.Base is a patch against that version.
	BaseSource []clock.Dot
}

func (c *conflictManager) onAskPatches(from clock.Actor, f askHistoryFrame) error {
	var source *merge.Version
	history, p, err := c.answerHistory(f, func(r *replica.Replica, key string, theirs clock.Clock) (d replica.Delta) {
		d, source = r.PackHistoryAsPatches(key, theirs)
		return d
	})
	if p == nil {
		return err
	}
	answer := patchesFrame{History: history}
	if source != nil && len(history.Base) >= patch.MinBytes {
		if base := patch.Make(source.Value.Bytes, history.Base, patch.XXH3); base != nil {
			answer.History.Base, answer.BaseSource = base, []clock.Dot{source.Dot}
		}
	}
	c.send(from, LaneBulk, c.shared.codec.frame(framePatches, answer))
	return nil
}

func (c *conflictManager) onPatches(from clock.Actor, f patchesFrame) error {
	at := slices.IndexFunc(c.keyFetches, func(l *keyFetch) bool { return l.number == f.History.Number })
	if at < 0 { // nobody waits any more
		return c.onHistory(from, f.History)
	}
	l := c.keyFetches[at]
	isExpanded := c.expandBase(l, &f) // first, because the objects may replace the source
	missingSources, err := c.applyObjects(from, f.History.Objects, fromHistoryFetch)
	switch {
	case isExpanded && len(missingSources) == 0:
		c.noteHistoryAnswer(from, f.History)
	case !l.needsWholeValues:
		l.needsWholeValues = true
		c.askHistory(l)
	}
	return err
}

// expandBase makes the base of an answer whole, and reports whether it could.
func (c *conflictManager) expandBase(l *keyFetch, f *patchesFrame) bool {
	if len(f.BaseSource) == 0 {
		return true
	}
	p := c.shared.store.find(l.id)
	if p == nil {
		return false
	}
	base, err := patch.Apply(p.ValueOf(l.key, f.BaseSource[0]), f.History.Base, kv.MaxValueBytes)
	f.History.Base = base
	return err == nil
}

package history

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/kv"
)

// unknownGaps is in Service.filledGaps for a table that existed when the node started.
const unknownGaps = math.MaxUint64

// errPostponed ends a round of copying for a reason that is reported elsewhere, such as a member that has gone.
var errPostponed = errors.New("copying is postponed")

// copyAll fetches what this node lacks of the connected members' entries.
func (s *Service) copyAll(ctx context.Context) (failures error) {
	tables := s.engine.Tables()
	maps.DeleteFunc(s.copying, func(id TableID, _ copyState) bool { return !hasTable(tables, id) })
	for _, t := range tables {
		if err := s.copyTable(ctx, t); !errors.Is(err, errPostponed) {
			failures = errors.Join(failures, err)
		}
	}
	return failures
}

// copyState says from which members a table must still be copied to fill its gaps.
type copyState struct {
	// gaps and members are those of the previous round.
	gaps    uint64
	members []source.Member
	awaited map[string]bool
}

func (s *Service) copyTable(ctx context.Context, t *Table) (failures error) {
	gaps, last := s.engine.State(t).Gaps, s.copying[t.ID]
	members, missing := s.membersFor(t)
	peers, awaited := members[1:], map[string]bool{}
	for _, name := range missing {
		// A member that has just gone may be the only one with the entry of a write that has arrived without it.
		wasConnected := slices.ContainsFunc(last.members, func(m source.Member) bool { return m.Name == name })
		mayHaveCausedGap := wasConnected && gaps != last.gaps
		if last.awaited[name] || mayHaveCausedGap {
			awaited[name] = true
		}
	}
	for _, m := range peers {
		err := s.copyFrom(ctx, m, t)
		failures = errors.Join(failures, err)
		if err != nil && !s.isComplete(t) {
			awaited[m.Name] = true
		}
	}
	s.copying[t.ID] = copyState{gaps, peers, awaited}
	if isCutOff := len(peers) == 0 && len(missing) > 0; len(awaited) == 0 && !isCutOff {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.filledGaps[t.ID] = gaps
	}
	return failures
}

// isComplete reports whether this node has copied from the members since it has last missed an edit.
func (s *Service) isComplete(t *Table) bool {
	gaps := s.engine.State(t).Gaps
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.filledGaps != nil && s.filledGaps[t.ID] == gaps
}

// copyFrom follows a member's log to its end.
func (s *Service) copyFrom(ctx context.Context, m source.Member, t *Table) error {
	for s.engine.State(t).HasRoom {
		sums := s.store.loadTotals(s.store.newBatch(), t.ID)
		number := sums.Copied[m.Name]
		log, err := s.call(ctx, m, t, request{Op: opLog, Number: number, Limit: kv.MaxHistoryLimit})
		if err != nil {
			return fmt.Errorf("%w: %w", errPostponed, err)
		}
		hasNewDrop := log.Dropped.Number > number && log.Dropped != sums.Missed[m.Name]
		if log.Number == number && !hasNewDrop {
			return nil
		}
		if err := s.copyItems(ctx, m, t, &log); err != nil {
			return err
		}
		if err := s.noteCopied(m, t, log); err != nil || !log.HasMore {
			return err
		}
	}
	return errPostponed
}

// copyItems updates log.Dropped if some of the entries are gone by the time that they are fetched.
func (s *Service) copyItems(ctx context.Context, m source.Member, t *Table, log *response) error {
	wanted := s.lacking(t, log.Items, log.Rebased)
	if len(wanted) > 0 {
		// Usually these edits have arrived too, and are on their way to the disk.
		if _, err := s.engine.Table(ctx, t.Name); err != nil {
			return fmt.Errorf("%w: %w", errPostponed, err)
		}
		wanted = s.lacking(t, wanted, log.Rebased)
	}
	slices.SortStableFunc(wanted, func(a, b logItem) int { return bytes.Compare(a.Key, b.Key) }) // so that they travel as patches
	numLacking := len(wanted)
	for len(wanted) > 0 {
		edits, left, err := s.fetch(ctx, m, t, wanted)
		if err != nil || !s.engine.State(t).HasRoom {
			return errors.Join(errPostponed, err)
		}
		if err := s.store.update(t.ID, func(b *batch) { s.store.add(b, t, edits) }); err != nil {
			return err
		}
		wanted = left
		numLacking -= len(edits)
	}
	if numLacking == 0 {
		return nil
	}
	later, err := s.call(ctx, m, t, request{Op: opLog, Number: log.Number})
	if err != nil {
		return fmt.Errorf("%w: %w", errPostponed, err)
	}
	log.Dropped = later.Dropped
	return nil
}

// lacking returns the items whose entries this node would store or complete.
func (s *Service) lacking(t *Table, items []logItem, rebased []ID) (wanted []logItem) {
	b := s.store.newBatch()
	isUnwanted := func(it logItem) bool {
		known, isKnown := b.attemptOf(t.ID, it)
		isNews := !isKnown || attempt{Accepted: it.Accepted, LacksBase: it.LacksBase}.isBetter(known.attempt)
		addsSent := !known.isRebased && slices.Contains(rebased, it.ID) && b.open(t, string(it.Key)).lacksSent(it.ID, it.Accepted)
		return it.ID == ID{} || !isNews && !addsSent
	}
	b.withLookups(func() { wanted = slices.DeleteFunc(slices.Clone(items), isUnwanted) })
	return wanted
}

// noteCopied applies the expiries in a part of a member's log, and moves on to the next.
func (s *Service) noteCopied(from source.Member, t *Table, log response) error {
	members := s.engine.Members()
	return s.store.update(t.ID, func(b *batch) {
		for _, it := range log.Items {
			if it.ID == (ID{}) {
				k := b.open(t, string(it.Key))
				k.expire(it.Accepted)
				k.save()
			}
		}
		sums, copied, missed := b.totals[t.ID], map[string]uint64{}, map[string]logPosition{}
		for _, m := range members { // which leaves out the forgotten ones
			copied[m.Name] = sums.Copied[m.Name]
			if drop, hasMissed := sums.Missed[m.Name]; hasMissed {
				missed[m.Name] = drop
			}
		}
		if log.Dropped.Number > copied[from.Name] {
			missed[from.Name] = log.Dropped
		}
		copied[from.Name] = log.Number
		sums.Copied, sums.Missed = copied, missed
	})
}

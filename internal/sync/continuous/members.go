package continuous

// The members of spaces do not go back in time. That keeps every removal, lowered role, deleted space and erased user in
// force, without interpreting the rows of their table.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// ErrLatestMembers accompanies the error that keeps the latest members of spaces from being read.
var ErrLatestMembers = errors.New("read the latest members of spaces")

// chooseMembers sets KeptMembers and LatestMembers. cluster is an answer of into.
func (s *State) chooseMembers(ctx context.Context, into Cluster, cluster *answer, chosen, last *entry) error {
	names := slices.Concat(chosen.Summary.MemberTables, last.Summary.MemberTables, cluster.summary.MemberTables)
	names = slices.DeleteFunc(names, func(name string) bool { return !chosen.hasTable(name) || !s.selection.wants(name) })
	if len(names) == 0 || s.selection.HasOldMembers {
		return nil
	}
	existing, err := into.Tables(ctx)
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		hasRows := slices.ContainsFunc(existing, func(t kv.TableInfo) bool { return t.Name == name && t.Keys > 0 })
		if s.selection.Prefix != "" || hasRows && last.isContinuedBy(cluster) {
			s.KeptMembers = append(s.KeptMembers, name)
			continue
		}
		s.restoredMembers = append(s.restoredMembers, name)
		s.ReplacesMembers = s.ReplacesMembers || hasRows
		if !s.selection.At.IsZero() {
			s.LatestMembers = append(s.LatestMembers, name)
		}
	}
	return nil
}

func (s *State) readLatestMembers(ctx context.Context, chosen *entry, end logEnd) error {
	for _, name := range s.LatestMembers {
		if err := s.readLatestOf(ctx, name, chosen, end); err != nil {
			return fmt.Errorf("%w: %w", ErrLatestMembers, err)
		}
	}
	return nil
}

// readLatestOf reads a table as of the last entry that has it. It may have been dropped since.
func (s *State) readLatestOf(ctx context.Context, name string, chosen *entry, end logEnd) error {
	for e, err := range s.from.ancestry(ctx, end.id(), end.number, chosen.Number) {
		if err == nil {
			err = s.from.loadPositions(ctx, e)
		}
		if err != nil {
			return err
		}
		if e.hasTable(name) {
			s.head.HasIndexesOrBags = s.head.HasIndexesOrBags || e.Head.HasIndexesOrBags
			return s.readTables(ctx, &merger{state: s, wants: func(table string) bool { return table == name }}, e, end)
		}
	}
	return nil
}

// checkMembers refuses a state whose skipped files may have removed a member.
func (s *State) checkMembers() error {
	for _, gap := range s.Gaps {
		if slices.ContainsFunc(gap.Tables, func(name string) bool { return slices.Contains(s.restoredMembers, name) }) {
			return fmt.Errorf("%w: %w", ErrLatestMembers, &gap.Files[0])
		}
	}
	return nil
}

package continuous

// Reading the streams of a state, and with Selection.SkipsDamaged all of them that can be read.
//
// An increment has the whole state of each key that it names. Without it, a key that has changed again is right, and any
// other is as it was before. A table's definition is in the increment in which it has changed, and in the next, if
// there is one. The positions have its hash, which shows whether an intact stream had the right one.
// Without a full backup, the generation before it takes its place, because the increments of both
// form one series.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// Gap says which changes a State may lack.
type Gap struct {
	// The changes were made after From and up to To. From is zero if they include all earlier ones, and To if all later ones.
	From, To time.Time
	// Tables names those of the selected ones that have changed then, or may have. HasPlugins says the same of the plugins.
	Tables     []string
	HasPlugins bool
	// Files has the first maxListedProblems of the bad files that are the reason.
	Files []FileError
}

// skippedRun is a run of entries whose increments cannot be read.
type skippedRun struct {
	// newer is an intact entry that has all their changes behind it. It is nil at the end of the log.
	newer *entry
	// lowest is the number of the oldest.
	lowest uint64
	// previous is the ID of the entry before that, if it is known. A sibling of that entry may have the changes already.
	previous string
	files    []FileError
}

func (r *skippedRun) add(number uint64, previous string, bad *FileError) {
	r.lowest, r.previous = number, previous
	if len(r.files) < maxListedProblems {
		r.files = append(r.files, *bad)
	}
}

// skippable returns the FileError in err if the state is to do without that file, and otherwise nil.
func (s *State) skippable(err error) *FileError {
	if bad, isOfFile := errors.AsType[*FileError](err); isOfFile && s.selection.SkipsDamaged {
		return bad
	}
	return nil
}

// readEnd returns the entry of the latest state.
func (s *State) readEnd(ctx context.Context, end logEnd) (*entry, error) {
	last, err := s.from.entryAtEnd(ctx, end)
	bad := s.skippable(err)
	if bad == nil {
		return last, err
	}
	if err := s.from.loadPositions(ctx, end.last); err != nil {
		return nil, err
	}
	run := skippedRun{lowest: end.last.Number + 1, files: []FileError{*bad}}
	s.addGap(run, end.last, end.last.tablesWith(s.selection.wants))
	return end.last, nil
}

// readTables adds the tables that a merger wants to the state, as of an entry.
func (s *State) readTables(ctx context.Context, m *merger, at *entry, end logEnd) error {
	m.newest = at
	r := backwardReader{state: s, merger: m, id: at.Changes.ID, number: at.Number, newer: at}
	for g := at.Generation; ; {
		if err := r.readIncrements(ctx, g); err != nil {
			return err
		}
		bad, err := r.readFull(ctx, g)
		switch {
		case err != nil:
			return err
		case bad == nil:
			return r.finish(ctx)
		}
		earlier, err := s.from.lastReadable(ctx, r.id, g.After, end.last.Oldest)
		switch {
		case err != nil:
			return err
		case earlier == nil && g.Full != nil:
			return cmp.Or(s.erasures.readOfFull(ctx, s.from, g.Full, bad), r.finish(ctx))
		case earlier == nil:
			return r.finish(ctx)
		}
		g = earlier.Generation
		s.FullTime = time.UnixMilli(g.Began)
	}
}

// backwardReader gives streams to a merger, newest first, and notes those that it skips.
type backwardReader struct {
	state  *State
	merger *merger

	// id and number are those of the next entry. newer is the last one that was intact.
	id     string
	number uint64
	newer  *entry
	runs   []skippedRun
	// lostFulls has a bad file of each skipped full backup that was taken beside the increments. fullTime is that of the newest.
	lostFulls []FileError
	fullTime  time.Time
}

func (r *backwardReader) readIncrements(ctx context.Context, g generation) error {
	for e, err := range r.state.from.ancestry(ctx, r.id, r.number, g.After+1) {
		if err == nil {
			r.id, r.newer = e.Previous, e
			err = r.merger.readStream(ctx, &e.Changes)
		}
		if bad := r.state.skippable(err); bad != nil {
			r.skip(bad)
		} else if err != nil {
			return err
		}
		r.number--
	}
	return nil
}

func (r *backwardReader) skip(bad *FileError) {
	if continuesRun := r.hasSkipped(r.number + 1); !continuesRun {
		r.runs = append(r.runs, skippedRun{newer: r.newer})
	}
	r.runs[len(r.runs)-1].add(r.number, r.id, bad)
}

// hasSkipped reports whether an entry is the last one that was skipped.
func (r *backwardReader) hasSkipped(number uint64) bool {
	return len(r.runs) > 0 && r.runs[len(r.runs)-1].lowest == number
}

// readFull follows readIncrements. It returns a bad file if the full backup of the generation was skipped.
func (r *backwardReader) readFull(ctx context.Context, g generation) (*FileError, error) {
	switch {
	case g.Full == nil && r.hasSkipped(g.First):
		return &r.runs[len(r.runs)-1].files[0], nil
	case g.Full == nil:
		return nil, nil
	}
	err := r.merger.readStream(ctx, g.Full)
	bad := r.state.skippable(err)
	if bad == nil {
		return nil, err
	}
	r.lostFulls = append(r.lostFulls, *bad)
	r.fullTime = cmp.Or(r.fullTime, time.UnixMilli(g.Began))
	return bad, nil
}

// finish says what the state lacks.
func (r *backwardReader) finish(ctx context.Context) error {
	s, newest := r.state, r.merger.newest
	wanted := newest.tablesWith(r.merger.wants)
	isWhole := func(name string) bool { return s.tables[name] != nil && s.tables[name].seen == nil }
	partial := slices.DeleteFunc(slices.Clone(wanted), isWhole)
	switch hasSkipped := len(r.runs)+len(r.lostFulls) > 0; {
	case hasSkipped:
		s.noteLostDefinitions(wanted, newest)
	case len(partial) > 0:
		return fmt.Errorf("%w: it has only the changes of table %s", kv.ErrBadBackup, partial[0])
	}
	for _, run := range r.runs {
		older, err := s.from.lastReadable(ctx, run.previous, run.lowest-1, r.number)
		if err == nil {
			err = s.from.maybeLoadPositions(ctx, older, run.newer)
		}
		if err != nil {
			return err
		}
		s.addGap(run, older, wanted)
	}
	if len(r.lostFulls) > 0 {
		isUnharmed := func(name string) bool { return isWhole(name) && !slices.Contains(newest.Summary.OnlyInFull, name) }
		harmed := slices.DeleteFunc(wanted, isUnharmed)
		s.Gaps = append(s.Gaps, Gap{To: r.fullTime, Tables: harmed, HasPlugins: r.merger.needsPlugins, Files: r.lostFulls})
	}
	return nil
}

// noteLostDefinitions compares some tables with what an entry says of them. A gap need not name such a table: a full backup
// may have seen an option that was changed back before the next increment.
func (s *State) noteLostDefinitions(tables []string, at *entry) {
	for _, name := range tables {
		switch t, hash := s.tables[name], at.Summary.Position.Tables[name].Definition; {
		case t == nil:
			s.LostTables = append(s.LostTables, name)
		case hash != 0 && hash != t.DefinitionHash():
			s.LostOptions = append(s.LostOptions, name)
		}
	}
}

// addGap describes a run that follows an entry, or nil if that is not known. Its marks are then read from their own files.
func (s *State) addGap(run skippedRun, older *entry, tables []string) {
	gap := Gap{Files: run.files, HasPlugins: true}
	if older != nil {
		gap.From = older.Head.Time()
	}
	if run.newer != nil {
		gap.To = run.newer.Head.Time()
	}
	isBounded := older != nil && run.newer != nil && older.hasPositions() && run.newer.hasPositions()
	if isBounded {
		gap.HasPlugins = older.Summary.Position.Plugins != run.newer.Summary.Position.Plugins
	}
	for _, name := range tables {
		if !isBounded || mayDiffer(name, older.Summary.Position, run.newer.Summary.Position) {
			gap.Tables = append(gap.Tables, name)
		}
	}
	s.Gaps = append(s.Gaps, gap)
	if before := cmp.Or(older, &entry{Number: run.lowest - 1}); s.marksAfter == nil || before.Number < s.marksAfter.Number {
		s.marksAfter = before
	}
}

// mayDiffer reports whether a table may have changed between two positions. The strong tables share one version.
func mayDiffer(name string, older, newer increment.Position) bool {
	a, b := older.Tables[name], newer.Tables[name]
	if hasOwnLog := len(b.Log) > 0; !hasOwnLog && older.StrongVersion != newer.StrongVersion {
		return true
	}
	hasOtherDefinition := a.Definition != 0 && a.Definition != b.Definition
	return hasOtherDefinition || a.ID != b.ID || a.Rules != b.Rules || !bytes.Equal(a.Log, b.Log)
}

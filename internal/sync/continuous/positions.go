package continuous

// An entry says which tables exist, and has the position of each. With many tables, that would be most of its size. So the
// positions are stored in a file now and then, the base, and an entry has only what differs from that.
//
// A generation begins with a base of its own, and so needs no file of an earlier one. Each base is stored twice. Otherwise
// one bad file would cost all later states, and not only one increment.

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/increment"
)

const (
	// maxInlineTables is the number of tables up to which an entry has all positions, and needs no base.
	maxInlineTables = 8
	numBaseCopies   = 2
)

// ErrLostPositions accompanies a FileError that Selection.SkipsDamaged cannot skip: a dropped table could come back.
var ErrLostPositions = errors.New("both copies of the list of tables are bad")

// positions is by the table's name.
type positions = map[string]increment.TablePosition

func baseName(id string, numberOfCopy int) string {
	return fmt.Sprintf("%s%s-positions-%d", dataFolder, id, numberOfCopy)
}

// chooseBase gives a new entry the base of the last one, or stores another.
func (d Destination) chooseBase(ctx context.Context, e, last *entry) error {
	tables := e.Summary.Position.Tables
	if len(tables) <= maxInlineTables {
		return nil
	}
	if mayShare := last.base != nil && e.Generation.First != e.Number; mayShare {
		numIdle := max(e.numDifferences(last.base)-e.numDifferences(last.Summary.Position.Tables), 0)
		// A new base is due once the entries have repeated as many positions as it would have.
		if numRepeated := last.NumRepeated + numIdle; numRepeated < len(tables) {
			e.Base, e.base, e.NumRepeated = last.Base, last.base, numRepeated
			return nil
		}
	}
	e.Base, e.base = e.Changes.ID, tables
	e.Changes.NumBases = numBaseCopies
	for i := range numBaseCopies {
		if err := d.writeAs(ctx, baseName(e.Base, i), tables); err != nil {
			return err
		}
	}
	return nil
}

func (e *entry) numDifferences(from positions) int {
	relative := e.Summary.RelativeTo(from)
	return len(relative.Position.Tables) + len(relative.Dropped)
}

// stored returns the entry as its file has it.
func (e *entry) stored() *entry {
	if e.Base == "" {
		return e
	}
	short := *e
	short.Summary = e.Summary.RelativeTo(e.base)
	return &short
}

// hasPositions is false for an entry with a base until loadPositions has succeeded.
func (e *entry) hasPositions() bool { return !e.Summary.IsRelative }

// loadPositions completes an entry that has been read. It returns a FileError only if no copy of the base is intact.
func (d Destination) loadPositions(ctx context.Context, e *entry) (err error) {
	for i := 0; i < numBaseCopies && !e.hasPositions(); i++ {
		var base positions
		switch base, err = readAs[positions](ctx, d, baseName(e.Base, i)); {
		case err == nil:
			e.base, e.Summary = base, e.Summary.Completed(base)
		case !isFileError(err):
			return err
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrLostPositions, err)
	}
	return nil
}

// maybeLoadPositions is loadPositions for those who can do without them. It ignores nil.
func (d Destination) maybeLoadPositions(ctx context.Context, entries ...*entry) error {
	for _, e := range entries {
		if e == nil {
			continue
		}
		if err := d.loadPositions(ctx, e); err != nil && !isFileError(err) {
			return err
		}
	}
	return nil
}

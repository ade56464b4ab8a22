package continuous

// The marks of erasures are in the increments, and again in small files of their own. Each of those names the one before it,
// and each entry and confirmation names the last one. So a restore can tell that it has all marks without reading the
// increments, which may be many or damaged. It never continues without a mark, since an erased value would return.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

// ErrLostMarks accompanies the FileError that keeps the marks of some erasures from being read.
var ErrLostMarks = errors.New("read the marks of erasures")

// marksFile is a file in erasuresFolder.
type marksFile struct {
	archive.Erasures

	// Previous names the file before it, or is "" in the first. It is valid if IsLinked is set, which format 1 lacks.
	IsLinked bool   `cbor:"10,keyasint,omitempty"`
	Previous string `cbor:"11,keyasint,omitempty"`
}

// marksReader reads the files of marks into the erasures of a State.
type marksReader struct {
	from Destination
	into *erasures
	// after is the last entry whose marks, and those of all its ancestors, the state has from its increments.
	after *entry

	// previous has marksFile.Previous of each later file that is intact, and bad what is wrong with the others.
	previous    map[string]string
	bad         map[string]error
	numUnlinked int
}

// readFiles adds the marks of the entries after one, and sets x.earlier to the others.
func (x *erasures) readFiles(ctx context.Context, from Destination, after *entry, end logEnd) error {
	r := marksReader{from: from, into: x, after: after, previous: map[string]string{}, bad: map[string]error{}}
	if err := r.readAll(ctx); err != nil {
		return err
	}
	err := r.complete(ctx, end)
	if isFileError(err) {
		return fmt.Errorf("%w: %w", ErrLostMarks, err)
	}
	return err
}

// readAll ignores a bad file of an earlier entry, since the state normally has the same marks.
func (r *marksReader) readAll(ctx context.Context) error {
	var names []string
	err := each(r.from.Store.Walk(ctx, erasuresFolder), func(file objects.Info) error {
		if _, isOurs := numberIn(file.Name); isOurs {
			names = append(names, file.Name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	var earlier erasures
	r.into.earlier = &earlier.index
	for file, err := range prefetch(ctx, slices.Values(names), r.from.readMarks) {
		name := names[0]
		names = names[1:]
		switch {
		case isFileError(err):
			r.bad[name] = err
		case err != nil:
			return err
		case numberOf(name) <= r.after.Number:
			earlier.add(&file.Erasures)
		default:
			r.addLater(name, file)
		}
	}
	return nil
}

func (d Destination) readMarks(ctx context.Context, name string) (marksFile, error) {
	return readAs[marksFile](ctx, d, name)
}

func (r *marksReader) addLater(name string, file marksFile) {
	r.into.add(&file.Erasures)
	r.previous[name] = file.Previous
	if !file.IsLinked {
		r.numUnlinked++
	}
}

// complete takes from the increments the marks whose files are bad or missing.
func (r *marksReader) complete(ctx context.Context, end logEnd) error {
	if err := r.checkLostEnd(ctx, end); err != nil {
		return err
	}
	for _, last := range []string{end.confirmed.LastMarks, end.last.lastMarks()} {
		if err := r.followLinks(ctx, last); err != nil {
			return err
		}
	}
	if r.numUnlinked < end.last.NumUnlinkedMarks-r.after.NumUnlinkedMarks {
		return r.readIncrements(ctx, end.last)
	}
	return nil
}

// checkLostEnd fails if the last entry cannot be read, and no confirmation says which marks it had.
func (r *marksReader) checkLostEnd(ctx context.Context, end logEnd) error {
	if end.isIntact() || end.isConfirmed() {
		return nil
	}
	_, err := r.from.entryAtEnd(ctx, end)
	bad, isOfFile := errors.AsType[*FileError](err)
	// Format 1 has no confirmations, so the files of marks that are there must do.
	isOfFormat1 := isOfFile && bad.File == numberedName(logFolder, end.number) && !end.last.Changes.HasLinkedMarks
	if !isOfFormat1 {
		return err
	}
	for name, err := range r.bad {
		if numberOf(name) > end.last.Number {
			return err
		}
	}
	return nil
}

func (r *marksReader) followLinks(ctx context.Context, name string) error {
	for numberOf(name) > r.after.Number {
		if _, isRead := r.previous[name]; !isRead {
			previous, err := r.readIncrementOf(ctx, name)
			if err != nil {
				return err
			}
			r.previous[name] = previous
		}
		name = r.previous[name]
	}
	return nil
}

// readIncrementOf adds all marks of the increment to which a file belongs, and returns the last file before those.
func (r *marksReader) readIncrementOf(ctx context.Context, name string) (previous string, _ error) {
	id, _, _ := strings.CutLast(path.Base(name), "-")
	e, err := r.from.readEntry(ctx, entryName(id))
	if err == nil {
		err = each(r.from.records(ctx, &e.Changes), r.into.addRecord)
	}
	switch {
	case err == nil:
		return e.EarlierMarks, nil
	case !isFileError(err):
		return "", err
	}
	return "", cmp.Or[error](r.bad[name], &FileError{name, missing})
}

// readIncrements is for format 1, where it is not known which file is lost.
func (r *marksReader) readIncrements(ctx context.Context, last *entry) error {
	return each(r.from.ancestry(ctx, last.Changes.ID, last.Number, r.after.Number+1), func(e *entry) error {
		if e.Changes.NumErasures == 0 {
			return nil
		}
		return each(r.from.records(ctx, &e.Changes), r.into.addRecord)
	})
}

// readOfFull adds the marks of a full backup whose data cannot be read, for the reason that is given.
func (x *erasures) readOfFull(ctx context.Context, from Destination, full *stream, reason error) error {
	if !full.HasLinkedMarks {
		return fmt.Errorf("%w: %w", ErrLostMarks, reason)
	}
	for part := range full.NumErasures {
		file, err := from.readMarks(ctx, full.file(erasuresFolder, part))
		if err != nil {
			return fmt.Errorf("%w: %w", ErrLostMarks, err)
		}
		x.add(&file.Erasures)
	}
	return nil
}

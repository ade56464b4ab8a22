package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
	"github.com/kvnode/kvnode/kv"
)

// entriesPerFolder lets a few short listings find the end of a long log.
const entriesPerFolder = 1000

func subfolder(folder string, number uint64) string {
	return fmt.Sprintf("%s%06d/", folder, number/entriesPerFolder)
}

// numberedName is the name of a confirmation, and of an entry of format 1. The names of all other entries begin with it.
func numberedName(folder string, number uint64) string {
	return fmt.Sprintf("%s%09d", subfolder(folder, number), number)
}

func entryName(id string) string { return subfolder(logFolder, numberOf(id)) + id }

// numberIn returns the number with which the last part of a name begins.
func numberIn(name string) (_ uint64, ok bool) {
	digits, _, _ := strings.Cut(path.Base(name), "-")
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, err == nil
}

// numberOf is numberIn for an ID or a name that a follower has made. It returns 0 for "".
func numberOf(name string) uint64 {
	n, _ := numberIn(name)
	return n
}

// confirmation says that an entry was stored before any other with its number. It also shows that the entry has existed.
type confirmation struct {
	ID string `cbor:"1,keyasint"`
	// LastMarks is entry.lastMarks, which a restore needs if the entry is lost.
	LastMarks string `cbor:"2,keyasint,omitempty"`
}

func (e *entry) confirmation() confirmation {
	return confirmation{ID: e.Changes.ID, LastMarks: e.lastMarks()}
}

func (d Destination) confirm(ctx context.Context, e *entry) error {
	return d.writeAs(ctx, numberedName(confirmedFolder, e.Number), e.confirmation())
}

func (d Destination) readConfirmation(ctx context.Context, number uint64) (confirmation, error) {
	return readAs[confirmation](ctx, d, numberedName(confirmedFolder, number))
}

// hasSibling reports whether another entry has the number of a stored one.
func (d Destination) hasSibling(ctx context.Context, e *entry) (bool, error) {
	for file, err := range d.Store.Walk(ctx, numberedName(logFolder, e.Number)) {
		if isOther := file.Name != e.name; isOther || err != nil {
			return err == nil, err
		}
	}
	return false, nil
}

// siblings has the entries with one number. There are several only if followers have written at the same time.
type siblings struct {
	number uint64
	// intact begins with the newest.
	intact []*entry
	bad    []*FileError
}

// pick returns the entry with an ID, or the newest one if the ID has another number.
func (s siblings) pick(id string) (*entry, error) {
	isNamed := numberOf(id) == s.number
	for _, e := range s.intact {
		if !isNamed || e.Changes.ID == id {
			return e, nil
		}
	}
	unnamed := numberedName(logFolder, s.number)
	for _, bad := range s.bad {
		if !isNamed || bad.File == entryName(id) || bad.File == unnamed {
			return nil, bad
		}
	}
	if isNamed {
		return nil, &FileError{entryName(id), missing}
	}
	return nil, &FileError{unnamed, missing}
}

func (d Destination) readEntry(ctx context.Context, name string) (*entry, error) {
	e, err := readAs[*entry](ctx, d, name)
	if err != nil {
		return nil, err
	}
	e.name = name
	return e, nil
}

// listedNumber has the names of the entries with one number, or the error of their listing.
type listedNumber struct {
	number uint64
	names  []string
	err    error
}

func (d Destination) readSiblings(ctx context.Context, listed listedNumber) (siblings, error) {
	s := siblings{number: listed.number}
	for _, name := range listed.names {
		e, err := d.readEntry(ctx, name)
		switch bad, isOfFile := errors.AsType[*FileError](err); {
		case isOfFile:
			s.bad = append(s.bad, bad)
		case err != nil:
			return s, err
		default:
			s.intact = append(s.intact, e)
		}
	}
	slices.SortFunc(s.intact, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(b.Head.Made, a.Head.Made), cmp.Compare(a.name, b.name))
	})
	return s, listed.err
}

// namesDown yields each number from one down to another, and lists each folder when it gets there.
func (d Destination) namesDown(ctx context.Context, from, to uint64) iter.Seq[listedNumber] {
	return func(yield func(listedNumber) bool) {
		var names map[uint64][]string
		var err error
		for n := from; n >= max(to, 1) && err == nil; n-- {
			if entersFolder := n == from || (n+1)%entriesPerFolder == 0; entersFolder {
				names, err = d.namesByNumber(ctx, subfolder(logFolder, n))
			}
			if !yield(listedNumber{n, names[n], err}) {
				return
			}
		}
	}
}

func (d Destination) namesByNumber(ctx context.Context, folder string) (map[uint64][]string, error) {
	names := map[uint64][]string{}
	err := each(d.Store.Walk(ctx, folder), func(file objects.Info) error {
		if n, ok := numberIn(file.Name); ok {
			names[n] = append(names[n], file.Name)
		}
		return nil
	})
	return names, err
}

// siblingsDown yields the entries from one number down to another. Its errors are not about files.
func (d Destination) siblingsDown(ctx context.Context, from, to uint64) iter.Seq2[siblings, error] {
	return prefetch(ctx, d.namesDown(ctx, from, to), d.readSiblings)
}

// ancestry yields an entry and its ancestors, one for each number from one down to another, with an error for each that
// cannot be read. id is that of the first, or "" if it is not known.
func (d Destination) ancestry(ctx context.Context, id string, from, to uint64) iter.Seq2[*entry, error] {
	return func(yield func(*entry, error) bool) {
		for s, err := range d.siblingsDown(ctx, from, to) {
			var e *entry
			if err == nil {
				e, err = s.pick(id)
			}
			if !yield(e, err) {
				return
			}
			if err == nil {
				id = e.Previous
			}
		}
	}
}

// lastReadable returns the first intact entry of an ancestry, or nil.
func (d Destination) lastReadable(ctx context.Context, id string, from, to uint64) (*entry, error) {
	if isNamed := numberOf(id) == from && from >= max(to, 1); isNamed {
		if e, err := d.readEntry(ctx, entryName(id)); !isFileError(err) { // which saves a listing
			return e, err
		}
	}
	for e, err := range d.ancestry(ctx, id, from, to) {
		if !isFileError(err) {
			return e, err
		}
	}
	return nil, nil
}

// numbersIn returns the numbers of the files or folders in a folder, in ascending order.
func (d Destination) numbersIn(ctx context.Context, folder string) (all []uint64, _ error) {
	for info, err := range d.Store.List(ctx, folder) {
		if err != nil {
			return nil, err
		}
		if n, ok := numberIn(info.Name); ok {
			all = append(all, n)
		}
	}
	slices.Sort(all)
	return all, nil
}

// numbersDown yields the numbers of the files in each subfolder that has any, beginning with the last subfolder.
func (d Destination) numbersDown(ctx context.Context, folder string) iter.Seq2[[]uint64, error] {
	return func(yield func([]uint64, error) bool) {
		thousands, err := d.numbersIn(ctx, folder)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, thousand := range slices.Backward(thousands) {
			numbers, err := d.numbersIn(ctx, subfolder(folder, thousand*entriesPerFolder))
			if isEmpty := len(numbers) == 0 && err == nil; !isEmpty && !yield(numbers, err) {
				return
			}
		}
	}
}

func (d Destination) lastNumberIn(ctx context.Context, folder string) (uint64, error) {
	for numbers, err := range d.numbersDown(ctx, folder) {
		if err != nil {
			return 0, err
		}
		return slices.Max(numbers), nil
	}
	return 0, nil
}

// logEnd is the end of a log. It is zero if that is empty.
type logEnd struct {
	// number is the highest of all entries and confirmations.
	number uint64
	// confirmed is the confirmation with that number, or zero if there is no intact one.
	confirmed confirmation
	// last is the last entry that is intact.
	last *entry
}

func (e logEnd) isIntact() bool    { return e.last != nil && e.last.Number == e.number }
func (e logEnd) isConfirmed() bool { return e.confirmed.ID != "" }

// hasPosition reports whether increments can follow the end. Otherwise it takes a full backup.
func (e logEnd) hasPosition() bool { return e.isIntact() && e.last.hasPositions() }

func (e logEnd) isSameAs(other logEnd) bool {
	return e.number == other.number && e.confirmed == other.confirmed && e.id() == other.id() && e.isIntact() == other.isIntact()
}

// id is that of the entry with the highest number, or "" if it is not known.
func (e logEnd) id() string {
	if e.isIntact() {
		return e.last.Changes.ID
	}
	return e.confirmed.ID
}

func (d Destination) findEnd(ctx context.Context) (end logEnd, err error) {
	// The confirmations come first. Otherwise one could be seen without its entry, while a follower is writing.
	lastConfirmed, err := d.lastNumberIn(ctx, confirmedFolder)
	if err != nil {
		return end, err
	}
	lastEntry, err := d.lastNumberIn(ctx, logFolder)
	if err != nil {
		return end, err
	}
	end.number = max(lastConfirmed, lastEntry)
	if end.confirmed, err = d.readConfirmation(ctx, end.number); err != nil && !isFileError(err) {
		return end, err
	}
	if end.last, err = d.lastReadable(ctx, end.confirmed.ID, end.number, end.number); end.last != nil || err != nil {
		return end, err
	}
	end.last, err = d.lastReadableBefore(ctx, end.number)
	return end, err
}

// lastReadableBefore does not try the numbers of the folders that have been removed.
func (d Destination) lastReadableBefore(ctx context.Context, number uint64) (*entry, error) {
	for numbers, err := range d.numbersDown(ctx, logFolder) {
		if err != nil {
			return nil, err
		}
		if e, err := d.lastReadable(ctx, "", min(slices.Max(numbers), max(number, 1)-1), numbers[0]); e != nil || err != nil {
			return e, err
		}
	}
	return nil, nil
}

// entryAtEnd returns the entry with the highest number, or what is wrong with it.
func (d Destination) entryAtEnd(ctx context.Context, end logEnd) (*entry, error) {
	if end.isIntact() {
		return end.last, nil
	}
	for e, err := range d.ancestry(ctx, end.id(), end.number, end.number) {
		return e, err
	}
	return nil, reword.As(d.Store.String()+" has no continuous backup: name the destination of 'kvnode backup --follow'", kv.ErrBadBackup)
}

// open finds the end of a log that has an intact entry. That proves the format and the key, so it needs no format file.
func (d Destination) open(ctx context.Context) (logEnd, error) {
	_, unmarked := d.checkFormat(ctx)
	if unmarked != nil && !isFileError(unmarked) {
		return logEnd{}, unmarked
	}
	end, err := d.findEnd(ctx)
	if err != nil || end.last != nil {
		return end, err
	}
	end.last, err = d.entryAtEnd(ctx, end)
	if unmarked != nil && problemOf(err) == damaged {
		return end, d.unusable("has lost its file " + formatFile + ", and no entry can be read: if it is encrypted, pass the right key with --key-file")
	}
	return end, err
}

package continuous

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// entriesPerFolder lets two short listings find the end of a long log.
const entriesPerFolder = 1000

// entry is one entry of the log. Its times are the cluster's, in Unix milliseconds.
type entry struct {
	// Number begins at 1.
	Number uint64 `cbor:"1,keyasint"`
	// Author identifies the process that has written it, and Previous is Changes.ID of the entry before.
	Author   string `cbor:"2,keyasint"`
	Previous string `cbor:"3,keyasint,omitempty"`
	Changes  stream `cbor:"4,keyasint"`
	// Head and Summary are those of Changes.
	Head       archive.Head      `cbor:"5,keyasint"`
	Summary    increment.Summary `cbor:"6,keyasint"`
	Generation generation        `cbor:"7,keyasint"`
	// Oldest is generation.First of the oldest generation that is kept.
	Oldest uint64 `cbor:"8,keyasint"`
	// LastChange is the latest entry whose increment has changes and is not a full backup.
	LastChange uint64 `cbor:"9,keyasint,omitempty"`
	// NumErasureFiles counts those of this entry and all before it.
	NumErasureFiles int `cbor:"10,keyasint,omitempty"`
	// Emptied has the time of the last state before a table may have lost its keys; see emptied.go.
	Emptied map[string]int64 `cbor:"11,keyasint,omitempty"`
}

// generation describes a generation up to one of its entries.
type generation struct {
	// Full needs the increments after the entry After, at least up to First. It is nil if that of First is full itself.
	Full  *stream `cbor:"1,keyasint,omitempty"`
	After uint64  `cbor:"2,keyasint"`
	First uint64  `cbor:"3,keyasint"`
	// Began is the time of First, and Earliest and Latest bound those of all entries. A wrong clock leaves those out of order.
	Began    int64 `cbor:"4,keyasint"`
	Earliest int64 `cbor:"5,keyasint"`
	Latest   int64 `cbor:"7,keyasint"`
	// Bytes includes the chunks that were uploaded for it.
	Bytes int64 `cbor:"6,keyasint"`
}

// token is added to the ancestors of a cluster that is restored while this entry is the last.
func (e *entry) token() uint64 { return increment.Hash(e.Changes.ID) }

// wasRestoredInto is false for a cluster that was restored from a file, or for a rehearsal before this entry was written.
func (e *entry) wasRestoredInto(cluster *answer) bool {
	return slices.Contains(cluster.head.Lineage.Ancestors, e.token())
}

// isContinuedBy reports whether a cluster knows all that this entry does.
func (e *entry) isContinuedBy(cluster *answer) bool {
	own, theirs := e.Summary.Position, cluster.summary.Position
	return own.IsOf(theirs.Origins) && !theirs.IsBefore(own) || e.wasRestoredInto(cluster)
}

func entryFolder(number uint64) string {
	return fmt.Sprintf("%s%06d/", logFolder, number/entriesPerFolder)
}

func entryName(number uint64) string { return fmt.Sprintf("%s%09d", entryFolder(number), number) }

// numberIn returns the number with which the last part of a name begins.
func numberIn(name string) (_ uint64, ok bool) {
	digits, _, _ := strings.Cut(path.Base(name), "-")
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, err == nil
}

func (d Destination) readEntry(ctx context.Context, number uint64) (*entry, error) {
	return readAs[*entry](ctx, d, entryName(number))
}

// entriesDown yields the entries from one number down to another, with an error for each that cannot be read.
func (d Destination) entriesDown(ctx context.Context, from, to uint64) iter.Seq2[*entry, error] {
	numbers := func(yield func(uint64) bool) {
		for n := from; n >= max(to, 1); n-- {
			if !yield(n) {
				return
			}
		}
	}
	return prefetch(ctx, numbers, d.readEntry)
}

// lastReadable returns the last entry between two numbers that is intact, or nil.
func (d Destination) lastReadable(ctx context.Context, from, to uint64) (*entry, error) {
	if from < max(to, 1) {
		return nil, nil
	}
	if e, err := d.readEntry(ctx, from); !isFileError(err) {
		return e, err
	}
	for e, err := range d.entriesDown(ctx, from-1, to) {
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

// logEnd is the end of a log. Both fields are zero if that is empty.
type logEnd struct {
	// number is that of the last file, and last the last entry that is intact.
	number uint64
	last   *entry
}

func (e logEnd) isIntact() bool { return e.last != nil && e.last.Number == e.number }

func (d Destination) findEnd(ctx context.Context) (end logEnd, _ error) {
	folders, err := d.numbersIn(ctx, logFolder)
	for i := len(folders) - 1; i >= 0 && err == nil && end.last == nil; i-- {
		var numbers []uint64
		if numbers, err = d.numbersIn(ctx, entryFolder(folders[i]*entriesPerFolder)); len(numbers) > 0 {
			end.number = max(end.number, slices.Max(numbers))
			end.last, err = d.lastReadable(ctx, slices.Max(numbers), numbers[0])
		}
	}
	return end, err
}

// open finds the end of a log that has an intact entry. That proves the format and the key, so it needs no format file.
func (d Destination) open(ctx context.Context) (logEnd, error) {
	if err := d.checkFormat(ctx); err != nil && !isFileError(err) {
		return logEnd{}, err
	}
	end, err := d.findEnd(ctx)
	switch {
	case err != nil, end.last != nil:
		return end, err
	case end.number != 0:
		return end, &FileError{entryName(end.number), damaged}
	}
	return end, reword.As(d.Store.String()+" has no continuous backup: name the destination of 'kvnode backup --follow'", kv.ErrBadBackup)
}

// generations returns the last intact entry of each generation up to an entry, newest first.
func (d Destination) generations(ctx context.Context, last *entry) (all []*entry, err error) {
	for e := last; e != nil; e, err = d.lastReadable(ctx, e.Generation.First-1, last.Oldest) {
		all = append(all, &entry{Number: e.Number, Head: e.Head, Generation: e.Generation}) // without what is large
	}
	return all, err
}

// entryAt returns the intact entry with the latest time up to at. That need not be the last such entry: one that was
// written while the clock was a year behind would then hide all before it.
func (d Destination) entryAt(ctx context.Context, last *entry, at time.Time) (best *entry, _ error) {
	all, err := d.generations(ctx, last)
	for _, end := range all {
		g := end.Generation
		if mayHaveBetter := g.Earliest <= at.UnixMilli() && (best == nil || g.Latest > best.Head.Made); mayHaveBetter && err == nil {
			best, err = d.bestEntryIn(ctx, end, at, best)
		}
	}
	if best == nil && err == nil {
		err = errors.New("the backup has no intact state of that time: its oldest state is of " + FormatTime(time.UnixMilli(all[len(all)-1].Generation.Began)))
	}
	return best, err
}

func (d Destination) bestEntryIn(ctx context.Context, end *entry, at time.Time, best *entry) (*entry, error) {
	for e, err := range d.entriesDown(ctx, end.Number, end.Generation.First) {
		switch {
		case isFileError(err):
			// The caller prints the time of the state that it gets instead.
		case err != nil:
			return nil, err
		case best != nil && e.Generation.Latest <= best.Head.Made:
			return best, nil
		case e.Head.Made <= at.UnixMilli() && (best == nil || e.Head.Made > best.Head.Made):
			best = e
		}
	}
	return best, nil
}

// FormatTime returns the time of a state so that it selects that state.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// Listing describes a destination.
type Listing struct {
	Cluster string `json:"cluster"`
	// Periods has one element for each full backup, oldest first.
	Periods []Period `json:"periods"`
	// OnlyInFull names the tables that are restored as of the beginning of a period.
	OnlyInFull []string `json:"only_in_full"`
}

// Period is the states that depend on one full backup.
type Period struct {
	From      time.Time `json:"from"`
	To        time.Time `json:"to"`
	NumStates uint64    `json:"states"`
	Bytes     int64     `json:"bytes"`
}

// List reads one entry of each generation.
func (d Destination) List(ctx context.Context) (Listing, error) {
	end, err := d.open(ctx)
	if err != nil {
		return Listing{}, err
	}
	all, err := d.generations(ctx, end.last)
	out := Listing{Cluster: end.last.Head.Cluster, OnlyInFull: append([]string{}, end.last.Summary.OnlyInFull...)}
	for _, e := range slices.Backward(all) {
		g := e.Generation
		out.Periods = append(out.Periods, Period{From: time.UnixMilli(g.Began).UTC(), To: e.Head.Time(), NumStates: e.Number - g.First + 1, Bytes: g.Bytes})
	}
	return out, err
}

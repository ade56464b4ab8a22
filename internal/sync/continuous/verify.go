package continuous

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// maxListedProblems bounds Verified.Problems.
const maxListedProblems = 100

// Verified is the result of reading all that a destination should have.
type Verified struct {
	NumFiles    int         `json:"files"`
	NumProblems int         `json:"num_problems"`
	Problems    []FileError `json:"problems"`
	// LatestIntact is the time of the latest state that has all its files, or zero.
	LatestIntact time.Time `json:"latest_intact,omitzero"`
	// IsLatestIntact says that no state is later than that.
	IsLatestIntact bool `json:"is_latest_intact"`
	// HasLostMarks says that no state can be restored, although one has its files, because a later erasure may be lost.
	HasLostMarks bool `json:"has_lost_marks,omitempty"`
}

// Verify reads every file that some state needs. Missing and damaged files are in its result, and are not an error.
func (d Destination) Verify(ctx context.Context) (Verified, error) {
	for {
		end, err := d.open(ctx)
		if err != nil {
			return Verified{}, err
		}
		v := verifier{from: d, out: Verified{Problems: []FileError{}}, chunks: map[ref.Hash]bool{}}
		if err := v.run(ctx, end); err != nil || v.out.NumProblems == 0 {
			return v.out, err
		}
		// The follower may have removed a generation meanwhile.
		if now, err := d.open(ctx); err != nil || now.last.Oldest == end.last.Oldest {
			return v.out, err
		}
	}
}

// verifier reads the log backwards.
type verifier struct {
	from Destination
	out  Verified
	// chunks says which of those that have been read are intact.
	chunks map[ref.Hash]bool
	// full is the ID of the last full backup that has been read.
	full         string
	isFullIntact bool
	// lostBase is the last base that had no intact copy.
	lostBase string
	// candidate is the latest entry that needs none of the bad files so far.
	candidate *entry
	// failure is the first error that is not about a file.
	failure error
}

func (v *verifier) run(ctx context.Context, end logEnd) error {
	all, err := v.from.generations(ctx, end.last)
	if err != nil {
		return err
	}
	_, err = v.from.checkFormat(ctx)
	v.count(err)
	// A confirmation is missing if its follower has crashed, but one that is there must be intact.
	if _, err := v.from.readConfirmation(ctx, end.number); problemOf(err) != missing {
		v.count(err)
	}
	number := end.number
	for e, err := range v.from.ancestry(ctx, end.id(), number, min(all[len(all)-1].Generation.After+1, end.last.Oldest)) {
		isIntact := v.count(err) && v.checkStream(ctx, &e.Changes)
		isRestorable := err == nil && number >= end.last.Oldest && v.checkFull(ctx, e.Generation.Full)
		v.updateCandidate(e, number, isIntact, isRestorable && v.hasBase(ctx, e))
		if v.failure != nil {
			return v.failure
		}
		number--
	}
	if v.candidate == nil {
		return nil
	}
	// The earlier states need all the marks that this one does.
	switch err := new(erasures).readFiles(ctx, v.from, v.candidate, end); {
	case errors.Is(err, ErrLostMarks):
		v.out.HasLostMarks = true
	case err != nil:
		return err
	default:
		v.out.LatestIntact = v.candidate.Head.Time()
		v.out.IsLatestIntact = v.candidate.Number == end.number
	}
	return nil
}

func (v *verifier) updateCandidate(e *entry, number uint64, isIntact, isRestorable bool) {
	switch {
	case v.candidate == nil && isIntact && isRestorable:
		v.candidate = e
	case v.candidate != nil && !isIntact && number > v.candidate.Generation.After:
		v.candidate = nil
	}
}

// count records the outcome of reading a file, and reports whether it is intact.
func (v *verifier) count(err error) bool {
	v.out.NumFiles++
	switch bad, isOfFile := errors.AsType[*FileError](err); {
	case isOfFile:
		v.out.NumProblems++
		if len(v.out.Problems) < maxListedProblems {
			v.out.Problems = append(v.out.Problems, *bad)
		}
	case v.failure == nil:
		v.failure = err
	}
	return err == nil
}

// hasBase reports whether an entry that may become the candidate has its positions. checkStream counts the files.
func (v *verifier) hasBase(ctx context.Context, e *entry) bool {
	if v.candidate != nil || e.Base != "" && e.Base == v.lostBase {
		return false
	}
	v.failure = cmp.Or(v.failure, v.from.maybeLoadPositions(ctx, e))
	if !e.hasPositions() {
		v.lostBase = e.Base
	}
	return e.hasPositions()
}

func (v *verifier) checkFull(ctx context.Context, s *stream) bool {
	if s != nil && s.ID != v.full {
		v.full, v.isFullIntact = s.ID, v.checkStream(ctx, s)
	}
	return s == nil || v.isFullIntact
}

// checkStream reports whether a restore can use a stream. It does not need the lists of chunks and marks.
func (v *verifier) checkStream(ctx context.Context, s *stream) (isIntact bool) {
	for _, err := range prefetch(ctx, slices.Values(s.files()[s.NumData:]), v.from.read) {
		v.count(err)
	}
	var unread []ref.Chunk
	var used []ref.Hash
	err := each(v.from.records(ctx, s), func(r increment.Record) error {
		for c := range r.Chunks() {
			if _, isKnown := v.chunks[c.Hash]; !isKnown {
				v.chunks[c.Hash] = false
				unread = append(unread, c)
			}
			used = append(used, c.Hash)
		}
		return nil
	})
	isIntact = v.count(err)
	v.out.NumFiles += s.NumData - 1
	next := 0
	for _, err := range prefetch(ctx, slices.Values(unread), v.from.readChunk) {
		v.chunks[unread[next].Hash] = v.count(err)
		if v.failure != nil {
			return false
		}
		next++
	}
	return isIntact && !slices.ContainsFunc(used, func(h ref.Hash) bool { return !v.chunks[h] })
}

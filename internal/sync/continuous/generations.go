package continuous

import (
	"context"
	"errors"
	"slices"
	"time"
)

// generations returns the last intact entry of each generation up to an entry, newest first.
func (d Destination) generations(ctx context.Context, last *entry) (all []*entry, err error) {
	for e := last; e != nil; e, err = d.lastReadable(ctx, e.Generation.Previous, e.Generation.First-1, last.Oldest) {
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

// bestEntryIn also considers the siblings that no later entry continues, since one of them may have been confirmed.
func (d Destination) bestEntryIn(ctx context.Context, end *entry, at time.Time, best *entry) (*entry, error) {
	for s, err := range d.siblingsDown(ctx, end.Number, end.Generation.First) {
		if err != nil {
			return nil, err
		}
		// A bad file is skipped. The caller prints the time of the state that it gets instead.
		mayHaveBetter := best == nil || len(s.intact) == 0
		for _, e := range s.intact {
			mayHaveBetter = mayHaveBetter || e.Generation.Latest > best.Head.Made
			if e.Head.Made <= at.UnixMilli() && (best == nil || e.Head.Made > best.Head.Made) {
				best = e
			}
		}
		if !mayHaveBetter {
			break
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

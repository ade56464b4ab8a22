package device

// The delivered writes that the queue keeps until a majority of the nodes has them.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
)

// maxKeptPause is the longest time between two questions about them.
const maxKeptPause = 16 * time.Second

// checkKept asks the core about the kept writes, oldest first, until it can decide none of a batch.
func (d *Device) checkKept(ctx context.Context, core follower.Core) error {
	ctx, cancel := context.WithTimeout(ctx, lostTimeout)
	defer cancel()
	for d.state.Load().numKept > 0 {
		var questions []lost.Entry
		err := d.do(ctx, func(s *step) error {
			questions = s.queue.Kept(lostBatch)
			return nil
		})
		if err != nil || len(questions) == 0 {
			return err
		}
		answers, err := d.transport.Lost(ctx, core.Addr, lost.Request{Entries: questions})
		if err != nil {
			return fmt.Errorf("ask whether a majority has the delivered writes: %w", err)
		}
		if !slices.ContainsFunc(answers, func(a lost.Answer) bool { return a.Verdict != lost.Undecided }) {
			return nil
		}
		err = d.do(ctx, func(s *step) error {
			s.add(s.queue.DecideKept(questions, answers))
			return nil
		})
		if err != nil {
			return err
		}
		d.hasWork.raise()
	}
	return nil
}

// showRetained shows the edits of the kept writes over the copy, since a new feed may take them out of it. A device that
// cannot store that still follows the feed.
func (d *Device) showRetained(ctx context.Context) {
	if d.state.Load().numKept == 0 {
		return
	}
	// This step releases what the last feed has confirmed, which the follower would not show.
	_ = d.do(ctx, func(*step) error { return nil })
	_ = d.do(ctx, func(s *step) error {
		s.add(s.queue.ShowRetained())
		return nil
	})
}

// withoutKept leaves out the entries whose edits may come back by themselves. Nobody must recover those by hand.
func (d *Device) withoutKept(ctx context.Context, entries []*lost.Entry) (left []*lost.Entry, _ error) {
	if d.state.Load().numKept == 0 {
		return entries, nil
	}
	err := d.do(ctx, func(s *step) error {
		left = slices.DeleteFunc(slices.Clone(entries), s.queue.MayResend)
		return nil
	})
	return left, err
}

// noteResent drops the entry that was set aside for a lost write, which a core has just got again.
func (d *Device) noteResent(w *push.Write) {
	back := map[*lost.Entry]*lost.Entry{}
	for _, e := range d.follower.Snapshot().Aside() {
		if e.Table == w.Table && string(e.Key) == w.Key && e.Hash == readinfo.HashOf(w.Value) {
			back[e] = nil
		}
	}
	if len(back) > 0 {
		d.follower.UpdateAside(back)
	}
	d.follower.RequestSync()
}

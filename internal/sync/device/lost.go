package device

// The entries that the cluster has lost; see package lost. The follower sets them aside. They are listed like blocked
// writes, but are not in the queue: readers do not see them, and they hold back no write.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

const blockedLost kv.BlockReason = "lost"

const (
	lostMessage = "the cluster has lost this value, as in a restore: send it with 'kvnode pending retry --lost --all', or drop it with 'kvnode pending rm --lost --all'"

	// A lost entry may be erased later, or recovered by another device. So it too is asked about again.
	minLostPause = 2 * time.Second
	maxLostPause = 10 * time.Minute
	// lostBatch is small enough for a link that is often cut.
	lostBatch   = 64
	lostTimeout = 3 * time.Minute
)

var errRecoveryOffline = reword.As("a lost entry can be sent only while the device is connected: 'kvnode cluster status' says why it is not", kv.ErrNotReady)

func (d *Device) runLostChecks(ctx context.Context) {
	for pause := minLostPause; ; pause = wait.NextPause(pause, minLostPause, maxLostPause) {
		_ = d.checkLost(ctx) // it is repeated, and the status reports a failure
		var again <-chan time.Time
		if d.state.Load().numKept > 0 {
			again = time.After(min(pause, maxKeptPause))
		} else if len(d.follower.Snapshot().Aside()) > 0 {
			again = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-d.needsLostCheck:
			pause = minLostPause
		case <-again:
		}
	}
}

// hasOtherRights reports whether the readable keys of a table differ between two snapshots.
func hasOtherRights(before, after *follower.Snapshot) bool {
	for _, t := range before.Tables() {
		if !before.Access(t.Name).Read.Equal(after.Access(t.Name).Read) {
			return true
		}
	}
	return false
}

func (d *Device) awaitLostCheck(ctx context.Context) error {
	for {
		err := d.checkLost(ctx)
		if err == nil {
			return nil
		}
		if !wait.Sleep(ctx, minLostPause) {
			return reword.As(err.Error(), kv.ErrNotReady, ctx.Err())
		}
	}
}

// checkLost asks the core about the kept writes, and about all entries that are set aside.
func (d *Device) checkLost(ctx context.Context) (failure error) {
	s := d.follower.Snapshot()
	if s.Core == (follower.Core{}) {
		return nil
	}
	_ = d.checkKept(ctx, s.Core) // it is repeated, and nobody waits for a kept write
	if len(s.Aside()) == 0 {
		return nil
	}
	left, err := d.withoutKept(ctx, s.Aside())
	if err != nil {
		return err
	}
	changes := map[*lost.Entry]*lost.Entry{}
	defer func() {
		d.follower.UpdateAside(changes)
		d.follower.NoteLostCheck(failure)
	}()
	for len(left) > 0 {
		answers, err := d.askAbout(ctx, s.Core, left[:min(len(left), lostBatch)])
		if err != nil {
			return fmt.Errorf("ask whether the cluster has lost entries: %w", err)
		}
		for i, a := range answers {
			changes[left[i]] = left[i].After(a)
		}
		left = left[len(answers):]
	}
	return nil
}

func (d *Device) askAbout(ctx context.Context, core follower.Core, entries []*lost.Entry) ([]lost.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, lostTimeout)
	defer cancel()
	r := lost.Request{Entries: make([]lost.Entry, len(entries))}
	for i, e := range entries {
		r.Entries[i] = *e
		r.Entries[i].Value, r.Entries[i].Base, r.Entries[i].Siblings = nil, nil, nil
	}
	return d.transport.Lost(ctx, core.Addr, r)
}

// lostIn returns the selected entries that a core has declared lost.
func lostIn(s *follower.Snapshot, which kv.PendingKeys) (all []*lost.Entry) {
	for _, e := range s.Aside() {
		isSelected := which.All || e.Table == which.Table && string(e.Key) == which.Key
		if e.IsLost && isSelected {
			all = append(all, e)
		}
	}
	return all
}

func (s *step) listLost() (all []kv.PendingWrite) {
	for _, e := range lostIn(s.snapshot, kv.PendingKeys{All: true}) {
		all = append(all, kv.PendingWrite{
			Table: e.Table, Key: string(e.Key), Value: e.Value, Age: max(s.clusterTime().Sub(time.UnixMilli(e.EditedAt)), 0),
			State: kv.PendingBlocked, Reason: blockedLost, Message: lostMessage,
		})
	}
	return all
}

// DiscardLost drops lost entries, and returns their number.
func (d *Device) DiscardLost(_ context.Context, which kv.PendingKeys) (int, error) {
	if err := checkSelection(which); err != nil {
		return 0, err
	}
	removed := map[*lost.Entry]*lost.Entry{}
	for _, e := range lostIn(d.follower.Snapshot(), which) {
		removed[e] = nil
	}
	d.follower.UpdateAside(removed)
	d.follower.RequestSync() // for the report
	return len(removed), nil
}

// RecoverLost sends lost entries. One that is refused does not keep the others from being sent.
func (d *Device) RecoverLost(ctx context.Context, which kv.PendingKeys) (count int, first error) {
	if err := checkSelection(which); err != nil {
		return 0, err
	}
	defer d.follower.RequestSync() // for the report
	s, removed := d.follower.Snapshot(), map[*lost.Entry]*lost.Entry{}
	defer d.follower.UpdateAside(removed)
	for _, e := range lostIn(s, which) {
		if s.Core == (follower.Core{}) {
			return 0, errRecoveryOffline
		}
		answers, err := d.recoverAt(ctx, s.Core, e)
		if err != nil {
			first = cmp.Or(first, fmt.Errorf("send the lost entry %.128q of the table %s: %w", e.Key, e.Table, err))
			continue
		}
		removed[e] = nil
		if answers[0].Verdict == lost.Present {
			count++
		} else {
			const format = "the lost entry %.128q of the table %s is discarded, because it was erased, has expired, or its table was dropped"
			first = cmp.Or[error](first, reword.As(fmt.Sprintf(format, e.Key, e.Table), kv.ErrErased))
		}
	}
	return count, first
}

// recoverAt sends an entry's siblings only if it is refused without them, since they may be large and are rarely needed.
func (d *Device) recoverAt(ctx context.Context, core follower.Core, e *lost.Entry) ([]lost.Answer, error) {
	r := lost.Request{Entries: []lost.Entry{*e}, Recovers: true}
	r.Entries[0].Siblings = nil
	answers, refusal := d.transport.Lost(ctx, core.Addr, r)
	if !errors.Is(refusal, kv.ErrConflict) || len(e.Siblings) == 0 {
		return answers, refusal
	}
	r.Entries[0].Siblings = e.Siblings
	if answers, err := d.transport.Lost(ctx, core.Addr, r); err == nil {
		return answers, nil
	}
	return nil, refusal
}

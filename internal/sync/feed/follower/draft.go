package follower

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// phase is the progress of a draft.
type phase int

const (
	announced  phase = iota // the core has not said whether it resumes
	catchingUp              // entries of the catch-up arrive
	caughtUp                // the draft waits for the answer to a sync
	live                    // the draft is published after each frame
	absent                  // the published copy is to be removed
	ignored                 // the replica keeps no copy
)

// draft is the private state of one table on one connection.
type draft struct {
	phase   phase
	id      uint64
	options kv.TableOptions
	indexes []kv.Index
	rows    rows
	// token covers all Live sections so far, including buffered ones.
	token string
	// buffered has the latest live row of each key until the draft is live. It is applied last,
	// because an entry of the catch-up may arrive after a newer live one.
	buffered      map[string]*row
	bufferedBytes int64
	// sync is the ID of the first sync that is sent after the catch-up.
	sync uint64
	// copyStart is when a full copy began to arrive.
	copyStart time.Duration

	// These describe what has happened since the draft was last published.
	isFullCopy, isChanged bool
	writtenBytes          int64

	// Only a device has these. segment stores the rows until they are published. changed has the keys that
	// differ from the published copy, and is nil if the draft did not begin with that.
	access  feed.Access
	segment *segment
	changed keySet
	// buckets has the keys of each bucket during a comparison.
	buckets [][]string
	// earlier has the rows of an interrupted catch-up while this one lasts, so that none is fetched again.
	earlier rows
	// isRepeated says that there was such a catch-up.
	isRepeated bool
	// publishedAt is when this connection last published the draft, or 0.
	publishedAt time.Duration
}

func newDraft(begin *feed.Section) *draft {
	return &draft{
		id: begin.ID, options: begin.Options, indexes: begin.Indexes, access: begin.Access, token: begin.Token,
		buffered: map[string]*row{}, isChanged: true,
	}
}

// apply applies a section that follows Begin. old is the table that readers see, and nextSync the ID
// that the next sync will have.
func (d *draft) apply(s *feed.Section, old *table, nextSync uint64) error {
	switch {
	case d.phase == ignored:
	case s.Kind == feed.Live && d.phase != absent:
		d.applyLive(s, old)
	case s.Kind == feed.Alter && d.phase != absent:
		d.options, d.indexes, d.access, d.isChanged = s.Options, s.Indexes, s.Access, true
	case s.Kind == feed.Resume && d.phase == announced && old.hasCopy() && old.id == d.id:
		d.phase, d.rows = catchingUp, old.rows.clone()
	case s.Kind == feed.FullCopy && d.phase == announced:
		d.phase, d.rows, d.isFullCopy = catchingUp, newRows(), true
	case s.Kind == feed.CatchUp && d.phase == catchingUp:
		for i := range s.Entries {
			d.set(s.Entries[i].Key, d.rowOf(s, i, old))
		}
	case s.Kind == feed.Synced && d.phase == catchingUp:
		d.phase, d.sync = caughtUp, nextSync
	default:
		return outOfOrder(s)
	}
	return nil
}

func outOfOrder(s *feed.Section) error {
	return fmt.Errorf("%w: a section of kind %d for table %q is out of order", feed.ErrMalformed, s.Kind, s.Table)
}

func (d *draft) applyLive(s *feed.Section, old *table) {
	for i := range s.Entries {
		if key, r := s.Entries[i].Key, d.rowOf(s, i, old); d.phase == live {
			d.set(key, r)
		} else {
			d.buffer(key, r)
		}
	}
	d.token, d.isChanged = s.Token, true
}

func (d *draft) buffer(key string, r *row) {
	if old, ok := d.buffered[key]; ok {
		d.bufferedBytes -= old.size(key)
	}
	d.buffered[key] = r
	d.bufferedBytes += r.size(key)
}

func (d *draft) set(key string, r *row) {
	d.rows.set(key, r)
	d.writtenBytes += r.size(key)
	if d.segment != nil {
		d.segment.unsaved[key] = struct{}{}
	}
	if d.changed != nil {
		d.changed[key] = struct{}{}
	}
}

// maybeGoLive ends the catch-up if a sync that was sent after it has been answered. Before that, the
// catch-up may have a newer value than a live frame that is still on its way.
func (d *draft) maybeGoLive(answered uint64) {
	if d.phase != caughtUp || answered < d.sync {
		return
	}
	for key, r := range d.buffered {
		d.set(key, r)
	}
	d.phase, d.buffered, d.bufferedBytes = live, nil, 0
}

// isComplete reports whether the draft may replace what readers see.
func (d *draft) isComplete() bool {
	return d != nil && (d.phase == live || d.phase == absent) && d.rows.awaited.numRequired == 0
}

func (d *draft) isStrong() bool { return kinds.Has(d.options, kinds.Linearizable) }

// privateBytes estimates the memory that the draft does not share with the published copy.
func (d *draft) privateBytes() int64 {
	if d == nil {
		return 0
	}
	return min(d.writtenBytes, d.rows.bytes) + d.bufferedBytes
}

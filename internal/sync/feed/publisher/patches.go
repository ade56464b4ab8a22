package publisher

// The core's side of patches; see package feed. A step makes each patch once, against the value that the key had in
// its last Live section (patches_sent.go). A section with patches is kept in both forms, because a replica that is
// catching up, or is older, needs the whole values.

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// patcher makes the patches of one Live section of a strong table.
type patcher struct {
	sent  *sentValues
	table identity
	// now is the time by which the table's keys expire.
	now     time.Time
	entries []patchedEntry
}

// patchedEntry takes the place of a range of a section.
type patchedEntry struct {
	byteRange

	encoded []byte
}

// add must be called for each entry of the section, with its range.
func (p *patcher) add(e *kv.Entry, at byteRange) {
	if encoded, ok := feed.AppendPatched(nil, e, p.sent.replace(p.table, e, p.now)); ok {
		p.entries = append(p.entries, patchedEntry{at, encoded})
	}
}

// withPatches returns the form of a section with patches, or nil if it has none.
func withPatches(encoded []byte, entries []patchedEntry) []byte {
	if len(entries) == 0 {
		return nil
	}
	var pieces [][]byte
	from := 0
	for _, e := range entries {
		pieces, from = append(pieces, encoded[from:e.from], e.encoded), e.to
	}
	return slices.Concat(append(pieces, encoded[from:])...)
}

// supersedeMissed tells sentValues of the tables that have lost changes, or have entered or left the directory.
func (r *reader) supersedeMissed(before, after *directory, lost []string) {
	if before != after || len(lost) > 0 {
		r.sent.supersede(func(t identity) bool { return !before.has(t) || !after.has(t) || slices.Contains(lost, t.name) })
	}
}

func (d *directory) has(t identity) bool {
	i, ok := d.find(t.name)
	return ok && identityOf(d.tables[i]) == t
}

// schedulePatches is called at the end of a table's catch-up. That may have had newer values than the Live sections,
// so the replica has the sources of patches only after every log has been read to its end again.
func (c *connection) schedulePatches(sub *subscription) {
	if c.readsPatches {
		c.publisher.mu.Lock()
		defer c.publisher.mu.Unlock()
		sub.patchesFrom = c.ring.step + 1
	}
}

// getsPatches reports whether the replica gets a section of a batch with patches.
func (sub *subscription) getsPatches(d delivery, s *section) bool {
	if s.table.isStrong && d.mayAwaitEntries {
		// The device may still be fetching the source. In a strong table, a patch that fails would end its connection.
		return false
	}
	return s.patched != nil && sub.patchesFrom != 0 && d.completeBefore >= sub.patchesFrom
}

func siblingBytes(e *kv.Entry) (n int) {
	for i := range e.Siblings {
		n += len(e.Siblings[i].Value)
	}
	if e.Base != nil {
		n += len(e.Base.Value)
	}
	return n
}

// findSource returns one of the values that a device has named, or nil.
func (p *Publisher) findSource(ctx context.Context, t feed.Table, e *kv.Entry, r feed.EntryRequest) []byte {
	if r.Pending != 0 {
		if feed.SourceIDOf(e.Value) == r.Pending {
			return e.Value
		}
		if i := slices.IndexFunc(e.Siblings, func(v kv.Version) bool { return feed.SourceIDOf(v.Value) == r.Pending }); i >= 0 {
			return e.Siblings[i].Value
		}
	}
	if r.Copy == 0 {
		return nil
	}
	if source := p.sent.find(identityOf(t), r.Key, r.Copy); source != nil || identityOf(t).isStrong {
		return source
	}
	return p.cfg.Devices.FindValue(ctx, t, r.Key, r.Context, func(value []byte) bool { return feed.SourceIDOf(value) == r.Copy })
}

// encodeFetched encodes an entry with patches if the device reads them, unless it is continuing another encoding.
// Starting again each time, it could move forever between cores of which only one has the source.
func (p *Publisher) encodeFetched(ctx context.Context, t feed.Table, e kv.Entry, r fetch) (feed.EntryHead, []byte) {
	if !r.ReadsPatches {
		return r.encode(e, nil)
	}
	p.sent.offer(identityOf(t), &e)
	if head, encoded := r.encode(e, p.findSource(ctx, t, &e, r.EntryRequest)); r.Offset == 0 || head.Digest == r.Digest {
		return head, encoded
	}
	return r.encode(e, nil)
}

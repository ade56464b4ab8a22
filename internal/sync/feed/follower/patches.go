package follower

// The replica's side of patches; package feed has the rules. A section is expanded before it is applied, so that
// drafts, records and readers see only whole values.

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

const (
	// After two failed patches within patchFailureWindow, the connections of the next patchFailureWindow ask for none.
	patchFailureWindow = time.Minute
	// maxNamedContextBytes limits the context that a fetch names, because that travels in a URL.
	maxNamedContextBytes = 2 << 10
)

// patchFailures remembers the patches that have ended a connection. The zero value has none.
type patchFailures struct {
	// A failure before repeatedUntil is a repetition, and no patches are asked for before pausedUntil.
	repeatedUntil, pausedUntil time.Duration
}

func (f *patchFailures) add(now time.Duration) {
	if now < f.repeatedUntil {
		f.pausedUntil = now + patchFailureWindow
	}
	f.repeatedUntil = now + patchFailureWindow
}

// expand replaces the patched entries of a section by whole ones. If that fails, a device gets a reference where it may.
// Otherwise the error ends the connection, and the next one's catch-up has the whole value.
func (m *Machine) expand(now time.Duration, d *draft, s *feed.Section) error {
	if len(s.Patched) == 0 || d.phase == ignored {
		return nil
	}
	takesReferences := m.device != nil && (s.Kind != feed.Live || !d.isStrong())
	earlier := map[string][]byte{} // a section may have several entries of a key
	for i := range s.Entries {
		e := &s.Entries[i]
		if patched, isPatched := s.Patched[i]; isPatched {
			source, isInSection := earlier[e.Key]
			if !isInSection {
				source = d.latestValue(e.Key)
			}
			switch whole, err := patched.Expand(*e, source); {
			case err == nil:
				*e = whole
			case takesReferences:
				s.SetReference(i, patched.Reference)
			default:
				m.patchFailures.add(now)
				return fmt.Errorf("table %s: %w", s.Table, err)
			}
		}
		earlier[e.Key] = e.Value
	}
	return nil
}

// latestValue returns the value that a key will have once the draft is live, or nil.
func (d *draft) latestValue(key string) []byte {
	r, isBuffered := d.buffered[key]
	if !isBuffered {
		r = d.rows.get(key)
	}
	return r.source()
}

// source returns the value of a row, which may be nil.
func (r *row) source() []byte {
	if r == nil {
		return nil
	}
	return r.value
}

// sources are the values of a key that a fetch names. Either may be nil.
type sources struct {
	copy, pending []byte
	// context is that of the copy's entry.
	context string
}

// sourcesOf returns what the next request of a download names. One that continues an entry keeps its sources.
func (m *Machine) sourcesOf(dl *download) (s sources) {
	if len(dl.fetched.data) > 0 {
		return dl.fetched.first.sources
	}
	r := m.conn.drafts[dl.table].rows.get(dl.key)
	if t := m.state.tables[dl.table]; !r.hasValue() && t.hasCopy() { // the draft of a strong table drops the old value
		r = t.rows.get(dl.key)
	}
	if r.hasValue() && feed.IsWorthPatching(r.value) {
		s.copy, s.context = r.value, r.entry(dl.key).Context
	}
	if len(s.context) > maxNamedContextBytes {
		s.context = ""
	}
	switch p := m.device.pendingAt(dl.table, dl.key); {
	case p == nil:
	case p.exported != nil:
		s.pending = p.exported.value
	default: // the answer to its push may be on its way
		s.pending = p.row.source()
	}
	return s
}

func (s sources) addTo(r *feed.EntryRequest) {
	r.ReadsPatches, r.Copy, r.Pending, r.Context = true, feed.SourceIDOf(s.copy), feed.SourceIDOf(s.pending), s.context
}

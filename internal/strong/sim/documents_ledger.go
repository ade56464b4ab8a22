package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// ledger holds the writes of documents that were answered or may have been applied, and what the
// auditors have seen. Versions put them in order.
type ledger struct {
	writes []*documentWrite
	// transforms has the version at which each transform started, if its client was told.
	transforms map[string]uint64
	sightings  []sighting
}

// documentWrite is a write to a key, or to all keys with a prefix.
type documentWrite struct {
	table, key string
	// adds and removes are IDs of documents, or 0.
	adds, removes int
	removesAll    bool
	// version is 0 if the outcome is unknown, and may be if the write was refused.
	version   uint64
	isRefused bool
}

// sighting is a table in one view.
type sighting struct {
	table          string
	epoch, version uint64
	jobs           []kv.Job
	documents      map[int]keyedDocument
}

type keyedDocument struct {
	key string
	document
}

func newLedger() ledger { return ledger{transforms: map[string]uint64{}} }

func (w *documentWrite) isVolatile() bool { return strings.HasPrefix(w.key, volatileKeys) }

// isWithin reports whether the write is known to have been applied after one version, and by another.
func (w *documentWrite) isWithin(after, by uint64) bool { return after < w.version && w.version <= by }

// supersedes reports whether the write removes the document of an earlier one.
func (w *documentWrite) supersedes(earlier *documentWrite) bool {
	return w != earlier && (w.removes == earlier.adds || w.removesAll && strings.HasPrefix(earlier.key, w.key))
}

func (l *ledger) add(w *documentWrite) {
	if !slices.Contains(l.writes, w) {
		l.writes = append(l.writes, w)
	}
}

// check returns an error unless the writes explain every sighting.
func (l *ledger) check() error {
	writes := map[string][]*documentWrite{}
	for _, w := range l.writes {
		if !w.isRefused {
			writes[w.table] = append(writes[w.table], w)
		}
	}
	// A write before the first sighting of an epoch may have gone to a table that was dropped since.
	first := map[uint64]uint64{}
	slices.SortStableFunc(l.sightings, func(a, b sighting) int { return cmp.Compare(a.version, b.version) })
	for _, s := range l.sightings {
		first[s.epoch] = cmp.Or(first[s.epoch], s.version)
		if err := cmp.Or(s.checkDocuments(writes[s.table], first[s.epoch]), l.checkTransforms(s, writes[s.table])); err != nil {
			return fmt.Errorf("at version %d of table %s: %w", s.version, s.table, err)
		}
	}
	return nil
}

// checkDocuments returns an error if a document should not be there, or if one is missing that was
// written after the given version.
func (s *sighting) checkDocuments(writes []*documentWrite, since uint64) error {
	explained := 0
	for _, w := range writes {
		doc, isThere := s.documents[w.adds]
		isGone := func(later *documentWrite) bool { return later.isWithin(w.version, s.version) && later.supersedes(w) }
		mayBeGone := func(other *documentWrite) bool { return isGone(other) || other.version == 0 && other.supersedes(w) }
		switch {
		case isThere && (doc.key != w.key || w.version > s.version):
			return fmt.Errorf("key %s has the document of %+v", doc.key, *w)
		case isThere && w.version != 0 && slices.ContainsFunc(writes, isGone):
			return fmt.Errorf("the document of %+v is still there after %+v", *w, *writes[slices.IndexFunc(writes, isGone)])
		case isThere:
			explained++
		case w.adds != 0 && !w.isVolatile() && w.isWithin(since, s.version) && !slices.ContainsFunc(writes, mayBeGone):
			return fmt.Errorf("the write %+v is lost", *w)
		}
	}
	if explained != len(s.documents) {
		return fmt.Errorf("one of %v is from a write that has failed", s.documents)
	}
	return nil
}

// checkTransforms returns an error unless each transform has stamped exactly the documents that were
// written before its start, or none if it is not done. While it runs, nothing may be written.
func (l *ledger) checkTransforms(s sighting, writes []*documentWrite) error {
	for _, j := range s.jobs {
		if j.Kind != kv.TransformJob {
			continue
		}
		for _, w := range writes {
			if err := s.checkStamp(j, l.transforms[j.Plugin], w); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkStamp checks one write against a transform that started at the given version, or 0 if that
// is unknown.
func (s *sighting) checkStamp(j kv.Job, started uint64, w *documentWrite) error {
	doc, isThere := s.documents[w.adds]
	isStamped, isOrdered := slices.Contains(doc.Stamps, j.Plugin), started != 0 && w.version != 0
	switch {
	case j.State == kv.JobRunning && isOrdered && w.adds != 0 && w.isWithin(started, s.version):
		return fmt.Errorf("%+v was written during the transform %q", *w, j.Plugin)
	case j.State != kv.JobDone && isStamped, j.State == kv.JobDone && isThere && isOrdered && isStamped != (w.version < started):
		return fmt.Errorf("the transform %q of version %d is %s, and %+v has the stamps %q", j.Plugin, started, j.State, *w, doc.Stamps)
	}
	return nil
}

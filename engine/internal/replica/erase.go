package replica

import (
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/erasure"
)

// Provenance says when the version's value was created; see package erasure. It is stored with the metadata.
func (v *Version) Provenance() erasure.Provenance { return v.metadata().StoredProvenance() }

// KnowsErasures reports whether the replica has ever stored a version whose provenance has a mark.
func (r *Replica) KnowsErasures() bool { return r.objects.knowsErasures }

// Creations describes the creation times that were read from a clock. Each is 0 if there is none.
type Creations struct {
	Latest erasure.Time
	// BesideOlder is the latest of a version that had a sibling with an earlier one, which their merge inherits.
	BesideOlder erasure.Time
}

// Creations covers all versions that the replica has stored since it was loaded.
func (r *Replica) Creations() Creations { return r.objects.creations }

// noteProvenance is called for each version that is stored with a provenance. oldest is the earliest creation time in its key.
func (cs *cells) noteProvenance(p erasure.Provenance, oldest erasure.Time) {
	cs.knowsErasures = cs.knowsErasures || p.HasMark()
	created := p.Created()
	if isFromClock := created > p.Mark().Time; !isFromClock {
		return
	}
	cs.creations.Latest = max(cs.creations.Latest, created)
	if created > oldest {
		cs.creations.BesideOlder = max(cs.creations.BesideOlder, created)
	}
}

// KeyWithHash returns a stored key whose SHA-256 begins with the given bits. It is read-only.
func (r *Replica) KeyWithHash(hash uint64) (key string, ok bool) {
	c := r.objects.trie.findWhere(hash, func(*cell) bool { return true })
	if c == nil {
		return "", false
	}
	return strings.Clone(c.key()), true
}

// RemoveErased removes the versions of a key that were created before a time, and the records of their edits. It
// reports whether it has made a mutation. That leaves no tombstone, so it conflicts with nothing, and any number of
// members may make one.
func (r *Replica) RemoveErased(key string, before erasure.Time) bool {
	isErased := func(v Version) bool { return v.Provenance().Created() < before }
	r.threeWay.edits.RemoveErased(key, before)
	s, isSpilled := r.Spilled(key)
	hasErased := isSpilled && isErased(s.head) || !isSpilled && slices.ContainsFunc(r.Get(key), isErased)
	if !hasErased {
		return false
	}
	old, _ := r.objects.get(strings.Clone(key))
	kept := slices.DeleteFunc(slices.Clone(old.Versions), isErased)
	d := r.newDot(old.at.key)
	r.swap(old, Object{Versions: kept, Context: r.stripped(old.Context)})
	r.outbox.add(old.at, d, len(kept) == 0)
	return true
}

// OldestProvenance returns the provenance of the version that was created first. vs must not be empty.
func OldestProvenance(vs []Version) erasure.Provenance {
	oldest := vs[0].Provenance()
	for i := 1; i < len(vs); i++ {
		if p := vs[i].Provenance(); p.Created() < oldest.Created() {
			oldest = p
		}
	}
	return oldest
}

package replica

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/model/readinfo"
)

// VersionTag identifies the current versions of a key, like an ETag: two tags are equal exactly if
// the sets of versions are. It is empty if the key has no value, and at most about 200 bytes long.
// Tags are the same on all replicas and never change, so they can be sent and stored.
type VersionTag string

// maxTagDots is the most dots that a tag lists. A tag for more versions is a hash.
const maxTagDots = 8

// The first byte of a non-empty tag says which kind it is.
const (
	tagDots = iota + 1
	tagHash
)

// VersionTagOf returns the tag of the versions, which must be sorted by dot.
func VersionTagOf(vs []Version) VersionTag {
	return VersionTag(encodeVersionTag(make([]byte, 0, 64), vs)) // inlined, so it need not allocate
}

// encodeVersionTag encodes the tag of the versions into b, which must be empty.
func encodeVersionTag(b []byte, vs []Version) []byte {
	if IsAbsent(vs) {
		return b
	}
	b = append(b, tagDots)
	for _, v := range vs {
		id := v.Dot.Actor.Bytes()
		b = binary.AppendUvarint(append(b, id[:]...), v.Dot.Counter)
	}
	if len(vs) > maxTagDots {
		sum := xxh3.Hash128(b).Bytes()
		b = append(append(b[:0], tagHash), sum[:]...)
	}
	return b
}

// ParseVersionTag validates a tag from an untrusted source. It returns ErrMalformed for an invalid
// one.
func ParseVersionTag(b []byte) (VersionTag, error) {
	s := VersionTag(b)
	named := len(s.Dots())
	isHash := len(s) == 1+16 && s[0] == tagHash
	isList := named > 0 && named <= maxTagDots
	if isValid := s == "" || isHash || isList; isValid {
		return s, nil
	}
	return "", fmt.Errorf("version tag: %w", ErrMalformed)
}

// Dots returns the dots that the tag lists, or nil if it is empty, a hash or malformed.
func (s VersionTag) Dots() (dots []clock.Dot) {
	if s == "" || s[0] != tagDots {
		return nil
	}
	for b := []byte(s[1:]); len(b) > 0; {
		if len(b) < clock.ActorSize {
			return nil
		}
		counter, n := binary.Uvarint(b[clock.ActorSize:])
		if n <= 0 || counter == 0 {
			return nil
		}
		dots = append(dots, clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte(b)), Counter: counter})
		b = b[clock.ActorSize+n:]
	}
	return dots
}

// Precondition describes what a client read of a key and expects to be unchanged.
type Precondition struct {
	// Context is the causal context that the client got with its read. Nil means everything known
	// here.
	Context clock.Context
	// Over is the part of that context which belongs to actors that have since been retired.
	Over clock.Context
	// Standing is the tag of the versions that were read. If it is nil, the condition is weaker:
	// Context must cover every current version.
	Standing *VersionTag
	// Whole applies if Standing is nil and the key is absent. It requires Context to match the
	// clock exactly, because otherwise the client may have read a value: one that a later mutation
	// has deleted, or one that has not arrived here yet.
	Whole bool
	// Edit is set if the token says more about the read than Standing does. A write uses it only if it
	// is copied to Write.Edit.
	Edit *merge.Edit
	// IsPartial is set if Context is only a part of the client's. A write uses it only if it is copied to
	// Write.IsPartial.
	IsPartial bool
	// Info is what the token says about the value. The replica ignores it.
	Info readinfo.Info
}

// checkPreconditions looks for an entry of w.If that is satisfied, and gives the write that entry's
// context.
func (r *Replica) checkPreconditions(w *Write, current *entry) error {
	if w.If == nil {
		return nil
	}
	old := *current
	expired := r.expiryRule.hasExpired(old.Versions, w.Time)
	if expired {
		old.Versions = nil
	}
	tag, refusal := VersionTagOf(old.Versions), ErrConflict
	for _, seen := range w.If {
		hasSameTag := seen.Standing != nil && *seen.Standing == tag
		// With a tag, the context must not decide: it also covers a key that was deleted after the read.
		isCoveredWithoutTag := seen.Standing == nil && r.isCovered(seen, old)
		switch {
		case hasSameTag, isCoveredWithoutTag:
			w.Context, w.Over, w.Read = seen.Context, seen.Over, seen.Standing
			if expired { // expired versions are replaced whether or not the client saw them
				w.Context, w.Over, w.Read = nil, nil, nil
			}
			return nil
		case seen.Standing != nil && r.isBehind(seen, old):
			refusal = ErrBehind
		}
	}
	return refusal
}

// isCovered reports whether the key is unchanged, as far as a context alone can tell.
func (r *Replica) isCovered(seen Precondition, old entry) bool {
	if seen.Whole && IsAbsent(old.Versions) {
		differs := func(a clock.Actor) bool { return r.clock.Entry(a).Max() != seen.Context[a] }
		return len(seen.Over) == 0 && !slices.ContainsFunc(r.clock.Actors(), differs) && !slices.ContainsFunc(slices.Collect(maps.Keys(seen.Context)), differs)
	}
	return len(uncovered(old.Versions, seen.Context)) == 0
}

// isBehind reports whether this replica may still be missing a version that the client read, or the
// removal of one that it no longer saw.
func (r *Replica) isBehind(seen Precondition, old entry) bool {
	dots := seen.Standing.Dots()
	isUnheard := func(d clock.Dot) bool { return !r.clock.Has(d) && !old.Context.Covers(d) && !r.IsLost(d) }
	// The client has read at another node after a delete. Its context covers a value that is still here, but its tag
	// does not list it.
	isRemoved := func(v Version) bool { return v.isPut() && seen.Context.Covers(v.Dot) && !slices.Contains(dots, v.Dot) }
	isHashed := dots == nil && *seen.Standing != "" // it does not say which versions were read
	return isHashed || slices.ContainsFunc(dots, isUnheard) || slices.ContainsFunc(old.Versions, isRemoved)
}

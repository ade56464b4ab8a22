package replica

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// VersionTag names the versions that stand at a key: two are equal if and only if the versions are the same. It is empty where readers see nothing, and at most
// some 200 bytes long. It may travel and be kept: equal versions have equal names at all replicas and for ever.
type VersionTag string

// maxTagDots is how many versions a Standing lists by their dots. Of more it has a hash.
const maxTagDots = 8

// Kinds of a Standing, which its first byte tells; the empty one has none.
const (
	tagDots = iota + 1
	tagHash
)

// VersionTagOf names versions, which are sorted by dot.
func VersionTagOf(vs []Version) VersionTag {
	if IsAbsent(vs) {
		return ""
	}
	b := append(make([]byte, 0, 64), tagDots)
	for _, v := range vs {
		id := v.Dot.Actor.Bytes()
		b = binary.AppendUvarint(append(b, id[:]...), v.Dot.Counter)
	}
	if len(vs) > maxTagDots {
		sum := xxh3.Hash128(b).Bytes()
		b = append([]byte{tagHash}, sum[:]...)
	}
	return VersionTag(b)
}

// ParseVersionTag reads a Standing that comes from outside. The error is ErrMalformed.
func ParseVersionTag(b []byte) (VersionTag, error) {
	s := VersionTag(b)
	named := len(s.dots())
	if s == "" || s[0] == tagHash && len(s) == 1+16 || named > 0 && named <= maxTagDots {
		return s, nil
	}
	return "", fmt.Errorf("name of versions: %w", ErrMalformed)
}

// dots returns the versions that are listed; nil when there are none, or s is no list.
func (s VersionTag) dots() (dots []clock.Dot) {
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

// Precondition is what somebody has read of a key, and expects to be there still.
type Precondition struct {
	// Context covers what was known where the key was read. Nil stands for everything known here.
	Context clock.Context
	// Over is what was known there of incarnations that no clock names any more.
	Over clock.Context
	// Standing names the versions that were read; nil when that is not known. Then no version may be here that Context does not cover.
	Standing *VersionTag
	// Whole is for those of which Standing is not known: where nothing stands, Context must cover all mutations that are known here, and no others. One that it
	// does not cover may have removed what was read, and one that is not known here may be what was read.
	Whole bool
}

// checkPreconditions finds that among w.If which still is so, and gives the write its context.
func (r *Replica) checkPreconditions(w *Write, old entry) error {
	if w.If == nil {
		return nil
	}
	expired := HasExpired(old.Versions, w.Time)
	if expired {
		old.Versions = nil
	}
	tag, refusal := VersionTagOf(old.Versions), ErrConflict
	for _, seen := range w.If {
		switch {
		case seen.Standing == nil && r.isCovered(seen, old), seen.Standing != nil && *seen.Standing == tag:
			w.Context, w.Over, w.Read = seen.Context, seen.Over, seen.Standing
			if expired { // it goes, whether the author has seen it or not
				w.Context, w.Over, w.Read = nil, nil, nil
			}
			return nil
		case seen.Standing != nil && r.isBehind(seen, old):
			refusal = ErrBehind
		}
	}
	return refusal
}

// isCovered reports whether nothing shows that the key has changed, as far as a context can tell.
func (r *Replica) isCovered(seen Precondition, old entry) bool {
	if seen.Whole && IsAbsent(old.Versions) {
		differs := func(a clock.Actor) bool { return r.clock.Entry(a).Max() != seen.Context[a] }
		return len(seen.Over) == 0 && !slices.ContainsFunc(r.clock.Actors(), differs) && !slices.ContainsFunc(slices.Collect(maps.Keys(seen.Context)), differs)
	}
	return len(uncovered(old.Versions, seen.Context)) == 0
}

// isBehind reports whether something that was read, or what removed a version that stands here, may not have arrived yet.
func (r *Replica) isBehind(seen Precondition, old entry) bool {
	dots := seen.Standing.dots()
	isUnheard := func(d clock.Dot) bool { return !r.clock.Has(d) && !old.Context.Covers(d) && !r.IsLost(d) }
	isRemoved := func(v Version) bool { return v.isPut() && seen.Context.Covers(v.Dot) && !slices.Contains(dots, v.Dot) }
	return dots == nil && *seen.Standing != "" || slices.ContainsFunc(dots, isUnheard) || slices.ContainsFunc(old.Versions, isRemoved)
}

package replica

import "github.com/kvnode/kvnode/clock"

// A timestamp can carry a small number, its tag, by which the engine notes who made a write. A tag thus
// takes no space, reaches every place that its version does, and is an ordinary timestamp to members that
// know nothing of it.
//
// The tag is in the low ten bits of the logical counter. The values below untaggedStamps mean none, and
// each of the others is one tag. A write takes the next timestamp that has its tag, so a replica has 64
// tagged timestamps per millisecond, and 8,192 without a tag. If tagged writes come faster, the
// timestamps run ahead of the time, up to maxTagLead. Further writes get no tag, and store
// their author instead (see metadata.go).
//
// A tag means something only together with the actor of the version's dot. So a version that gets
// another dot loses its tag.

// Tag is the number in a timestamp. Zero means none.
type Tag uint16

const (
	stampPeriod    = 1 << 10
	untaggedStamps = 1 << 7
	// MaxTag is the highest tag.
	MaxTag Tag = stampPeriod - untaggedStamps
	// maxTagLead is 100 ms.
	maxTagLead clock.Timestamp = 100 << 16
)

// TagOf returns the tag of a timestamp that a replica with Options.HasTags has issued.
func TagOf(t clock.Timestamp) Tag { return Tag(max(t%stampPeriod+1, untaggedStamps) - untaggedStamps) }

// Among returns the tag's user, given the users of all tags from 1, or "" if it has none.
func (t Tag) Among(users []string) string {
	if t == 0 || int(t) > len(users) {
		return ""
	}
	return users[t-1]
}

// nextStamp issues a timestamp after floor, with the tag if it can, and otherwise with none.
func (r *Replica) nextStamp(now, floor clock.Timestamp, tag Tag) clock.Timestamp {
	t := r.hybrid.Next(now, floor)
	if !r.options.HasTags {
		return t
	}
	isNear := t == r.hybrid.Last()
	getsTag := tag != 0 && isNear && r.admitsTag(now)
	if !getsTag {
		tag = 0
	}
	for TagOf(t) != tag && t < clock.MaxTimestamp-2*stampPeriod {
		if next := firstWithTag(t, tag); isNear {
			t = r.hybrid.Next(next, 0)
		} else {
			t = r.hybrid.Next(now, next-1)
		}
	}
	return t
}

// admitsTag limits the rate of tagged timestamps to one per period.
func (r *Replica) admitsTag(now clock.Timestamp) bool {
	if r.taggedUntil < now || r.taggedUntil-now > 2*maxTagLead { // the latter if the clock was set back
		r.taggedUntil = now
	}
	if r.taggedUntil-now >= maxTagLead {
		return false
	}
	r.taggedUntil += stampPeriod
	return true
}

// firstWithTag returns the first timestamp after t that has a tag, which t must not have.
func firstWithTag(t clock.Timestamp, tag Tag) clock.Timestamp {
	first := t - t%stampPeriod
	if tag != 0 {
		first += untaggedStamps - 1 + clock.Timestamp(tag)
	}
	if first < t {
		first += stampPeriod
	}
	return first
}

// untagged returns the last timestamp up to t that has no tag. It is in the same millisecond.
func (r *Replica) untagged(t clock.Timestamp) clock.Timestamp {
	if !r.options.HasTags {
		return t
	}
	return t - clock.Timestamp(TagOf(t))
}

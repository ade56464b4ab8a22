package health

import (
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// numSlots is the number of slots into which chunks fall.
const numSlots = 256

// chunkRisk checks a content table slot by slot. The members' stores say where chunks belong, which is
// where they are once no store lacks any.
func (l siteLoss) chunkRisk(o kv.TableOptions) *kv.SiteRisk {
	if len(l.Stores) == 0 {
		return &kv.SiteRisk{Problem: "this node does not know the chunk stores", Remedy: "ask another node"}
	}
	for slot := range numSlots {
		if risk := l.slotRisk(l.candidatesFor(byte(slot)), o); risk != nil {
			return risk
		}
	}
	if slices.ContainsFunc(l.Stores, l.mayLackChunks) {
		return &kv.SiteRisk{Problem: "members of other sites may lack chunks", Remedy: "wait for the repair, or see 'kvnode content status'"}
	}
	return nil
}

func (l siteLoss) mayLackChunks(s kv.ContentStatus) bool {
	isLost := slices.ContainsFunc(l.Members, func(m kv.Member) bool { return m.Name == s.Name && m.SiteName() == l.site })
	return !isLost && (s.Weight > 0 || hasRange(s)) && (s.Error != "" || s.Missing > 0 || s.Repairing || s.Full)
}

// candidates are the members that may hold the chunks of one slot. Those with a range hold all of them,
// and hashing chooses among the others.
type candidates struct{ ranged, hashed []kv.Member }

func (l siteLoss) candidatesFor(slot byte) (c candidates) {
	for _, s := range l.Stores {
		switch i := slices.IndexFunc(l.Members, func(m kv.Member) bool { return m.Name == s.Name }); {
		case i < 0:
		case s.Weight > 0:
			c.hashed = append(c.hashed, l.Members[i])
		case hasSlot(s.Slots, slot):
			c.ranged = append(c.ranged, l.Members[i])
		}
	}
	return c
}

func hasRange(s kv.ContentStatus) bool { return strings.Contains(s.Slots, "-") }

// hasSlot reports whether a range such as "170-84", which may wrap around, includes a slot.
func hasSlot(slots string, slot byte) bool {
	from, to, _ := strings.Cut(slots, "-")
	first, fromErr := strconv.ParseUint(from, 10, 8)
	last, toErr := strconv.ParseUint(to, 10, 8)
	return fromErr == nil && toErr == nil && slot-byte(first) <= byte(last)-byte(first)
}

func (l siteLoss) slotRisk(c candidates, o kv.TableOptions) *kv.SiteRisk {
	all := slices.Concat(c.ranged, c.hashed)
	holders := min(max(o.Copies, len(c.ranged)), len(all))
	left := slices.DeleteFunc(all, func(m kv.Member) bool { return !l.survives(m) })
	switch {
	case !slices.ContainsFunc(slices.Concat(c.ranged, c.hashed), l.isOutside):
		return &kv.SiteRisk{Problem: "no member of another site holds some of the chunks", Remedy: "start one with --data, or change --slots"}
	case !l.hasHolderOutside(c, o.Copies):
		return &kv.SiteRisk{Problem: "some chunks have all their copies in site " + l.site, Remedy: copiesRemedy}
	case len(left) < min(needed(o.Ack, holders), holders):
		return &kv.SiteRisk{
			Problem: "too few members would remain to store a chunk at --ack " + string(o.Ack),
			Remedy:  "add members that hold chunks in other sites, or use a lower --ack",
		}
	case o.Ack == kv.AckRemote && len(sitesOf(left)) < 2:
		return &kv.SiteRisk{Problem: "--ack remote needs chunks in two sites, and one would remain", Remedy: "add a third site that holds chunks"}
	}
	return nil
}

func (l siteLoss) isOutside(m kv.Member) bool { return m.SiteName() != l.site }

// hasHolderOutside reports whether every chunk of a slot has a holder in another site, whatever its hash.
// Some candidate must be in another site.
func (l siteLoss) hasHolderOutside(c candidates, copies int) bool {
	// ahead is how many hashed members of the lost site can come before the first of another site.
	ahead := len(c.hashed) - count(c.hashed, l.isOutside)
	switch {
	case slices.ContainsFunc(c.ranged, l.isOutside):
		return true
	case len(c.ranged) > 0:
		ahead = 0
	default:
		ahead = min(ahead, 1)
	}
	return copies > len(c.ranged)+ahead
}

const copiesRemedy = "raise --copies with 'kvnode table alter'"

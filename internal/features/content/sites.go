package content

// Sites.
//
// A chunk's order begins with the members whose slots include it. Then comes the first member, by
// hashing, of each site that has none of those, and then the rest. Two copies therefore lie in two sites
// unless --slots says otherwise. A member that is replaced, is full or fails a put is left out before the
// order is spread, so that another of its site takes its place.
//
// Nothing else is needed when sites are added or changed: a new layout starts a repair, and a
// collection deletes a copy only after all the new holders have confirmed theirs.

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// spread reorders members in place, so that the first one of each site that has no copy yet comes
// before the rest. Members with a range of slots stay in front.
func spread(order, withCopy []*member) []*member {
	numFirst := 0
	for i, m := range order {
		if m.hasRange || !hasSite(order[:numFirst], m.Site) && !hasSite(withCopy, m.Site) {
			copy(order[numFirst+1:i+1], order[numFirst:i])
			order[numFirst] = m
			numFirst++
		}
	}
	return order
}

func hasSite(members []*member, site string) bool {
	return slices.ContainsFunc(members, func(m *member) bool { return m.Site == site })
}

// spansSites reports whether the members are in more than one site.
func spansSites(members []*member) bool {
	return slices.ContainsFunc(members, func(m *member) bool { return m.Site != members[0].Site })
}

// readOrder returns all members in the order in which a read asks them: those of this node's site
// first, and in each part those that may store the chunk.
func (l layout) readOrder(c ref.Chunk) []*member {
	order, site := l.order(nil, c), ""
	for i := range l {
		if l[i].isSelf {
			site = l[i].Site
		}
		if !slices.Contains(order, &l[i]) {
			order = append(order, &l[i])
		}
	}
	remoteness := func(m *member) int {
		if m.Site == site {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(order, func(a, b *member) int { return remoteness(a) - remoteness(b) })
	return order
}

// checkRemoteHolders refuses the level remote if all holders of a chunk are in one site. An extra copy
// elsewhere would not do, because the next collection would delete it.
func (p *Put) checkRemoteHolders(c ref.Chunk, holders []*member) error {
	const text = "%w: the level remote needs copies in two sites, and "
	switch {
	case p.level != kv.AckRemote || len(holders) == 0 || spansSites(holders):
		return nil
	case p.table.Copies == 1:
		return fmt.Errorf(text+"the table has one: run 'kvnode table alter %s --copies 2'", kv.ErrNoQuorum, p.table.Name)
	}
	return fmt.Errorf(text+"the holders of slot %d are all in one: start a node in another site, with --data and with --slots that include it",
		kv.ErrNoQuorum, c.Slot)
}

// remoteRefusal explains why the copies of a chunk are all in one site, although its holders are not.
func remoteRefusal(failure error) error {
	return fmt.Errorf("%w: the level remote needs copies in two sites, and a chunk was stored in only one (%s): see 'kvnode content status'",
		kv.ErrNoQuorum, failure.Error())
}

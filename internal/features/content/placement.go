package content

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// Placement.
//
// A member with a range of slots holds every chunk whose slot is in that range. The other members
// fill up to the table's number of copies, in the order of weighted rendezvous hashing (Schindelhauer
// and Schomaker, "Weighted distributed hash tables", 2005). A member that joins or leaves therefore
// moves only its own share. A member without a disk holds nothing while another has one. sites.go
// spreads that order over the sites.

// ResolveSlots checks the setting --slots, and returns it in the form of source.Placement.
func ResolveSlots(setting, node string) (slots string, isValid bool) {
	switch setting {
	case "", source.NoSlots:
		return setting, true
	case "from-name":
		parts := strings.Split(node, "-")
		setting = strings.Join(parts[max(len(parts)-2, 0):], "-")
	}
	first, last, ok := parseRange(setting)
	return fmt.Sprintf("%d-%d", first, last), ok
}

func parseRange(text string) (first, last byte, ok bool) {
	from, to, ok := strings.Cut(text, "-")
	if !ok {
		return 0, 0, false
	}
	a, fromErr := strconv.ParseUint(strings.TrimSpace(from), 10, 8)
	b, toErr := strconv.ParseUint(strings.TrimSpace(to), 10, 8)
	return byte(a), byte(b), fromErr == nil && toErr == nil
}

// member is a member as placement sees it.
type member struct {
	source.Member

	isSelf bool
	// isReplaced is set if the member has been down for long, or is this node and leaving.
	isReplaced bool
	// At most one of hasRange and isHashed is set.
	hasRange, isHashed bool
	first, last        byte
	seed               uint64
}

// hasSlot relies on the subtraction of bytes wrapping around, as ranges do.
func (m *member) hasSlot(slot byte) bool { return m.hasRange && slot-m.first <= m.last-m.first }

// distance is lowest for the member that comes first for a chunk.
func (m *member) distance(h ref.Hash) float64 {
	uniform := (float64(xxh3.HashSeed(h[:], m.seed)>>12) + 0.5) / (1 << 52)
	return -math.Log(uniform) / float64(max(m.Weight, 1))
}

// layout is the membership at one time, sorted by name. It is never modified.
type layout []member

func newLayout(members []source.Member, self string) layout {
	needsDisk := slices.ContainsFunc(members, func(m source.Member) bool { return m.HasDisk })
	l := make(layout, len(members))
	for i, m := range members {
		l[i] = member{Member: m, isSelf: m.Name == self, seed: xxh3.HashString(m.Name)}
		if m.HasDisk || !needsDisk {
			l[i].first, l[i].last, l[i].hasRange = parseRange(m.Slots)
			l[i].isHashed = m.Slots == ""
		}
	}
	return l
}

// layout returns the current layout, and notes since when members are down.
func (n *Node) layout() layout {
	l, now := newLayout(n.cluster.Members(), n.cfg.Name), n.cfg.Scheduler.Now()
	downSince := map[string]time.Time{}
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range l {
		switch m := &l[i]; {
		case m.isSelf:
			m.isReplaced = n.isLeaving.Load()
		case !m.IsConnected:
			downSince[m.Name] = cmp.Or(n.downSince[m.Name], now)
			m.isReplaced = now.Sub(downSince[m.Name]) >= n.cfg.ReplaceAfter
		}
	}
	n.downSince = downSince
	return l
}

// order returns the members that may store a chunk, best first. It reuses the memory of buffer.
func (l layout) order(buffer []*member, c ref.Chunk) []*member {
	return spread(l.ranking(buffer, c), nil)
}

// orderWithout returns the order that a chunk would have without some members.
func (l layout) orderWithout(buffer []*member, c ref.Chunk, isLeftOut func(*member) bool) []*member {
	return spread(slices.DeleteFunc(l.ranking(buffer, c), isLeftOut), nil)
}

// ranking is a chunk's order before it is spread over the sites.
func (l layout) ranking(buffer []*member, c ref.Chunk) []*member {
	type ranked struct {
		index    int
		distance float64
	}
	order, hashed := buffer[:0], make([]ranked, 0, 16)
	for i := range l {
		switch m := &l[i]; {
		case m.hasSlot(c.Slot):
			order = append(order, m)
		case m.isHashed:
			hashed = append(hashed, ranked{i, m.distance(c.Hash)})
		}
	}
	slices.SortFunc(hashed, func(a, b ranked) int { return cmp.Compare(a.distance, b.distance) })
	for _, r := range hashed {
		order = append(order, &l[r.index])
	}
	return order
}

// numHolders returns how many members at the start of an order are holders.
func numHolders(order []*member, copies int) (n int) {
	for n < len(order) && (n < copies || order[n].hasRange) {
		n++
	}
	return n
}

// holders returns the members that should keep a chunk. It reuses the memory of buffer.
func (l layout) holders(buffer []*member, c ref.Chunk, copies int) []*member {
	order := l.orderWithout(buffer, c, func(m *member) bool { return m.isReplaced })
	return order[:numHolders(order, copies)]
}

func includesSelf(members []*member) bool {
	return slices.ContainsFunc(members, func(m *member) bool { return m.isSelf })
}

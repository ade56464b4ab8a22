package strong

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// The node's own rows in the store.
const (
	discsRow = "nd"
	birthRow = "nb"
)

const (
	// maxLineage is how many of its last starts a disc remembers.
	maxLineage = 8
	// presence is how long a node is greeted after it has spoken.
	presence = 2 * time.Second
)

// stamp names a start: the disc, how often that was started, and a random number.
type stamp struct{ disc, count, start uint64 }

func (s *stamp) code(c *codec.Coder) { c.Numbers(&s.disc, &s.count, &s.start) }

// discs knows the node's own disc, and the latest start of each other one. So it finds out a copy
// that was made before that start. One that was made during it looks like the disc after a crash,
// unless a leader still knows which entries it has confirmed.
type discs struct {
	host *shard.Host
	own  struct {
		disc, count uint64
		lineage     []uint64 // the random numbers of the last starts, this one first
		isCopy      bool
	}
	peers []peer
	// started is written when this start is on disc, and condemned when isCopy is.
	started, condemned store.Ticket
}

type peer struct {
	stamp
	node  string // empty until it speaks
	heard time.Duration
}

// standing is what to make of a frame's sender.
type standing int

const (
	familiar  standing = iota
	restarted          // a new disc, or a new start that follows from the known one
	unproven           // a new start that has not greeted yet
	outdated           // an earlier start, or a copy
)

func (d *discs) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&d.own.disc, &d.own.count)
	c.NumberList(&d.own.lineage)
	c.Bool(&d.own.isCopy)
	codec.List(c, &d.peers, (*peer).code)
}

func (d *discs) start() error {
	h := d.host
	d.own.disc = drawID(h.Rand)
	if err := loadRow(h.Disc, discsRow, d.code); err != nil {
		return err
	}
	if d.own.isCopy {
		return ErrCopiedDisk
	}
	h.Address.Disc, h.Start = d.own.disc, drawID(h.Rand)
	d.own.count++
	d.own.lineage = slices.Insert(d.own.lineage[:min(len(d.own.lineage), maxLineage-1)], 0, h.Start)
	d.started = d.save()
	return nil
}

func (d *discs) stamp() stamp { return stamp{d.own.disc, d.own.count, d.host.Start} }

func (d *discs) meet(from shard.Address, s stamp, lineage []uint64) standing {
	met := peer{s, from.Node, d.host.Now.Mono}
	switch i := slices.IndexFunc(d.peers, func(p peer) bool { return p.disc == s.disc }); {
	case s.disc == d.own.disc: // the others decide which of the two is the copy
		return unproven
	case i < 0:
		d.peers = append(d.peers, met)
	case d.peers[i].stamp == s:
		d.peers[i] = met
		return familiar
	case !s.follows(d.peers[i].stamp, lineage):
		return outdated
	case lineage == nil:
		return unproven
	default:
		d.peers[i] = met
	}
	d.save()
	return restarted
}

// follows reports whether the start may have come after a known one on the same disc. The count
// alone would pass a copy that was started often enough.
func (s *stamp) follows(known stamp, lineage []uint64) bool {
	back := s.count - known.count
	return s.count > known.count && (back >= uint64(len(lineage)) || lineage[back] == known.start)
}

// condemn writes down that the disc is a copy, so that no number of restarts makes it pass.
func (d *discs) condemn() {
	d.own.isCopy = true
	d.condemned = d.save()
}

func (d *discs) present() (all []shard.Address) {
	for _, p := range d.peers {
		if p.node != "" && d.host.Now.Mono-p.heard < presence {
			all = append(all, shard.Address{Node: p.node, Disc: p.disc})
		}
	}
	return all
}

func (d *discs) counts() map[uint64]uint64 {
	counts := map[uint64]uint64{d.own.disc: d.own.count}
	for _, p := range d.peers {
		counts[p.disc] = p.count
	}
	return counts
}

func (d *discs) save() store.Ticket { return saveRow(d.host.Disc, discsRow, d.code) }

func saveRow(disc *store.Buffer, key string, fields func(*codec.Coder)) store.Ticket {
	disc.Queue(store.Op{Key: key, Value: codec.Encode(fields)})
	return disc.Sync()
}

// loadRow leaves the fields as they are if the row is not there.
func loadRow(disc *store.Buffer, key string, fields func(*codec.Coder)) error {
	row, err := disc.Get(key)
	if row != nil {
		err = codec.Decode(row, fields)
	}
	if err != nil {
		return fmt.Errorf("row %q: %w", key, err)
	}
	return nil
}

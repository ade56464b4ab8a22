package strong

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// askerTimeoutTicks is how long a promise keeps a disk out of other groups once its asker is absent.
const askerTimeoutTicks = 50

// Bootstrap asks a node to found the groups of a cluster. It succeeds once the node has its replicas,
// whoever has founded them.
type Bootstrap struct {
	// Nodes must all promise to belong to these groups and to no others. The asked one may be among them.
	Nodes []string
	Rules shard.Rules
}

// birth decides to which groups a disc belongs. It is a commit in two phases: the asker collects
// written promises, and then writes the charters down. Whoever has promised says so until it gets
// the charters, or the asker takes the promise back. An asker that has crashed has given up.
type birth struct {
	core       *Core
	isVolatile bool

	// origin is that of the groups to which the disc belongs, or with an asker is promised; else 0.
	origin   uint64
	asker    shard.Address
	charters []shard.InitialConfig // if it is a founder
	standing GenerationStatus
	// saved is written when these are on disc. Until then nothing is said.
	saved store.Ticket

	waiters []waiter
	wish    Bootstrap
	canvass *canvass // nil unless it asks
	// obstacle is why it last gave way, and rest for how many ticks it does not ask again.
	obstacle string
	rest     int
	// mustSpeak says that it is time to ask, or to repeat the promise.
	mustSpeak bool
	// askerSilence counts the ticks for which the asker of its promise has not been present.
	askerSilence int
}

// note is a message about a birth.
type note struct {
	kind   noteKind
	origin uint64
	// other is in a promise the asker's disc, and in a refusal the origin that is in the way, or 0
	// if that is founded.
	other      uint64
	isVolatile bool
	charters   []shard.InitialConfig
}

type noteKind uint8

// The kinds of note. Their numbers travel.
const (
	askNote noteKind = iota
	promiseNote
	refuseNote
	releaseNote
	foundNote
)

func (n *note) code(c *codec.Coder) {
	codec.Number(c, &n.kind)
	c.Numbers(&n.origin, &n.other)
	c.Require(n.kind <= foundNote && n.origin != 0)
	c.Bool(&n.isVolatile)
	codec.List(c, &n.charters, (*shard.InitialConfig).Code)
}

func (b *birth) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&b.origin, &b.asker.Disc)
	codec.Bytes(c, &b.asker.Node)
	codec.List(c, &b.charters, (*shard.InitialConfig).Code)
	codec.Number(c, &b.standing)
	c.Require(b.standing <= Orphaned)
}

func (b *birth) load() error { return loadRow(b.core.host.Disc, birthRow, b.code) }

func (b *birth) bind(origin uint64, asker shard.Address) {
	b.origin, b.asker, b.canvass, b.mustSpeak = origin, asker, nil, true
	b.saved = saveRow(b.core.host.Disc, birthRow, b.code)
}

// yield writes down that the disc's groups are over.
func (b *birth) yield(s GenerationStatus) {
	b.standing = s
	b.bind(b.origin, shard.Address{})
}

func (b *birth) isPromised() bool { return b.asker.Disc != 0 }

// join reports whether the disk may take a replica of an origin. One that is free belongs to it from now on.
// So does one whose asker has long been silent: that disk may be lost, and nobody else could release the
// promise. It founds nothing by that. If the asker has founded a group, this disk counts as lost there.
func (b *birth) join(origin uint64) bool {
	if b.origin == 0 || b.origin != origin && b.isPromised() && b.askerSilence >= askerTimeoutTicks {
		b.bind(origin, shard.Address{})
	}
	return b.origin == origin
}

func (b *birth) add(w waiter, wish Bootstrap) { b.waiters, b.wish = append(b.waiters, w), wish }

func (b *birth) tick() {
	b.mustSpeak, b.rest = true, max(b.rest-1, 0)
	if b.askerSilence++; !b.isPromised() || slices.Contains(b.core.discs.present(), b.asker) {
		b.askerSilence = 0
	}
}

func (b *birth) advance() {
	c := b.core
	if !c.takesPart() || !c.host.Disc.IsWritten(b.saved) {
		return
	}
	switch {
	case len(b.waiters) == 0:
	case c.group(Meta).status().Applied > 0 && c.group(Data).status().Applied > 0:
		b.reply(everybody, nil)
	case b.origin == 0 && b.canvass == nil && b.rest == 0:
		b.canvass, b.mustSpeak = newCanvass(&c.host, b.wish, b.isVolatile), true
	}
	if b.canvass != nil && len(b.canvass.missing) == 0 {
		b.conclude()
	} else if b.mustSpeak {
		b.speak()
	}
}

func (b *birth) speak() {
	b.mustSpeak = false
	if b.canvass != nil {
		for _, node := range b.canvass.missing {
			b.send(shard.Address{Node: node}, note{kind: askNote, origin: b.canvass.origin})
		}
	}
	if b.isPromised() { // any founder may answer: the asker may be lost
		others := slices.DeleteFunc(b.core.discs.present(), func(a shard.Address) bool { return a == b.asker })
		for _, to := range append(others, b.asker) {
			b.send(to, note{kind: promiseNote, origin: b.origin, other: b.asker.Disc, isVolatile: b.isVolatile})
		}
	}
}

func (b *birth) take(from shard.Address, n *note) {
	isAsking := b.canvass != nil && b.canvass.origin == n.origin
	isPromised := b.isPromised() && b.origin == n.origin
	switch {
	case !b.core.host.Disc.IsWritten(b.saved):
	case n.kind == askNote:
		b.consider(from, n.origin)
	case n.kind == promiseNote && isAsking:
		b.canvass.count(from, n.isVolatile)
	case n.kind == promiseNote && b.origin == n.origin && b.charters != nil:
		b.send(from, note{kind: foundNote, origin: n.origin, charters: b.charters})
	case n.kind == promiseNote && n.other == b.core.host.Address.Disc:
		b.send(from, note{kind: releaseNote, origin: n.origin})
	case n.kind == refuseNote && isAsking && n.other < n.origin:
		b.canvass, b.rest, b.obstacle = nil, shard.ElectionTicks, from.Node+" belongs to other groups, or has promised to"
		b.core.tell(BootstrapAbandoned, nil)
	case n.kind == releaseNote && isPromised:
		b.bind(0, shard.Address{})
	case n.kind == foundNote && isPromised:
		b.found(n.origin, n.charters)
	}
}

// consider answers a node that asks for a promise.
func (b *birth) consider(from shard.Address, origin uint64) {
	switch {
	case b.origin == origin:
	case b.canvass != nil:
		b.send(from, note{kind: refuseNote, origin: origin, other: b.canvass.origin})
	case b.isPromised():
		b.send(from, note{kind: refuseNote, origin: origin, other: b.origin})
	case b.origin != 0:
		b.send(from, note{kind: refuseNote, origin: origin})
	default:
		b.bind(origin, from)
	}
}

func (b *birth) conclude() {
	charters, err := b.canvass.charters(b.core.host.Now.Wall)
	if err != nil {
		b.reply(everybody, fmt.Errorf("%w: %w", ErrNotBootstrapped, err))
		return
	}
	b.found(b.canvass.origin, charters)
	b.core.tell(Bootstrapped, nil)
}

func (b *birth) found(origin uint64, charters []shard.InitialConfig) {
	b.charters = charters
	b.bind(origin, shard.Address{})
	for _, ch := range charters {
		if !isKnown(ch.Group.Shard) {
			continue
		}
		if g := b.core.group(ch.Group.Shard); g.status().ID == 0 { // else a snapshot was quicker
			// A disc that has taken the place of the one that promised has no seat, and waits for one.
			g.replica, _ = shard.Bootstrap(&b.core.host, ch)
		}
	}
}

func (b *birth) abandon(which func(waiter) bool, cause error) {
	if !slices.ContainsFunc(b.waiters, which) {
		return
	}
	why := cmp.Or(b.obstacle, "this node's disc or the first snapshot is late")
	switch {
	case b.canvass != nil:
		why = fmt.Sprintf("no promise from %q", b.canvass.missing)
	case b.isPromised():
		why = "this node has promised to wait for " + b.asker.Node
	}
	b.reply(which, cmp.Or(cause, fmt.Errorf("%w: %s", ErrNotBootstrapped, why)))
}

func (b *birth) reply(which func(waiter) bool, err error) {
	b.waiters = slices.DeleteFunc(b.waiters, func(w waiter) bool {
		if !which(w) {
			return false
		}
		b.core.desk.reply(w, Reply{Err: err})
		return true
	})
	if len(b.waiters) == 0 {
		b.canvass, b.obstacle = nil, ""
	}
}

// send greets as well: the other may not know this start yet.
func (b *birth) send(to shard.Address, n note) {
	b.core.post.add(to, LaneQuick, b.core.greeting())
	b.core.post.add(to, LaneQuick, &part{kind: notePart, note: &n})
}

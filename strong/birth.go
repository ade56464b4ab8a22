package strong

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// coordinatorTimeoutTicks is how long a promise keeps a disk out of other groups once its asker is absent.
const coordinatorTimeoutTicks = 50

// Bootstrap asks a node to found the groups of a cluster. It succeeds once the node has its replicas,
// whoever has founded them.
type Bootstrap struct {
	// Nodes must all promise to belong to these groups and to no others. The asked one may be among them.
	Nodes []string
	Rules shard.Rules
}

// bootstrapper decides to which groups a disc belongs. It is a commit in two phases: the asker collects
// written promises, and then writes the charters down. Whoever has promised says so until it gets
// the charters, or the asker takes the promise back. An asker that has crashed has given up.
type bootstrapper struct {
	core       *Core
	isVolatile bool

	// origin is that of the groups to which the disc belongs, or with an asker is promised; else 0.
	origin      uint64
	coordinator shard.Address
	configs     []shard.InitialConfig // if it is a founder
	status      GenerationStatus
	// saved is written when these are on disc. Until then nothing is said.
	saved store.Ticket

	waiters []waiter
	request Bootstrap
	round   *bootstrapRound // nil unless it asks
	// lastFailure is why it last gave way, and rest for how many ticks it does not ask again.
	lastFailure  string
	backoffTicks int
	// mustSend says that it is time to ask, or to repeat the promise.
	mustSend bool
	// coordinatorSilence counts the ticks for which the asker of its promise has not been present.
	coordinatorSilence int
}

// bootstrapMessage is a message about a birth.
type bootstrapMessage struct {
	kind   bootstrapKind
	origin uint64
	// other is in a promise the asker's disc, and in a refusal the origin that is in the way, or 0
	// if that is founded.
	other      uint64
	isVolatile bool
	configs    []shard.InitialConfig
}

type bootstrapKind uint8

// The kinds of note. Their numbers travel.
const (
	bootstrapPrepare bootstrapKind = iota
	bootstrapPromise
	bootstrapRefuse
	bootstrapAbort
	bootstrapCommit
)

func (n *bootstrapMessage) code(c *codec.Coder) {
	codec.Number(c, &n.kind)
	c.Numbers(&n.origin, &n.other)
	c.Require(n.kind <= bootstrapCommit && n.origin != 0)
	c.Bool(&n.isVolatile)
	codec.List(c, &n.configs, (*shard.InitialConfig).Code)
}

func (b *bootstrapper) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&b.origin, &b.coordinator.Disc)
	codec.Bytes(c, &b.coordinator.Node)
	codec.List(c, &b.configs, (*shard.InitialConfig).Code)
	codec.Number(c, &b.status)
	c.Require(b.status <= Orphaned)
}

func (b *bootstrapper) load() error { return loadRow(b.core.host.Disc, bootstrapRow, b.code) }

func (b *bootstrapper) bind(origin uint64, coordinator shard.Address) {
	b.origin, b.coordinator, b.round, b.mustSend = origin, coordinator, nil, true
	b.saved = saveRow(b.core.host.Disc, bootstrapRow, b.code)
}

// supersede writes down that the disc's groups are over.
func (b *bootstrapper) supersede(s GenerationStatus) {
	b.status = s
	b.bind(b.origin, shard.Address{})
}

func (b *bootstrapper) isPromised() bool { return b.coordinator.Disc != 0 }

// join reports whether the disk may take a replica of an origin. One that is free belongs to it from now on.
// So does one whose asker has long been silent: that disk may be lost, and nobody else could release the
// promise. It founds nothing by that. If the asker has founded a group, this disk counts as lost there.
func (b *bootstrapper) join(origin uint64) bool {
	if b.origin == 0 || b.origin != origin && b.isPromised() && b.coordinatorSilence >= coordinatorTimeoutTicks {
		b.bind(origin, shard.Address{})
	}
	return b.origin == origin
}

func (b *bootstrapper) add(w waiter, request Bootstrap) {
	b.waiters, b.request = append(b.waiters, w), request
}

func (b *bootstrapper) tick() {
	b.mustSend, b.backoffTicks = true, max(b.backoffTicks-1, 0)
	if b.coordinatorSilence++; !b.isPromised() || slices.Contains(b.core.disks.present(), b.coordinator) {
		b.coordinatorSilence = 0
	}
}

func (b *bootstrapper) advance() {
	c := b.core
	if !c.isActive() || !c.host.Disc.IsWritten(b.saved) {
		return
	}
	switch {
	case len(b.waiters) == 0:
	case c.group(Meta).status().Applied > 0 && c.group(Data).status().Applied > 0:
		b.reply(allWaiters, nil)
	case b.origin == 0 && b.round == nil && b.backoffTicks == 0:
		b.round, b.mustSend = newBootstrapRound(&c.host, b.request, b.isVolatile), true
	}
	if b.round != nil && len(b.round.missing) == 0 {
		b.commit()
	} else if b.mustSend {
		b.sendPending()
	}
}

func (b *bootstrapper) sendPending() {
	b.mustSend = false
	if b.round != nil {
		for _, node := range b.round.missing {
			b.send(shard.Address{Node: node}, bootstrapMessage{kind: bootstrapPrepare, origin: b.round.origin})
		}
	}
	if b.isPromised() { // any founder may answer: the asker may be lost
		others := slices.DeleteFunc(b.core.disks.present(), func(a shard.Address) bool { return a == b.coordinator })
		for _, to := range append(others, b.coordinator) {
			b.send(to, bootstrapMessage{kind: bootstrapPromise, origin: b.origin, other: b.coordinator.Disc, isVolatile: b.isVolatile})
		}
	}
}

func (b *bootstrapper) receive(from shard.Address, n *bootstrapMessage) {
	isCoordinating := b.round != nil && b.round.origin == n.origin
	isPromised := b.isPromised() && b.origin == n.origin
	switch {
	case !b.core.host.Disc.IsWritten(b.saved):
	case n.kind == bootstrapPrepare:
		b.handlePrepare(from, n.origin)
	case n.kind == bootstrapPromise && isCoordinating:
		b.round.addPromise(from, n.isVolatile)
	case n.kind == bootstrapPromise && b.origin == n.origin && b.configs != nil:
		b.send(from, bootstrapMessage{kind: bootstrapCommit, origin: n.origin, configs: b.configs})
	case n.kind == bootstrapPromise && n.other == b.core.host.Address.Disc:
		b.send(from, bootstrapMessage{kind: bootstrapAbort, origin: n.origin})
	case n.kind == bootstrapRefuse && isCoordinating && n.other < n.origin:
		b.round, b.backoffTicks, b.lastFailure = nil, shard.ElectionTicks, from.Node+" belongs to other groups, or has promised to"
		b.core.emit(BootstrapAbandoned, nil)
	case n.kind == bootstrapAbort && isPromised:
		b.bind(0, shard.Address{})
	case n.kind == bootstrapCommit && isPromised:
		b.createReplicas(n.origin, n.configs)
	}
}

// handlePrepare answers a node that asks for a promise.
func (b *bootstrapper) handlePrepare(from shard.Address, origin uint64) {
	switch {
	case b.origin == origin:
	case b.round != nil:
		b.send(from, bootstrapMessage{kind: bootstrapRefuse, origin: origin, other: b.round.origin})
	case b.isPromised():
		b.send(from, bootstrapMessage{kind: bootstrapRefuse, origin: origin, other: b.origin})
	case b.origin != 0:
		b.send(from, bootstrapMessage{kind: bootstrapRefuse, origin: origin})
	default:
		b.bind(origin, from)
	}
}

func (b *bootstrapper) commit() {
	configs, err := b.round.initialConfigs(b.core.host.Now.Wall)
	if err != nil {
		b.reply(allWaiters, fmt.Errorf("%w: %w", ErrNotBootstrapped, err))
		return
	}
	b.createReplicas(b.round.origin, configs)
	b.core.emit(Bootstrapped, nil)
}

func (b *bootstrapper) createReplicas(origin uint64, configs []shard.InitialConfig) {
	b.configs = configs
	b.bind(origin, shard.Address{})
	for _, ch := range configs {
		if !isKnown(ch.Group.Shard) {
			continue
		}
		if g := b.core.group(ch.Group.Shard); g.status().ID == 0 { // else a snapshot was quicker
			// A disc that has taken the place of the one that promised has no seat, and waits for one.
			g.replica, _ = shard.Bootstrap(&b.core.host, ch)
		}
	}
}

func (b *bootstrapper) abandon(which func(waiter) bool, cause error) {
	if !slices.ContainsFunc(b.waiters, which) {
		return
	}
	why := cmp.Or(b.lastFailure, "this node's disc or the first snapshot is late")
	switch {
	case b.round != nil:
		why = fmt.Sprintf("no promise from %q", b.round.missing)
	case b.isPromised():
		why = "this node has promised to wait for " + b.coordinator.Node
	}
	b.reply(which, cmp.Or(cause, fmt.Errorf("%w: %s", ErrNotBootstrapped, why)))
}

func (b *bootstrapper) reply(which func(waiter) bool, err error) {
	b.waiters = slices.DeleteFunc(b.waiters, func(w waiter) bool {
		if !which(w) {
			return false
		}
		b.core.admission.reply(w, Reply{Err: err})
		return true
	})
	if len(b.waiters) == 0 {
		b.round, b.lastFailure = nil, ""
	}
}

// send greets as well: the other may not know this start yet.
func (b *bootstrapper) send(to shard.Address, n bootstrapMessage) {
	b.core.outbox.add(to, LaneQuick, b.core.greeting())
	b.core.outbox.add(to, LaneQuick, &part{kind: bootstrapPart, bootstrap: &n})
}

package strong

// Bootstrap.
//
// Raft needs every first member to start from the same configuration, and two nodes may be asked to
// create the first strong table at the same time. If each simply created its own groups, the
// cluster would have two sets of strong tables. So the groups are created by a two-phase commit,
// coordinated by the node that was asked:
//
//  1. The coordinator picks a random origin, which will identify the groups, and sends prepare to
//     every node listed in the call.
//  2. A node whose disk is free durably promises it to that origin, and repeats the promise on
//     every tick. Any other node refuses.
//  3. Once all have promised, the coordinator durably records the initial configurations and
//     creates its replicas. This is the commit point.
//  4. From then on, a repeated promise is answered with commit, which carries the configurations.
//     Any node that has them may answer, so the coordinator is no longer needed.
//
// A coordinator keeps nothing on disk before the commit point. If it has crashed, timed out or
// given up, it answers a promise with abort, which frees that disk. When two rounds block each
// other, the one with the greater origin gives up, and retries after an election timeout. A refusal
// by a node that already belongs to a group also ends the round.
//
// Invariant: a disk belongs to at most one origin, and says nothing about a promise or a commit
// before that is on disk.
//
// Nodes that come later take no part in this. The leader gives them a seat and sends a snapshot,
// whose first chunk binds the disk to the origin (bootstrapper.join).

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/sites"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// coordinatorTimeoutTicks is how long a promise keeps a disk from joining other groups after its
// coordinator has become unreachable.
const coordinatorTimeoutTicks = 50

// Bootstrap asks a node to create the cluster's Raft groups. The call succeeds once the node has
// its replicas, even if another node created the groups.
type Bootstrap struct {
	// Nodes must all promise to join these groups and no others. The list may include the local
	// node.
	Nodes []string
	Rules shard.Rules
	// Sites gives the site of each node by name, over which the voters are spread. It may be nil.
	Sites map[string]string
}

// bootstrapper runs the bootstrap protocol, as coordinator or as participant, and remembers which
// groups the disk belongs to.
type bootstrapper struct {
	core       *Core
	isVolatile bool

	// origin identifies the groups that the disk belongs to or, while coordinator is set, is
	// promised to. It is 0 if the disk is free.
	origin      uint64
	coordinator shard.Address
	configs     []shard.InitialConfig // only on a node that took part in the bootstrap
	status      GenerationStatus
	// saved completes once the fields above are durable. No message is sent or handled before that.
	saved store.Ticket

	waiters []waiter
	request Bootstrap
	round   *bootstrapRound // nil unless this node is coordinating
	// lastFailure says why the last round was abandoned. No new round starts for backoffTicks.
	lastFailure  string
	backoffTicks int
	// mustSend says that it is time to send, or resend, the prepare messages or the promise.
	mustSend bool
	// coordinatorSilence counts the ticks for which the coordinator of our promise has been absent.
	coordinatorSilence int
}

// bootstrapMessage is a message of the bootstrap protocol.
type bootstrapMessage struct {
	kind   bootstrapKind
	origin uint64
	// other is the coordinator's disk in a promise. In a refusal it is the competing origin, or 0
	// if the sender already belongs to a group.
	other      uint64
	isVolatile bool
	configs    []shard.InitialConfig
}

type bootstrapKind uint8

// The kinds of bootstrap message. Their numbers are part of the wire format.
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

// bind durably ties the disk to an origin: as a promise if a coordinator is given, and otherwise as
// a member. Origin 0 frees the disk.
func (b *bootstrapper) bind(origin uint64, coordinator shard.Address) {
	b.origin, b.coordinator, b.round, b.mustSend = origin, coordinator, nil, true
	b.saved = saveRow(b.core.host.Disc, bootstrapRow, b.code)
}

// supersede durably records that a later generation has replaced the disk's groups.
func (b *bootstrapper) supersede(s GenerationStatus) {
	b.status = s
	b.bind(b.origin, shard.Address{})
}

func (b *bootstrapper) isPromised() bool { return b.coordinator.Disc != 0 }

// join reports whether the disk may accept a replica of the given origin, and binds it to that
// origin if it is free.
//
// A disk whose coordinator has long been silent counts as free: the coordinator may be lost, and
// nobody else could release the promise. Joining creates no new group. If the coordinator did
// commit, its group treats this disk as lost.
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

// advance answers the waiting calls, or starts, continues or commits a round.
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
	if b.isPromised() { // any node that has the outcome may answer: the coordinator may be lost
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
		b.round, b.backoffTicks, b.lastFailure = nil, shard.ElectionTicks, from.Node+" belongs to other Raft groups, or has promised to join them"
		b.core.emit(BootstrapAbandoned, nil)
	case n.kind == bootstrapAbort && isPromised:
		b.bind(0, shard.Address{})
	case n.kind == bootstrapCommit && isPromised:
		b.createReplicas(n.origin, n.configs)
	}
}

// handlePrepare promises the disk to a coordinator if it is free, and refuses otherwise.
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

// commit ends a round in which every node has promised.
func (b *bootstrapper) commit() {
	configs, err := b.round.initialConfigs(b.core.host.Now.Wall)
	if err != nil {
		b.reply(allWaiters, fmt.Errorf("%w: %w", ErrNotBootstrapped, err))
		return
	}
	b.createReplicas(b.round.origin, configs)
	b.core.emit(Bootstrapped, nil)
}

// createReplicas durably records the outcome of the bootstrap and creates the local replicas.
func (b *bootstrapper) createReplicas(origin uint64, configs []shard.InitialConfig) {
	b.configs = configs
	b.bind(origin, shard.Address{})
	for _, ch := range configs {
		if !isKnown(ch.Group.Shard) {
			continue
		}
		if g := b.core.group(ch.Group.Shard); g.status().ID == 0 { // otherwise a snapshot arrived first
			// If this disk replaced the one that promised, it has no seat and waits to be given
			// one.
			g.replica, _ = shard.Bootstrap(&b.core.host, ch)
		}
	}
}

func (b *bootstrapper) abandon(which func(waiter) bool, cause error) {
	if !slices.ContainsFunc(b.waiters, which) {
		return
	}
	why := cmp.Or(b.lastFailure, "still waiting for this node's disk or for the first snapshot")
	switch {
	case b.round != nil:
		why = fmt.Sprintf("no promise from %q", b.round.missing)
	case b.isPromised():
		why = "this node is waiting for the bootstrap started by " + b.coordinator.Node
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

// send precedes the message with a greeting, because the receiver may not know this incarnation yet
// and would drop the frame.
func (b *bootstrapper) send(to shard.Address, n bootstrapMessage) {
	b.core.outbox.add(to, LaneQuick, b.core.greeting())
	b.core.outbox.add(to, LaneQuick, &part{kind: bootstrapPart, bootstrap: &n})
}

// MaxVoters is the largest number of voters in a group.
const MaxVoters = 5

// ErrNoDisk means that several nodes tried to bootstrap, but none has a data directory, so none can
// vote.
var ErrNoDisk = errors.New("no member has --data, which voters need in a cluster of several nodes: start them with --data, each with a directory of its own")

// VotersOf returns the number of voters for a given number of nodes: one, three or five.
func VotersOf(nodes int) int { return min(MaxVoters, (nodes-1)/2*2+1) }

// bootstrapRound is one attempt by a coordinator to collect promises.
type bootstrapRound struct {
	origin  uint64
	rules   shard.Rules
	sites   sites.Map
	missing []string
	// durable and volatile are the nodes that have promised, with and without a data directory.
	durable, volatile []shard.Address
}

func newBootstrapRound(h *shard.Host, request Bootstrap, isVolatile bool) *bootstrapRound {
	c := &bootstrapRound{origin: randomID(h.Rand), rules: request.Rules, sites: request.Sites, missing: append(slices.Clone(request.Nodes), h.Address.Node)}
	c.addPromise(h.Address, isVolatile)
	return c
}

func (c *bootstrapRound) addPromise(from shard.Address, isVolatile bool) {
	if !slices.Contains(c.missing, from.Node) {
		return
	}
	c.missing = slices.DeleteFunc(c.missing, func(node string) bool { return node == from.Node })
	if isVolatile {
		c.volatile = append(c.volatile, from)
	} else {
		c.durable = append(c.durable, from)
	}
}

// initialConfigs returns the configurations of the meta and data groups. Every node that has
// promised gets a seat, and one, three or five of them vote.
func (c *bootstrapRound) initialConfigs(now shard.Time) ([]shard.InitialConfig, error) {
	if len(c.durable) == 0 && len(c.volatile) > 1 {
		return nil, ErrNoDisk
	}
	all, voters := slices.Concat(c.durable, c.volatile), c.sites.Voters(c.durable, nil)
	if voters == nil {
		voters = all[:VotersOf(len(c.durable))]
	}
	var seats []shard.Seat
	for _, a := range all {
		seats = append(seats, shard.Seat{Address: a, Votes: slices.Contains(voters, a)})
	}
	meta := shard.InitialConfig{
		Group: shard.Group{Origin: c.origin, Shard: Meta}, Keys: shard.Table(0).Span(), Seats: seats, Rules: c.rules,
		Version: now.FirstVersion(), Time: now,
	}
	data := meta
	data.Group.Shard, data.Keys = Data, shard.Span{From: meta.Keys.To, To: shard.Table(math.MaxInt64).Key("")}
	return []shard.InitialConfig{meta, data}, meta.Validate()
}

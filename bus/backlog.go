package bus

// The backlog of routes.
//
// The embedded server queues without limit for a route whose peer does not read, until it closes the
// route some seconds later. A node with little memory therefore watches those queues, and drops whole
// payloads for a peer whose backlog is too large. A payload of any size still gets through while the
// backlog is small, and the other peers are not affected.
//
// The backlog is measured with every poll of the routes, and in between whenever the lanes have sent
// another backlogStepBytes.

import (
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

const (
	// leastQueueBytes is the smallest bound of a backlog or an inbox. It exceeds what the protocols above
	// keep in flight to one peer, so only a peer in trouble reaches it.
	leastQueueBytes = 32 << 20
	// A peer that has sent nothing for frozenAfter may have a backlog of frozenBacklogBytes, scaled.
	frozenAfter        = time.Second
	frozenBacklogBytes = 64 << 20
	// smallPayloadBytes is the size of the control messages that are still sent to a slow peer.
	smallPayloadBytes = 4 << 10
	backlogStepBytes  = 1 << 20
	// congestedInterval is the time between measurements while payloads are being dropped.
	congestedInterval = 20 * time.Millisecond
)

// congestion says which payloads are dropped for a peer.
type congestion uint8

const (
	dropsNothing congestion = iota
	dropsLarge              // all but the small payloads of LaneControl
	dropsAll
)

func (c congestion) drops(lane, bytes int) bool {
	return c == dropsAll || c == dropsLarge && (lane != LaneControl || bytes > smallPayloadBytes)
}

// backlog is what the lanes of a bus know of the server's queues. It is safe for concurrent use.
type backlog struct {
	limit *memlimit.Limit
	// peers has the congestion of every connected peer, by server name. It is nil while none has any.
	peers atomic.Pointer[map[string]congestion]
	// sentBytes is what the lanes have sent since the last measurement. due asks for the next.
	sentBytes atomic.Int64
	due       chan struct{}
	// outBytes is queued for other nodes, and inBytes for this node's lanes.
	outBytes, inBytes atomic.Int64
	// receivedBytes is what the routes had received when inBytes was measured. It belongs to monitorRoutes.
	receivedBytes int64
}

func newBacklog(limit *memlimit.Limit) *backlog {
	return &backlog{limit: limit, due: make(chan struct{}, 1)}
}

// isBounded reports whether the node is small enough to drop payloads.
func (b *backlog) isBounded() bool { return b.limit.Scale(maxPendingBytes) < maxPendingBytes }

func (b *backlog) noteSent(bytes int) {
	if b.isBounded() && b.sentBytes.Add(int64(bytes)) >= backlogStepBytes {
		signal(b.due)
	}
}

// update records the queues of the routes, and reports whether a congestion has ended.
func (b *backlog) update(routes []*server.RouteInfo, known remotes) (hasEnded bool) {
	b.sentBytes.Store(0)
	pending, total := map[string]int64{}, int64(0)
	for _, route := range routes {
		pending[route.RemoteName] += int64(route.Pending)
		total += int64(route.Pending)
	}
	b.outBytes.Store(total)
	peers, isCongested := map[string]congestion{}, false
	for name, bytes := range pending {
		peers[name] = b.congestionAt(bytes, known[name].silence)
		isCongested = isCongested || peers[name] != dropsNothing
	}
	if isCongested {
		b.peers.Store(&peers)
		return false
	}
	return b.peers.Swap(nil) != nil
}

func (b *backlog) congestionAt(bytes int64, silence time.Duration) congestion {
	switch bound := b.limit.ScaleDownTo(maxPendingBytes, leastQueueBytes); {
	case !b.isBounded():
	case bytes > bound+bound/2, silence >= frozenAfter && bytes > b.limit.Scale(frozenBacklogBytes):
		return dropsAll
	case bytes > bound:
		return dropsLarge
	}
	return dropsNothing
}

// measureBacklog updates the backlog. Once payloads are no longer dropped, it reports their loss.
func (n *NATS) measureBacklog(routes []*server.RouteInfo, known remotes) {
	b := n.backlog
	if b.limit.Bytes() == 0 && b.peers.Load() == nil {
		return
	}
	if b.update(routes, known) {
		for _, l := range n.openLanes() {
			l.lost()
		}
	}
	var received int64
	for _, route := range routes {
		received += route.InBytes
	}
	// Listing the clients is costly for an idle node. The sum decreases when a route closes.
	if grown := received - b.receivedBytes; grown < 0 || grown >= backlogStepBytes || b.inBytes.Load() > 0 {
		b.receivedBytes = received
		b.inBytes.Store(int64(n.pendingForLanes()))
	}
}

// pendingForLanes returns the bytes that wait in the embedded server for this node's lanes.
func (n *NATS) pendingForLanes() (bytes int) {
	for _, account := range laneAccounts() {
		if pipes, err := n.server.Connz(&server.ConnzOptions{Account: account}); err == nil {
			for _, p := range pipes.Conns {
				bytes += p.Pending
			}
		}
	}
	return bytes
}

// memoryBytes is the bus's gauge.
func (n *NATS) memoryBytes() int64 {
	bytes := n.backlog.outBytes.Load() + n.backlog.inBytes.Load()
	for _, l := range n.openLanes() {
		bytes += l.inbox.bytes.Load() + l.deliveringBytes.Load() + l.partialBytes.Load()
	}
	return bytes
}

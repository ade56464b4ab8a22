package redisserver

// Pub/sub between nodes.
//
// The nodes that serve Redis share a port of the bus. All frames take one lane, so the messages of a
// publisher keep their order. Nothing is stored or resent.
//
// A frame is encoded like a command, but its first byte is its version instead of the marker of an
// array. A frame with an unknown name or version is ignored, so that later releases can add others.
// Nodes before protocol release 13 send the marker, and skip the first byte without looking at it.
// So they share version 1 with this release, but must never be sent a later one.
//
// Those nodes have no shard channels. They ignore the frames for them, whose names are new, and the
// arguments of a hello. Their own hellos have none, so nobody waits for their counts of shard channels.

import (
	"context"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// PortName names the port that a Relay uses.
const PortName = "redis"

// frameVersion is the first byte of every frame that this release sends.
const frameVersion = 1

// The frames, with their arguments.
const (
	helloFrame        = "hello"    // the node's name, and its address unless it wants no new clients
	messageFrame      = "message"  // channel, payload
	shardMessageFrame = "smessage" // the same for a shard channel
	countFrame        = "count"    // request ID, listingFlag or nothing, names
	shardCountFrame   = "scount"   // the same for shard channels
	countsFrame       = "counts"   // request ID, and pairs of a channel and its subscribers
)

const listingFlag = "p"

const (
	helloInterval = time.Second
	// A node is asked for its counts until it has been silent for peerTimeout.
	peerTimeout  = 5 * helloInterval / 2
	countTimeout = time.Second
)

// Relay connects a server's channels to those of the other nodes, for one incarnation.
type Relay struct {
	port     *bus.Port
	server   *Server
	channels *channels
	address  string

	mu       sync.Mutex // guards what follows
	peers    map[string]peer
	requests map[string]*countRequest
	lastID   int64
}

// peer is what the last hello of another node has said.
type peer struct {
	heardAt       time.Time
	isOld         bool
	name, address string
}

type countRequest struct {
	counts  map[string]int64
	pending map[string]peer
	done    chan struct{}
}

// Connect starts to relay messages over a port. The other nodes tell their clients to reach this one
// at the address, unless it is empty. The caller must call Run.
func (s *Server) Connect(port *bus.Port, address string) *Relay {
	r := &Relay{port: port, server: s, channels: &s.channels, address: address, peers: map[string]peer{}, requests: map[string]*countRequest{}}
	port.Listen(r.receive)
	s.channels.relay.Store(r)
	return r
}

// Run announces this node to the others until done is closed.
func (r *Relay) Run(done <-chan struct{}) {
	defer r.channels.relay.CompareAndSwap(r, nil)
	var serving map[string]string
	for tick := time.Tick(helloInterval); ; {
		r.broadcast(r.hello()...)
		select {
		case <-done:
			return
		case <-tick:
		}
		r.mu.Lock()
		maps.DeleteFunc(r.peers, func(_ string, p peer) bool { return time.Since(p.heardAt) > peerTimeout })
		r.mu.Unlock()
		before := serving
		serving = r.servingPeers()
		for address := range before {
			if _, isServing := serving[address]; !isServing {
				r.server.announceSwitch(address)
			}
		}
	}
}

func (r *Relay) hello() [][]byte {
	frame := [][]byte{[]byte(helloFrame), []byte(r.server.cfg.Node)}
	if r.address != "" && r.server.wantsClients() {
		frame = append(frame, []byte(r.address))
	}
	return frame
}

// servingPeers returns the names of the other nodes that want clients, by their addresses.
func (r *Relay) servingPeers() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := map[string]string{}
	for _, p := range r.peers {
		if p.address != "" {
			names[p.address] = p.name
		}
	}
	return names
}

// Failures to send are ignored: delivery is at most once, and the bus reports its own problems.
func (r *Relay) broadcast(frame ...[]byte) {
	_ = r.port.Broadcast(bus.LaneBulk, encodeFrame(frame))
}

func (r *Relay) send(to string, frame ...[]byte) {
	_ = r.port.Send(to, bus.LaneBulk, encodeFrame(frame))
}

func encodeFrame(frame [][]byte) []byte {
	payload := resp.AppendCommand(nil, frame...)
	payload[0] = frameVersion
	return payload
}

// decodeFrame returns nil for a frame that is malformed or has an unknown version.
func decodeFrame(payload []byte) [][]byte {
	if len(payload) == 0 || payload[0] != frameVersion && payload[0] != byte(resp.Array) {
		return nil
	}
	frame, _ := resp.Split(payload, nil) // it skips the first byte
	return frame
}

func (r *Relay) receive(from string, _ int, payload []byte) {
	switch frame := decodeFrame(payload); {
	case len(frame) >= 3 && string(frame[0]) == messageFrame:
		r.channels.deliver(string(frame[1]), frame[2])
	case len(frame) >= 3 && string(frame[0]) == shardMessageFrame:
		r.channels.deliverSharded(string(frame[1]), frame[2])
	case len(frame) >= 3 && string(frame[0]) == countFrame:
		r.onCount(from, byName, frame[1:])
	case len(frame) >= 3 && string(frame[0]) == shardCountFrame:
		r.onCount(from, byShard, frame[1:])
	case len(frame) >= 2 && string(frame[0]) == countsFrame:
		r.onCounts(from, string(frame[1]), frame[2:])
	case len(frame) >= 1 && string(frame[0]) == helloFrame:
		r.onHello(from, frame[1:])
	}
}

func (r *Relay) onHello(from string, args [][]byte) {
	p := peer{heardAt: time.Now(), isOld: len(args) == 0}
	if len(args) >= 2 {
		p.name, p.address = string(args[0]), string(args[1])
	}
	r.mu.Lock()
	_, isKnown := r.peers[from]
	r.peers[from] = p
	r.mu.Unlock()
	if !isKnown {
		r.send(from, r.hello()...)
	}
}

// addCounts adds those of the other nodes. It leaves out any that do not answer in time.
func (r *Relay) addCounts(ctx context.Context, counts map[string]int64, q countQuery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	frame, flag, pending := countFrame, "", maps.Clone(r.peers)
	if q.isListing {
		flag = listingFlag
	}
	if q.by == byShard {
		frame = shardCountFrame
		maps.DeleteFunc(pending, func(_ string, p peer) bool { return p.isOld })
	}
	if len(pending) == 0 {
		return
	}
	r.lastID++
	id, request := strconv.FormatInt(r.lastID, 10), &countRequest{counts, pending, make(chan struct{})}
	r.requests[id] = request
	r.mu.Unlock()
	r.broadcast(append([][]byte{[]byte(frame), []byte(id), []byte(flag)}, q.names...)...)
	select {
	case <-request.done:
	case <-ctx.Done():
	case <-time.After(countTimeout):
	}
	r.mu.Lock()
	delete(r.requests, id)
}

func (r *Relay) onCount(from string, by selector, args [][]byte) {
	frame := [][]byte{[]byte(countsFrame), args[0]}
	for name, n := range r.channels.count(countQuery{by: by, isListing: len(args[1]) > 0, names: args[2:]}) {
		frame = append(frame, []byte(name), strconv.AppendInt(nil, n, 10))
	}
	r.send(from, frame...)
}

func (r *Relay) onCounts(from, id string, pairs [][]byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	request := r.requests[id]
	if request == nil {
		return
	}
	for ; len(pairs) >= 2; pairs = pairs[2:] {
		n, _ := resp.ParseInt(pairs[1])
		request.counts[string(pairs[0])] += n
	}
	if delete(request.pending, from); len(request.pending) == 0 {
		delete(r.requests, id)
		close(request.done)
	}
}

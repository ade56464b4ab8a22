package bus

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

const (
	// inboxLimit is the unscaled number of bytes per lane that may wait for a slow receiver.
	inboxLimit = 256 << 20
	// assembleBudget is the number of bytes per lane that incomplete payloads may occupy. It is not
	// scaled, because senders would then evict each other's payloads, but each has at most one.
	assembleBudget = 2 * MaxPayload
	// partialTimeouts times Config.StaleAfter is how long an incomplete payload waits for a fragment.
	partialTimeouts = 8
)

// lane is one lane of one port of a [NATS] bus. It has its own connection to the server; an
// embedded server also has one account for each lane number. Broadcasts and directed messages
// arrive in the same inbox, because a sender's order must hold across both.
type lane struct {
	counters

	number     int
	title      string // the lane number and port name, for messages
	self       string
	prefix     string
	broadcast  string
	heartbeats string // the subject on which idle nodes send heartbeats
	lost       func()
	part       func(from string, lane int)
	logger     *slog.Logger
	backlog    *backlog
	staleAfter time.Duration

	client *client
	inbox  *inbox
	framer framer
	direct atomic.Pointer[delivery] // set if the read loop calls the receiver itself

	// deliveringBytes were taken from the inbox for the receiver. partialBytes are being reassembled.
	deliveringBytes, partialBytes atomic.Int64

	sentBroadcast atomic.Bool // a broadcast since the last tick makes the heartbeat unnecessary
	// numQuietTicks counts the ticks without a broadcast, of which the first quietGrace send no heartbeat.
	numQuietTicks, quietGrace int

	done chan struct{}
	wg   sync.WaitGroup
}

// newLane returns a lane of port p. The subjects are part of the wire format, shared by all
// releases. Those of the default port contain no port name, and cannot clash with a named port's
// because no lane is called "port".
func newLane(p *Port, number int, cfg Config, b *backlog) *lane {
	prefix := "kvnode." + escape(cfg.Cluster) + "."
	title := strconv.Itoa(number)
	part := cfg.OnPart
	if p.name != "" {
		prefix += "port." + escape(p.name) + "."
		title += " of port " + p.name
		part = func(string, int) {}
	}
	prefix += strconv.Itoa(number) + "."
	var quietGrace int
	if cfg.LongRoutes { // the engine broadcasts as often as the lane ticks, so jitter often leaves a tick without
		quietGrace = 1
	}
	return &lane{
		number:     number,
		title:      title,
		self:       cfg.ID,
		prefix:     prefix,
		broadcast:  prefix + "all",
		heartbeats: prefix + "pulse",
		lost:       p.signalLoss,
		part:       part,
		logger:     cfg.Logger,
		backlog:    b,
		staleAfter: cfg.StaleAfter,
		quietGrace: quietGrace,
		inbox:      newInbox(inboxLimit, cfg.Memory),
		framer:     framer{from: cfg.ID},
		done:       make(chan struct{}),
	}
}

func (l *lane) subjectOf(id string) string { return l.subjectOfServer(escape(id)) }

func (l *lane) subjectOfServer(name string) string { return l.prefix + "to." + name }

// heartbeat tells the peers that this node is alive, unless a recent broadcast has done so.
func (l *lane) heartbeat() {
	if l.numQuietTicks++; l.sentBroadcast.Swap(false) {
		l.numQuietTicks = 0
	}
	if l.numQuietTicks <= l.quietGrace {
		return
	}
	if err := l.client.publish(l.heartbeats, nil); err != nil {
		l.logger.Debug("heartbeat not sent", "error", err)
	}
}

// sendAll broadcasts a payload. While some peer is congested, it sends it to each of the others instead.
func (l *lane) sendAll(payload []byte) (err error) {
	peers := l.backlog.peers.Load()
	if peers == nil {
		return l.publish(l.broadcast, payload)
	}
	for name, c := range *peers {
		if c.drops(l.number, len(payload)) {
			l.dropped.Add(1)
		} else {
			err = cmp.Or(err, l.publish(l.subjectOfServer(name), payload))
		}
	}
	return err
}

func (l *lane) send(to string, payload []byte) error {
	if peers := l.backlog.peers.Load(); peers != nil && (*peers)[escape(to)].drops(l.number, len(payload)) {
		l.dropped.Add(1)
		return nil
	}
	return l.publish(l.subjectOf(to), payload)
}

func (l *lane) publish(subject string, payload []byte) error {
	err := l.framer.emit(payload, func(frame []byte) error { return l.client.publish(subject, frame) })
	switch {
	case err == nil:
		if subject == l.broadcast {
			l.sentBroadcast.Store(true)
		}
		l.sent.Add(1)
		l.sentBytes.Add(uint64(len(payload)))
		l.backlog.noteSent(len(payload))
		return nil
	case l.closed():
		return ErrClosed
	default:
		return fmt.Errorf("publish in lane %s: %w: %w", l.title, ErrUnreachable, err)
	}
}

// enqueue puts a frame into the inbox, or drops it and reports the loss if the inbox is full.
func (l *lane) enqueue(raw []byte) {
	if !l.inbox.put(raw) {
		l.dropped.Add(1)
		l.lost()
	}
}

// dispatch gets the queued frames to the receiver: on this goroutine for a direct receiver,
// otherwise by waking the delivery goroutine.
func (l *lane) dispatch() {
	if d := l.direct.Load(); d != nil {
		d.deliver()
	} else {
		l.inbox.notify()
	}
}

func (l *lane) listen(receive Receiver) {
	l.wg.Go(newDelivery(l, func(from string, lane int, payload []byte, _ bool) { receive(from, lane, payload) }).run)
}

func (l *lane) listenDirect(receive DirectReceiver) {
	d := newDelivery(l, receive)
	l.direct.Store(d)
	l.wg.Go(d.run) // for frames already queued, and for everything from an external NATS
}

// close flushes buffered frames, waiting at most closeTimeout, and stops the lane's goroutines.
func (l *lane) close() {
	if err := l.client.drain(); err != nil {
		l.logger.Debug("last payloads may be lost", "lane", l.title, "error", err)
	}
	close(l.done)
	l.client.disconnect()
	l.wg.Wait()
	if d := l.direct.Load(); d != nil {
		d.deliver() // delivers nothing, but waits for the read loop to return from the receiver
	}
}

func (l *lane) closed() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// escape turns any name into a single token of a NATS subject. Bytes other than letters, digits,
// '-' and '_' become "=" and two hex digits.
func escape(name string) string {
	if !strings.ContainsFunc(name, func(r rune) bool { return r > 0x7f || !isPlain(byte(r)) }) {
		return name
	}
	const hex = "0123456789ABCDEF"
	var b strings.Builder
	for i := range len(name) {
		if c := name[i]; isPlain(c) {
			b.WriteByte(c)
		} else {
			b.Write([]byte{'=', hex[c>>4], hex[c&15]})
		}
	}
	return b.String()
}

// unescape undoes escape.
func unescape(token string) (string, error) {
	return url.PathUnescape(strings.ReplaceAll(token, "=", "%"))
}

func isPlain(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_'
}

// inbox queues frames between the network and the goroutine that calls the receiver. It is bounded
// in bytes, and frames beyond the limit are dropped.
type inbox struct {
	limit  int
	memory *memlimit.Limit // scales limit
	wake   chan struct{}   // signalled when frames are waiting

	mu    sync.Mutex // guards what follows
	queue [][]byte
	bytes atomic.Int64 // may be read without mu
}

func newInbox(limit int, memory *memlimit.Limit) *inbox {
	return &inbox{limit: limit, memory: memory, wake: make(chan struct{}, 1)}
}

// put takes ownership of raw, appends it, and reports whether there was room.
func (box *inbox) put(raw []byte) bool {
	box.mu.Lock()
	defer box.mu.Unlock()
	if len(box.queue) > 0 && box.bytes.Load()+int64(cap(raw)) > box.memory.ScaleDownTo(int64(box.limit), leastQueueBytes) {
		return false
	}
	box.queue = append(box.queue, raw)
	box.bytes.Add(int64(cap(raw))) // a reused buffer may be twice as large as its frame
	return true
}

// notify wakes the goroutine that empties the inbox.
func (box *inbox) notify() { signal(box.wake) }

// size returns the number of bytes that the waiting frames occupy.
func (box *inbox) size() int { return int(box.bytes.Load()) }

// takeAll returns all waiting frames, oldest first, and their size. The argument is the result of an
// earlier call, whose memory is reused for the new queue.
func (box *inbox) takeAll(spent [][]byte) (_ [][]byte, bytes int64) {
	box.mu.Lock()
	defer box.mu.Unlock()
	taken := box.queue
	box.queue = spent[:0]
	return taken, box.bytes.Swap(0)
}

// delivery reassembles the frames in a lane's inbox and passes the payloads to the receiver.
type delivery struct {
	lane    *lane
	receive DirectReceiver

	mu        sync.Mutex // held for a whole batch, to keep the receiver's calls in order
	assembler *assembler
	batch     [][]byte
}

func newDelivery(l *lane, receive DirectReceiver) *delivery {
	return &delivery{lane: l, receive: receive, assembler: newAssembler(1, assembleBudget)}
}

// run delivers whenever the inbox is notified, until the lane closes.
func (d *delivery) run() {
	for {
		select {
		case <-d.lane.inbox.wake:
			d.deliver()
		case <-d.lane.done:
			return
		}
	}
}

// deliver empties the inbox. It holds each payload back until the next is complete, so that it can
// tell the receiver whether more follow.
func (d *delivery) deliver() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lane.closed() {
		return
	}
	l, before := d.lane, d.assembler.dropped
	var lastFrom string
	var last []byte
	var bytes int64
	d.batch, bytes = l.inbox.takeAll(d.batch)
	l.deliveringBytes.Store(bytes)
	defer l.deliveringBytes.Store(0)
	for _, raw := range d.batch {
		switch from, payload, whole := d.assembler.take(raw); {
		case from == l.self || from == "":
		case whole:
			d.callReceiver(lastFrom, last, true)
			lastFrom, last = from, payload
		default:
			l.part(from, l.number)
		}
	}
	clear(d.batch)
	if d.assembler.bytes > 0 {
		d.assembler.expire(time.Now(), partialTimeouts*l.staleAfter)
	}
	l.partialBytes.Store(int64(d.assembler.bytes))
	if dropped := d.assembler.dropped - before; dropped > 0 {
		l.dropped.Add(dropped)
		l.lost()
	}
	d.callReceiver(lastFrom, last, false)
}

func (d *delivery) callReceiver(from string, payload []byte, more bool) {
	if from == "" || d.lane.closed() {
		return
	}
	d.lane.received.Add(1)
	d.lane.receivedBytes.Add(uint64(len(payload)))
	d.receive(from, d.lane.number, payload, more)
}

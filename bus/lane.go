package bus

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	// inboxLimit bounds what waits for a slow receiver, in bytes, a lane.
	inboxLimit = 256 << 20
	// assembleBudget bounds the unfinished payloads of all senders, in bytes, a lane.
	assembleBudget = 2 * MaxPayload
)

// lane is one lane of a port of a NATS bus: a connection of its own, in an account of its own where
// the server is embedded. Both of its subjects arrive in one inbox, because the order of one sender
// holds across them.
type lane struct {
	tally

	number    int
	title     string // the number, and which port's it is, for people
	self      string
	prefix    string
	broadcast string
	pulses    string // where nodes that have nothing to say give signs of life
	lost      func()
	part      func(from string, lane int)
	logger    *slog.Logger

	client *client
	inbox  *inbox
	framer framer
	direct atomic.Pointer[delivery] // set if the goroutine that reads is to call the receiver

	spoken atomic.Bool // something was broadcast since the last pulse was due

	done chan struct{}
	wg   sync.WaitGroup
}

// newLane returns a lane of port p. Nodes of all releases agree on the subjects: those of the node's own port have no name in them, and
// no lane is called "port".
func newLane(p *Port, number int, cfg Config) *lane {
	prefix := "kvnode." + escape(cfg.Cluster) + "."
	title := strconv.Itoa(number)
	part := cfg.OnPart
	if p.name != "" {
		prefix += "port." + escape(p.name) + "."
		title += " of port " + p.name
		part = func(string, int) {}
	}
	prefix += strconv.Itoa(number) + "."
	return &lane{
		number:    number,
		title:     title,
		self:      cfg.ID,
		prefix:    prefix,
		broadcast: prefix + "all",
		pulses:    prefix + "pulse",
		lost:      p.lose,
		part:      part,
		logger:    cfg.Logger,
		inbox:     newInbox(inboxLimit),
		framer:    framer{from: cfg.ID},
		done:      make(chan struct{}),
	}
}

func (l *lane) subjectOf(id string) string { return l.prefix + "to." + escape(id) }

// pulse tells the others that this node lives, unless they have heard of it anyway.
func (l *lane) pulse() {
	if l.spoken.Swap(false) {
		return
	}
	if err := l.client.publish(l.pulses, nil); err != nil {
		l.logger.Debug("a sign of life did not leave", "error", err)
	}
}

func (l *lane) sendAll(payload []byte) error {
	return l.publish(l.broadcast, payload)
}

func (l *lane) send(to string, payload []byte) error {
	return l.publish(l.subjectOf(to), payload)
}

func (l *lane) publish(subject string, payload []byte) error {
	err := l.framer.emit(payload, func(frame []byte) error { return l.client.publish(subject, frame) })
	switch {
	case err == nil:
		if subject == l.broadcast {
			l.spoken.Store(true)
		}
		l.sent.Add(1)
		l.sentBytes.Add(uint64(len(payload)))
		return nil
	case l.closed():
		return ErrClosed
	default:
		return fmt.Errorf("publish in lane %s: %w: %w", l.title, ErrUnreachable, err)
	}
}

// keep puts a message into the inbox, or loses it.
func (l *lane) keep(raw []byte) {
	if !l.inbox.put(raw) {
		l.dropped.Add(1)
		l.lost()
	}
}

// passOn sees to it that what is kept gets to the receiver.
func (l *lane) passOn() {
	if d := l.direct.Load(); d != nil {
		d.deliver()
	} else {
		l.inbox.ring()
	}
}

func (l *lane) listen(receive Receiver) {
	l.wg.Go(newDelivery(l, func(from string, lane int, payload []byte, _ bool) { receive(from, lane, payload) }).run)
}

func (l *lane) listenDirect(receive DirectReceiver) {
	d := newDelivery(l, receive)
	l.direct.Store(d)
	l.wg.Go(d.run) // for what has come already, and for all that comes from an external NATS
}

// close sends what is still buffered, if that is possible soon, and ends the lane's goroutines.
func (l *lane) close() {
	if err := l.client.drain(); err != nil {
		l.logger.Debug("last payloads may be lost", "lane", l.title, "error", err)
	}
	close(l.done)
	l.client.hangUp()
	l.wg.Wait()
	if d := l.direct.Load(); d != nil {
		d.deliver() // hands on nothing now, but waits for the read loop to leave the receiver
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

// escape makes any name one token of a NATS subject: bytes other than letters, digits, '-' and '_' become "=" and two hex digits.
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

func isPlain(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_'
}

package bus

import "sync"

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
	d.batch = l.inbox.takeAll(d.batch)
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

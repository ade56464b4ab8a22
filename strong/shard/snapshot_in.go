package shard

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/store"
)

// abandoned is after how long the rows of a snapshot are dropped of which nothing more arrives.
const abandoned = time.Minute

// receiver takes snapshots. Their rows gather beside the state; one batch then puts them in its place,
// and the replica starts from its disc as after a crash. Raft is not asked, since it would refuse a
// snapshot of entries that it has, which is just what a replica with a wrong state needs.
type receiver struct {
	r *Replica
	// last is the latest chunk of the latest transfer, without its rows.
	last  Message
	heard time.Duration
	// has are the chunks that are staged, of total; nil when no transfer is under way.
	has   map[uint64]bool
	total int
	// written is when they are on disc, or with isInstalling when they are the state.
	written      store.Ticket
	isInstalling bool
}

func (v *receiver) staging() string { return v.r.log.group.Shard.rows(stagedRows) }

func (v *receiver) take(m *Message) {
	if err := checkRelease(m.chunk.release, v.r.host.release()); err != nil {
		panic(halt{fmt.Errorf("snapshot: %w", err)})
	}
	order := 1
	if v.last.chunk != nil {
		order = m.chunk.transfer.compare(v.last.chunk.transfer)
	}
	switch {
	case v.isInstalling || order < 0 || m.to < v.r.log.id || !v.fits(m.chunk):
	case !v.isNeeded(m):
		v.answer(m, 0, v.r.log.synced)
	default:
		if order > 0 || v.has == nil {
			v.drop()
			v.has = map[uint64]bool{}
		}
		v.stage(m)
	}
}

// fits reports whether all rows are the shard's.
func (v *receiver) fits(k *chunk) bool {
	extents := extentsOf(v.r.state.prefix, k.keys, 0)
	return !slices.ContainsFunc(k.rows, func(r row) bool {
		return !slices.ContainsFunc(extents, func(e extent) bool { return e.from <= r.key && r.key < e.to })
	})
}

func (v *receiver) isNeeded(m *Message) bool {
	r, index := v.r, m.chunk.at.index
	return index > r.state.applied || index == r.state.applied && (r.log.hasDiverged || m.to > r.log.id)
}

func (v *receiver) stage(m *Message) {
	k, disc := *m.chunk, v.r.host.Disc
	if !v.has[k.number] {
		for _, r := range k.rows {
			disc.Queue(store.Op{Key: v.staging() + r.key, Value: r.value})
		}
		v.has[k.number], v.written = true, disc.Sync()
	}
	if k.isLast {
		v.total = int(k.number)
	}
	v.last, v.heard = *m, v.r.host.Now.Mono
	v.last.chunk, k.rows = &k, nil
	if len(v.has) != v.total { // the chunk that completes it is sent again until all is in place
		v.answer(m, k.number, v.written)
	}
}

func (v *receiver) answer(m *Message, number uint64, after store.Ticket) {
	v.r.sendAfter(after, Message{from: m.to, to: m.from, kind: receiptMessage, receipt: &receipt{m.chunk.transfer, number}})
}

// advance does what has waited for the disc. Raft has nothing ready.
func (v *receiver) advance() {
	switch {
	case !v.r.host.Disc.IsWritten(v.written):
	case v.isInstalling:
		v.isInstalling = false
		if v.r.start(); v.r.err == nil {
			v.r.tell(Installed, nil)
			v.answer(&v.last, 0, 0)
		}
	case v.total == 0 || len(v.has) < v.total:
	case v.isNeeded(&v.last):
		v.install(v.last.chunk)
	default:
		v.drop()
	}
}

func (v *receiver) install(k *chunk) {
	r, disc := v.r, v.r.host.Disc
	if view := r.View(); view != nil { // the replica keeps it, and serves local reads from it meanwhile
		view.Close()
	}
	r.pause()
	for _, e := range extentsOf(r.state.prefix, k.keys, 0) {
		disc.Queue(store.Op{Kind: store.Clear, Key: e.from, To: e.to})
	}
	disc.Queue(store.Op{Kind: store.Lift, Key: v.staging(), To: v.staging() + beyond})
	v.drop()
	if k.transfer.term > r.log.term {
		r.log.term, r.log.vote = k.transfer.term, 0
	}
	r.log.id, r.log.hasDiverged = v.last.to, false
	v.written, v.isInstalling = r.log.beginAfter(k.at), true
}

func (v *receiver) tick() {
	if v.has != nil && v.r.host.Now.Mono-v.heard > abandoned {
		v.drop()
	}
}

func (v *receiver) drop() {
	v.has, v.total = nil, 0
	v.r.host.Disc.Queue(clearing(v.staging()))
}

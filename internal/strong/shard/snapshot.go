package shard

// Snapshots.
//
// A member needs a snapshot if it is new, if the entries that it lacks have been truncated, or if
// its state is wrong (audit.go, fork.go). Either Raft asks for one, or the member does, in its
// greetings.
//
// A snapshot is the rows of the state machine at one applied index. It may be far larger than
// memory, so it does not go through the Raft library. The leader reads it from a View, and streams
// it in numbered chunks with a sliding window. The receiver acknowledges each chunk once it is on
// disk, and finally acknowledges the whole snapshot once it is installed (snapshot_receive.go).
// Unacknowledged chunks are resent.
//
// Transfers run one at a time, and are rate-limited to protect the leader's other work. The
// receiver must afterwards catch up from the log, so two rules ensure that it can: the leader sends
// at least twice as fast as its log grows, and lets the log exceed its limit by the size of the
// snapshot.

import (
	"cmp"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// transferID identifies one attempt to send a snapshot. Later attempts compare greater.
type transferID struct{ term, number uint64 }

func (a transferID) compare(b transferID) int {
	return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.number, b.number))
}

// chunk is a piece of a snapshot. Chunks are numbered from 1, and may arrive in any order.
type chunk struct {
	transfer transferID
	at       position
	keys     Span
	number   uint64
	isLast   bool
	rows     []row
	level    uint64 // the group's level
}

type row struct {
	key   string
	value []byte
}

func (r *row) code(c *codec.Coder) {
	codec.Bytes(c, &r.key)
	codec.Bytes(c, &r.value)
}

func (k *chunk) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&k.transfer.term, &k.transfer.number, &k.at.index, &k.at.term, &k.number, &k.level)
	k.keys.code(c)
	c.Bool(&k.isLast)
	codec.List(c, &k.rows, (*row).code)
}

func (k *chunk) size() (bytes int) {
	for _, r := range k.rows {
		bytes += len(r.key) + len(r.value)
	}
	return bytes
}

func (r *Replica) chunkBytes() int { return cmp.Or(r.host.Tuning.ChunkBytes, 512<<10) }

// stillInstalling is the number of a chunkAck that acknowledges nothing, and only keeps the sender
// from timing out.
const stillInstalling = math.MaxUint64

// chunkAck says that the chunk with this number is on disk. The number 0 acknowledges the whole
// snapshot: the replica has reached its index.
type chunkAck struct {
	transfer transferID
	number   uint64
}

func (r *chunkAck) code(c *codec.Coder) { c.Numbers(&r.transfer.term, &r.transfer.number, &r.number) }

// extent is the range [from, to) of keys in the store.
type extent struct{ from, to string }

// extentsOf returns the ranges that hold a shard's state, including the change log after a version.
func extentsOf(id ID, keys Span, after Version) []extent {
	prefix, data := id.rows(stateRows), id.dataPrefix()
	return []extent{
		{data + string(keys.From), data + string(keys.To)},
		{pageRow(prefix, after+1), prefix + prefixEnd}, // the change log sorts before the other state rows
	}
}

const (
	// window is the number of unacknowledged chunks in flight.
	window = 8
	// Without any response, chunks are resent minResends times. Giving up wastes what has been sent
	// so far, so every resendBytes of that earn one more resend, up to maxResends in total.
	minResends, maxResends = 3, 20
	resendBytes            = 64 << 20
)

// snapshotSender sends a leader's snapshots, to one member at a time.
type snapshotSender struct {
	r       *Replica
	waiting []uint64
	current *transfer
	count   uint64
	// budget is how many bytes may still be sent in this tick.
	budget int
	// logEnd is the log's end offset one tick ago.
	logEnd int64
	// recent are the transfers whose receivers may still be catching up with the log.
	recent []*transfer
}

type transfer struct {
	to          uint64
	head        chunk // the fields common to all chunks, and the latest chunk number
	view        *View
	left        []extent
	unconfirmed []*chunk
	heard       time.Duration
	resends     int
	// bytes is the total size of the chunks created so far.
	bytes int64
}

func (s *snapshotSender) request(id uint64) {
	if !slices.Contains(s.waiting, id) && (s.current == nil || s.current.to != id) {
		s.waiting = append(s.waiting, id)
	}
}

// truncationLimit lowers index to the point up to which the log may be truncated. The receiver of a
// snapshot needs the entries that follow the snapshot. These may exceed the log's size limit by the
// size of the snapshot. With a fixed limit, a large shard under steady writes could never gain a
// member.
func (s *snapshotSender) truncationLimit(index uint64) uint64 {
	for _, t := range s.recent {
		if has, missing, ok := s.backlog(t); ok && missing <= s.r.logBytes()+t.bytes {
			index = min(index, has)
		}
	}
	return index
}

// backlog returns the index after which a transfer's receiver needs entries, and their size. ok is
// false if they are already truncated, or the receiver is no longer a member.
func (s *snapshotSender) backlog(t *transfer) (has uint64, bytes int64, ok bool) {
	r := s.r
	if has = max(t.head.at.index, r.leading.progress(t.to).Match); has < r.log.base.index || !r.state.config.has(t.to) {
		return 0, 0, false
	}
	return has, r.log.bytesAfter(has), true
}

// isOver reports whether the log no longer needs to be retained for a transfer's receiver.
func (s *snapshotSender) isOver(t *transfer) bool {
	_, missing, _ := s.backlog(t)
	_, isUp := s.r.recent(t.to)
	isCatchingUp := isUp && missing > s.r.logBytes()
	return t != s.current && s.r.host.Now.Mono-t.heard > s.r.keepLog() && !isCatchingUp
}

func (s *snapshotSender) tick() {
	r, now := s.r, s.r.host.Now.Mono
	s.recent = slices.DeleteFunc(s.recent, s.isOver)
	s.budget = min(s.budget, 0) + r.host.snapshotBytesPerTick()
	s.budget += 2 * int(r.log.end-s.logEnd) // a transfer must outpace the log; see truncationLimit
	s.logEnd = r.log.end
	for _, m := range r.state.config.Members {
		if n, ok := r.recent(m.ID); ok && n.report.id != m.ID && r.state.config.has(m.ID) {
			s.request(m.ID)
		}
	}
	if s.current != nil {
		s.resend(s.current, now)
	}
	if i := slices.IndexFunc(s.waiting, s.mayReceive); s.current == nil && i >= 0 {
		s.begin(s.waiting[i], now)
		s.waiting = slices.Delete(s.waiting, i, i+1)
	}
	s.fill()
}

// mayReceive is false for a replica that reports having stopped. Sending to it would only delay the
// others.
func (s *snapshotSender) mayReceive(id uint64) bool {
	n, ok := s.r.recent(id)
	return !ok || !n.report.hasStopped
}

func (s *snapshotSender) begin(to uint64, now time.Duration) {
	state := s.r.state
	term, _ := s.r.log.Term(state.applied) // the log's base is never past the applied index
	s.count++
	s.r.host.numTransfers++
	s.current = &transfer{
		to: to, view: s.r.View(), left: extentsOf(state.id, state.keys, state.compacted), heard: now,
		head: chunk{transfer: transferID{s.r.log.term, s.count}, at: position{state.applied, term}, keys: state.keys, level: state.level},
	}
	s.recent = append(slices.DeleteFunc(s.recent, func(t *transfer) bool { return t.to == to }), s.current)
}

// resend resends overdue chunks, or gives up the transfer.
func (s *snapshotSender) resend(t *transfer, now time.Duration) {
	switch {
	case len(t.unconfirmed) == 0 && len(t.left) > 0: // held back only by the rate limit
		t.heard = now
	case now-t.heard < s.r.host.RetryTimeout(t.unconfirmedBytes()):
	case t.resends >= min(minResends+int(t.bytes/resendBytes), maxResends):
		s.end(raft.SnapshotFailure)
	default:
		t.heard = now
		t.resends++
		for _, k := range t.unconfirmed {
			s.send(k)
		}
	}
}

func (s *snapshotSender) fill() {
	for t := s.current; t != nil && len(t.left) > 0 && s.hasRoom(t) && s.budget > 0; {
		k, err := t.next(s.r.chunkBytes())
		if err != nil {
			s.r.host.Disc.Fail(err)
			return
		}
		t.unconfirmed = append(t.unconfirmed, k)
		t.bytes += int64(k.size())
		s.send(k)
	}
}

func (s *snapshotSender) send(k *chunk) {
	s.budget -= k.size()
	s.r.send(Message{to: s.current.to, kind: chunkMessage, chunk: k})
}

func (s *snapshotSender) handleAck(r *chunkAck) {
	t := s.current
	if t == nil || t.head.transfer != r.transfer {
		return
	}
	t.heard, t.resends = s.r.host.Now.Mono, 0
	if r.number == 0 {
		if n, ok := s.r.peers[t.to]; ok { // its latest greeting still requests a snapshot
			n.report = Report{id: t.to}
			s.r.peers[t.to] = n
		}
		// Raft would resume at the index at which it requested the snapshot. That may be earlier
		// than the snapshot that was sent, and already truncated, so Raft would request one
		// snapshot after another.
		_ = s.r.raft.Step(&pb.Message{ // see Replica.step
			Type: pb.MsgAppResp.Enum(), From: new(t.to), To: new(s.r.log.id), Term: new(t.head.transfer.term), Index: new(t.head.at.index),
		})
		s.end(raft.SnapshotFinish)
		return
	}
	t.unconfirmed = slices.DeleteFunc(t.unconfirmed, func(k *chunk) bool { return k.number == r.number })
	s.fill()
}

func (s *snapshotSender) end(status raft.SnapshotStatus) {
	s.r.raft.ReportSnapshot(s.current.to, status)
	s.close()
}

func (s *snapshotSender) close() {
	if t := s.current; t != nil {
		t.view.Close()
		s.r.host.numTransfers--
		s.current, t.view, t.unconfirmed = nil, nil, nil
	}
}

// next reads the next chunk.
func (t *transfer) next(room int) (*chunk, error) {
	t.head.number++
	k := t.head
	for room > 0 && len(t.left) > 0 {
		var unreadable error
		err := t.view.rows.Scan(t.left[0].from, t.left[0].to, store.Ascending, func(key string, value []byte) bool {
			value, unreadable = t.view.snapshotRow(key, value)
			k.rows = append(k.rows, row{key, value})
			room -= len(key) + len(value)
			return room > 0 && unreadable == nil
		})
		switch err = cmp.Or(err, unreadable); {
		case err != nil:
			return nil, err
		case room > 0:
			t.left = t.left[1:]
		default:
			t.left[0].from = k.rows[len(k.rows)-1].key + "\x00"
		}
	}
	k.isLast = len(t.left) == 0
	return &k, nil
}

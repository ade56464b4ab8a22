package shard

// The Raft log and its compaction.
//
// The log is stored one row per entry. It is synced ahead of the state machine: entries and votes
// are made durable immediately, while the state follows every few seconds, and is rebuilt from the
// log after a crash.
//
// The state on disk serves as the snapshot, so compaction only has to delete entries. On each tick,
// Replica.truncate drops applied entries that are:
//
//   - older than Tuning.KeepLog;
//   - older than a quarter of that, if every member has applied them and the log is large; or
//   - the oldest ones of a log that exceeds Tuning.LogBytes.
//
// A leader also keeps the entries that the receiver of a snapshot will need (snapshot.go), and the
// change log must first copy any values that it still refers to (changelog.go).
//
// Invariant: entries are deleted only in the same batch as the state that replaces them, so the
// log's base is never past the applied index on disk.

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

const (
	// cacheBytes is how much of the already applied log is kept in memory.
	cacheBytes = 16 << 20
	// defaultLogBytes exceeds the default size of the change log, because pages must copy their
	// values out of every entry that is dropped before them.
	defaultLogBytes = 96 << 20
	// smallLogBytes is the log size below which entries are always kept for the whole of
	// Tuning.KeepLog.
	smallLogBytes = 1 << 20
	// entryOverhead is the size charged for an entry in addition to its data: its key, header and
	// slot.
	entryOverhead = 64
)

// position identifies an entry of the log.
type position struct{ index, term uint64 }

// hardState is the replica's own durable state: Raft's HardState, its identity and the start of its
// log. It is not part of snapshots.
type hardState struct {
	group              Group
	id                 uint64
	term, vote, commit uint64
	// base is the position just before the first entry of the log.
	base position
	// hasDiverged says that the state machine cannot be trusted until a snapshot replaces it.
	hasDiverged bool
}

func (s *hardState) code(c *codec.Coder) {
	c.Format(format)
	s.group.code(c)
	c.Numbers(&s.id, &s.term, &s.vote, &s.commit, &s.base.index, &s.base.term)
	c.Bool(&s.hasDiverged)
}

// log stores the Raft log. An entry stays in memory at least until it is applied, by which time it
// can be read back from the store.
type log struct {
	hardState
	disk  *store.Buffer
	slots []slot // one for each entry after base
	// uncached is the index after which all entries are in memory. cached is the total size of
	// those entries.
	uncached uint64
	cached   int
	// end is the offset of the next entry.
	end int64
	// synced is the ticket of the latest sync. Once the store has written it, all entries and votes
	// so far are durable.
	synced store.Ticket
}

type slot struct {
	term  uint64
	since time.Duration
	// offset is the total size of all earlier entries, counted from an arbitrary start.
	offset int64
	entry  *pb.Entry
}

func (l *log) load(now time.Duration) error {
	l.slots, l.cached = nil, 0
	var gap error
	err := scanRows(l.disk, l.row(l.base.index+1), l.group.Shard.rows(logRows)+prefixEnd, store.Ascending, codeEntry, func(_ string, e *pb.Entry) bool {
		if e.GetIndex() != l.last()+1 {
			gap = fmt.Errorf("entry %d is missing: %w", l.last()+1, ErrBrokenLog)
		}
		l.add(e, now).entry = nil
		return gap == nil
	})
	l.uncached = l.last()
	if err != nil {
		return err
	}
	return gap
}

func (l *log) row(index uint64) string { return l.group.Shard.rows(logRows) + ordered(index) }

func (l *log) last() uint64 { return l.base.index + uint64(len(l.slots)) }

func (l *log) at(index uint64) *slot { return &l.slots[index-l.base.index-1] }

func (l *log) add(e *pb.Entry, now time.Duration) *slot {
	l.slots = append(l.slots, slot{e.GetTerm(), now, l.end, e})
	l.end += int64(len(e.Data)) + entryOverhead
	return l.at(l.last())
}

// bytesAfter returns the size of the entries after index, which must not be before the base.
func (l *log) bytesAfter(index uint64) int64 {
	if index >= l.last() {
		return 0
	}
	return l.end - l.at(index+1).offset
}

func (l *log) has(p position) bool {
	term, err := l.Term(p.index)
	return err == nil && term == p.term
}

func (l *log) save() {
	l.disk.QueueAhead(store.Op{Key: l.group.Shard.rows(replicaRows), Value: codec.Encode(l.code)})
}

// sync makes the hard state durable, together with all pending changes to the state machine.
func (l *log) sync() {
	l.save()
	l.synced = l.disk.Sync()
}

// write handles a MsgStorageAppend. A change of the commit index alone is not written.
func (l *log) write(m *pb.Message, now time.Duration) {
	mustSync := len(m.Entries) > 0
	if m.Term != nil {
		mustSync = mustSync || m.GetTerm() != l.term || m.GetVote() != l.vote
		l.term, l.vote, l.commit = m.GetTerm(), m.GetVote(), m.GetCommit()
	}
	for _, e := range m.Entries {
		l.cutFrom(e.GetIndex())
		l.add(e, now)
		l.cached += len(e.Data)
		l.disk.QueueAhead(store.Op{Key: l.row(e.GetIndex()), Value: headOf(e), Tail: e.Data})
	}
	if mustSync {
		l.save()
		l.synced = l.disk.SyncAhead()
	}
}

// cutFrom removes the entries from index on.
func (l *log) cutFrom(index uint64) {
	if index > l.last() {
		return
	}
	l.disk.QueueAhead(store.Op{Kind: store.Clear, Key: l.row(index), To: l.row(l.last() + 1)})
	l.end = l.at(index).offset
	for l.last() >= index {
		l.cached -= len(l.at(l.last()).entry.GetData())
		l.slots = l.slots[:len(l.slots)-1]
	}
	l.uncached = min(l.uncached, l.last())
}

// beginAfter makes the committed position p the base of the log. If the log contains p, the entries
// after it are kept, because they may have been acknowledged to a leader. The change is written in
// one batch with the state that replaces the dropped entries, and the ticket is for that batch.
func (l *log) beginAfter(p position) store.Ticket {
	if !l.has(p) {
		l.cutFrom(l.base.index + 1)
	}
	end := min(p.index, l.last())
	l.evict(end, -1)
	l.disk.QueueAhead(store.Op{Kind: store.Clear, Key: l.row(l.base.index + 1), To: l.row(end + 1)})
	l.slots = slices.Delete(l.slots, 0, int(end-l.base.index))
	l.base, l.uncached, l.commit = p, max(l.uncached, p.index), max(l.commit, p.index)
	l.save()
	return l.disk.Sync()
}

// evict drops entries from memory, oldest first, until the cache is no larger than the given size.
// It keeps the entries after index upTo.
func (l *log) evict(upTo uint64, bytes int) {
	for l.uncached < upTo && l.cached > bytes {
		l.uncached++
		s := l.at(l.uncached)
		l.cached -= len(s.entry.GetData())
		s.entry = nil
	}
}

// expired returns the index of the last entry that has outlived the retention time keep, but at
// most upTo. So that the log is truncated in batches, it returns the base until the oldest entry is
// a quarter older than the retention time.
func (l *log) expired(upTo uint64, now, keep time.Duration) uint64 {
	if upTo <= l.base.index || now-l.slots[0].since < keep+keep/4 {
		return l.base.index
	}
	end := l.base.index + 1
	for end < upTo && now-l.at(end+1).since >= keep {
		end++
	}
	return end
}

// excess returns the last entry to drop if the log is larger than limit, and otherwise the base. It
// frees a quarter of the limit, because each truncation also writes all pending changes of the state.
// It frees only an eighth if the change log might still refer to that quarter.
func (l *log) excess(limit, changeLogBytes int64) uint64 {
	if l.bytesAfter(l.base.index) <= limit {
		return l.base.index
	}
	keep := limit - limit/4
	if keep <= changeLogBytes {
		keep = limit - limit/8
	}
	n := sort.Search(len(l.slots), func(i int) bool { return l.end-l.slots[i].offset <= keep })
	return l.base.index + uint64(n)
}

// FirstIndex implements raft.Storage.
func (l *log) FirstIndex() (uint64, error) { return l.base.index + 1, nil }

// LastIndex implements raft.Storage.
func (l *log) LastIndex() (uint64, error) { return l.last(), nil }

// Term implements raft.Storage.
func (l *log) Term(index uint64) (uint64, error) {
	switch {
	case index < l.base.index:
		return 0, raft.ErrCompacted
	case index == l.base.index:
		return l.base.term, nil
	case index > l.last():
		return 0, raft.ErrUnavailable
	default:
		return l.at(index).term, nil
	}
}

// Entries implements raft.Storage.
func (l *log) Entries(from, to, maxBytes uint64) ([]*pb.Entry, error) {
	if from <= l.base.index {
		return nil, raft.ErrCompacted
	}
	var entries []*pb.Entry
	for bytes := uint64(0); from < to; from++ {
		e, err := l.entry(from)
		if err != nil {
			panic(halt{err})
		}
		if bytes += uint64(len(e.Data)) + 16; bytes > maxBytes && len(entries) > 0 {
			break
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func (l *log) entry(index uint64) (*pb.Entry, error) {
	if e := l.at(index).entry; e != nil {
		return e, nil
	}
	return readEntry(l.disk, l.group.Shard, index)
}

// dataAt returns the data of an entry that a change log page refers to.
func (l *log) dataAt(index uint64) ([]byte, error) {
	if index <= l.base.index || index > l.last() {
		return nil, fmt.Errorf("entry %d is missing: %w", index, ErrBrokenLog)
	}
	e, err := l.entry(index)
	return e.GetData(), err
}

func readEntry(rows store.Reader, id ID, index uint64) (e *pb.Entry, err error) {
	err = readRow(rows, id.rows(logRows)+ordered(index), func(c *codec.Coder) { codeEntry(&e, c) })
	return e, err
}

// truncate compacts the log, at most up to index upTo. It drops entries that are too old, that no
// member needs, or that make the log too large.
func (r *Replica) truncate(upTo uint64) {
	l := &r.log
	excess := l.excess(r.logBytes(), int64(r.state.rules.ChangeLogBytes))
	upTo = max(l.expired(upTo, r.host.Now.Mono, r.keepLog()), r.unneeded(upTo), min(upTo, excess))
	if upTo > l.base.index {
		upTo = r.state.inlineValues(l, upTo, maxFillBytes)
	}
	if upTo > l.base.index {
		l.beginAfter(position{upTo, l.at(upTo).term})
	}
}

// unneeded returns the last entry, at most upTo, that every member has applied and that is older
// than a quarter of the usual retention time. It returns the base if the log is small, or if values
// are about to be discarded and would only be copied into the change log in vain.
func (r *Replica) unneeded(upTo uint64) uint64 {
	l := &r.log
	if l.bytesAfter(l.base.index) < smallLogBytes || !r.state.discards.isEmpty() {
		return l.base.index
	}
	for _, m := range r.state.config.Members {
		n, isUp := r.recent(m.ID)
		if !isUp {
			return l.base.index
		}
		upTo = min(upTo, n.report.applied)
	}
	return l.expired(upTo, r.host.Now.Mono, r.keepLog()/4)
}

func (r *Replica) keepLog() time.Duration { return cmp.Or(r.host.Tuning.KeepLog, 2*time.Minute) }

func (r *Replica) logBytes() int64 { return int64(cmp.Or(r.host.Tuning.LogBytes, defaultLogBytes)) }

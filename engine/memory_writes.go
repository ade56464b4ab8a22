package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/memindex"
	"github.com/kvnode/kvnode/kv"
)

// The refusal of writes when memory is short; see the overview in memory.go.
//
// The check runs under the partitions' locks, just before the writes are applied. So no way to write can
// bypass it, and it knows exactly what a write replaces.

// growth says what a write does to the memory, from the most harmless kind on.
type growth int

const (
	// freesMemory is a delete, the resolution of a conflict, or a write that neither enlarges its key nor
	// keeps the old value. It is always admitted.
	freesMemory growth = iota
	// maintainsKey is a change of an expiry time, a Redis command that removes something, or a resolution that
	// is larger than its siblings. It may use the margin beyond the reserve.
	maintainsKey
	// replacesValue does not enlarge its key, but keeps the old value until all members have the new one. It
	// may use half of the reserve.
	replacesValue
	// addsData is any other write. It is refused while a member is full.
	addsData
)

// expiryBytes bounds the header in which a Redis value has its expiry time.
const expiryBytes = 64

// errEvicting refuses a write, to any table, for which caches have yet to make room.
var errEvicting = fmt.Errorf("%w: memory is short until caches have evicted keys", kv.ErrOverloaded)

func errEvictingAt(members ...string) error {
	return fmt.Errorf("%w (at %s): nothing was written, try again", errEvicting, joinNames(slices.Clone(members)))
}

func errMemoryFull(members ...string) error {
	return fmt.Errorf("%w (at %s): delete keys, drop a table, or raise --max-memory there", kv.ErrMemoryFull, joinNames(slices.Clone(members)))
}

// withAbsentMembers adds to a refusal that memory is kept for members that are down, if it is. It does not
// advise to forget them while another member lacks data.
func (sh *sharedState) withAbsentMembers(v *clusterView, refused error) error {
	if !sh.store.memory.keepsBases.Load() || !v.hasAbsentMembers() || v.memoryState&memoryExhausted != 0 || len(v.exhaustedPeers) > 0 {
		return refused
	}
	return fmt.Errorf("%w; tables with a handler also keep overwritten values for members that are down (%s): "+
		"start them, or 'kvnode cluster forget' them if gone permanently", refused, v.disconnected(v.known))
}

// errTooLargeForMemory refuses something that would take the data from below their share to far above it.
func (sh *sharedState) errTooLargeForMemory(what string, needed, free int64) error {
	return errTooLargeAt(sh.cfg.Name, what, needed, free)
}

func errTooLargeAt(member, what string, needed, free int64) error {
	return fmt.Errorf("%w (%s needs about %d MiB, and %s has %d MiB left for data): delete keys, drop a table, or raise --max-memory there",
		kv.ErrMemoryFull, what, (needed+1<<20-1)>>20, member, max(free, 0)>>20)
}

// writeCeiling returns the size of the data that no client's write may exceed by adding to them. The other
// half of the reserve is only for replication.
func (sh *sharedState) writeCeiling() int64 { return sh.cfg.Memory.DataShare() + sh.reserveBytes()/2 }

// memoryOfWrites returns about the most that writes add to the data.
func memoryOfWrites(ws []replica.Write) (n int64) {
	for i := range ws {
		n += int64(len(ws[i].Key) + len(ws[i].Value) + forkBytes(ws[i].Fork) + ws[i].Author.Bytes() + replica.KeyBytes)
	}
	return n
}

// checkMemoryLocked refuses writes for which there is no room. parts are their locked partitions.
func (sh *sharedState) checkMemoryLocked(t *table, ws []replica.Write, parts []*partition) error {
	v := sh.published.Load()
	if sh.cfg.Memory.Bytes() == 0 && len(v.fullPeers)+len(v.exhaustedPeers) == 0 {
		return nil
	}
	size := memoryOfWrites(ws)
	refused := sh.checkRoom(v, t, size, 0)
	if refused == nil {
		return sh.chargeLocked(v, t, ws, parts, size)
	}
	return sh.admitWithoutRoomLocked(v, t, ws, refused)
}

// chargeLocked counts large writes before they are applied, and checks again, so that concurrent ones
// cannot all take the same room. Unlocking the partitions corrects the estimate.
func (sh *sharedState) chargeLocked(v *clusterView, t *table, ws []replica.Write, parts []*partition, size int64) error {
	last := &parts[len(parts)-1].memory // which is unlocked last
	if size <= 2*maxGranule || last.account == nil {
		return nil
	}
	last.add(replica.Memory{Data: size})
	if refused := sh.checkRoom(v, t, size, size); refused != nil {
		last.add(replica.Memory{Data: -size})
		return sh.admitWithoutRoomLocked(v, t, ws, refused)
	}
	return nil
}

// checkRoom refuses to add size bytes to a table, of which charged are counted already.
func (sh *sharedState) checkRoom(v *clusterView, t *table, size, charged int64) error {
	data, share := sh.dataBytes()-charged, sh.cfg.Memory.DataShare()
	isShort := v.memoryState&memoryExhausted != 0 || t.isReplicated() && len(v.fullPeers)+len(v.exhaustedPeers) > 0
	if !isShort && data <= share-size {
		return nil
	}
	permanent := sh.dataBytes() - sh.evictableBytes()
	if !t.evicts() {
		permanent -= charged
	}
	var full []string
	if permanent >= share || v.memoryState.isFullAndExhausted() {
		full = []string{sh.cfg.Name}
	}
	if t.isReplicated() {
		full = append(full, v.fullPeers...)
	}
	switch {
	case len(full) > 0:
		return sh.withAbsentMembers(v, errMemoryFull(full...))
	case permanent > sh.writeCeiling()-size:
		return sh.errTooLargeForMemory("this write", size, share-permanent)
	case t.isReplicated() && len(v.exhaustedPeers) > 0:
		return errEvictingAt(v.exhaustedPeers...)
	case isShort || data > sh.writeCeiling()-size:
		return errEvictingAt(sh.cfg.Name)
	}
	return nil
}

// admitWithoutRoomLocked admits the writes if none of them adds data, and returns refused otherwise.
func (sh *sharedState) admitWithoutRoomLocked(v *clusterView, t *table, ws []replica.Write, refused error) error {
	worst := freesMemory
	for i := 0; i < len(ws) && worst < addsData; i++ {
		worst = max(worst, t.growthLocked(&ws[i]))
	}
	switch {
	case worst == freesMemory,
		worst == maintainsKey && sh.reserveLeft(sh.marginBytes()) > 0,
		worst == replacesValue && sh.mayUseReserve(v, t, 0):
		return nil
	}
	return refused
}

// mayUseReserve reports whether a client may add size bytes to the first half of the reserve.
func (sh *sharedState) mayUseReserve(v *clusterView, t *table, size int64) bool {
	return sh.dataBytes() <= sh.writeCeiling()-size && v.memoryState&memoryExhausted == 0 && (!t.isReplicated() || len(v.exhaustedPeers) == 0)
}

func (t *table) growthLocked(w *replica.Write) growth {
	switch _, isSpilled := t.partition(w.Key).rep.Spilled(w.Key); {
	case isSpilled && isRemoval(*w): // the value comes back, and stays until all members have the delete
		return maintainsKey
	case isRemoval(*w):
		return freesMemory
	}
	old := t.partition(w.Key).rep.Replaced(w)
	more := len(w.Value) - old.Bytes
	if w.Fork != nil {
		more = forkBytes(&replica.Fork{Siblings: w.Fork.Siblings}) - old.Bytes
	}
	isExpiryChange := w.Ends != old.Last.Ends && t.isSameValue(w.Value, old.Last.Value)
	switch {
	case old.NumValues == 0, w.Fork != nil && (more > 0 || len(w.Fork.Siblings) > old.NumVersions):
		return addsData
	case w.Fork != nil:
		return maintainsKey
	case more <= 0 && (old.NumVersions > 1 || w.OmitsAncestry && !t.isThreeWay()):
		return freesMemory
	case old.NumVersions > 1, isExpiryChange, more < 0 && t.hasTypedValues():
		return maintainsKey
	case more <= 0:
		return replacesValue
	}
	return addsData
}

// isSameValue reports whether two values are equal, apart from the header of a Redis value.
func (t *table) isSameValue(a, b []byte) bool {
	if !t.hasTypedValues() {
		return bytes.Equal(a, b)
	}
	n := max(max(len(a), len(b))-expiryBytes, 0)
	return n <= min(len(a), len(b)) && bytes.Equal(a[len(a)-n:], b[len(b)-n:])
}

func isRemoval(w replica.Write) bool { return w.Delete || w.IsRemoval }

// checkNewKey refuses early, before its value is stored elsewhere, a write that would add a key.
func (sh *sharedState) checkNewKey(t *table, key string) error {
	if !replica.IsAbsent(t.partition(key).versions(key)) {
		return nil
	}
	return sh.checkRoom(sh.published.Load(), t, int64(len(key)+replica.KeyBytes), 0)
}

// indexSample is the number of keys in each partition from which the size of an index is estimated.
const indexSample = 32

// checkRoomForIndex refuses a new index whose rows would not fit.
func (sh *sharedState) checkRoomForIndex(t *table, x kv.Index) error {
	if _, exists := t.findIndex(x.Field); exists {
		return nil
	}
	var size int64
	for _, p := range t.parts {
		size += p.estimateIndex(memindex.Define(x))
	}
	if err := sh.checkRoom(sh.published.Load(), t, 0, 0); err != nil && !errors.Is(err, errEvicting) {
		return err
	}
	if free := sh.cfg.Memory.DataShare() - sh.fixedDataBytes(); size > free {
		return sh.errTooLargeForMemory("the index", size, free)
	}
	return nil
}

func (p *partition) estimateIndex(d memindex.Definition) int64 {
	var numSampled, sum int64
	for c := (cursor{p: p, walk: (*replica.Replica).Behind}); numSampled < indexSample && c.more(); {
		key := c.take()
		if versions := p.versions(key); !replica.IsAbsent(versions) {
			sum += d.Estimate([]memindex.Document{{Key: key, Value: versions[0].Value}}, 1)
			numSampled++
		}
	}
	return sum * int64(p.numKeys()) / max(numSampled, 1)
}

// roomForIndexes returns how much the rows of indexes may grow. An index is defined for the whole cluster, so
// it may use the reserve, like the data of other members.
func (sh *sharedState) roomForIndexes() int64 {
	if sh.cfg.Memory.Bytes() == 0 {
		return math.MaxInt64 / 2
	}
	return sh.reserveLeft(0) + sh.evictableBytes()
}

// Room implements memindex.Source.
func (s indexSource) Room() int64 { return s.e.shared.roomForIndexes() }

// catchUpIndex brings one partition of an index up to date, as far as there is room.
func (e *Engine) catchUpIndex(ctx context.Context, t *table, x index, partition int) error {
	a := &e.shared.store.memory
	before := x.Bytes()
	err := x.CatchUp(ctx, partition, indexSource{e, t, t.parts[partition]})
	if x.Bytes()-before > a.granule.Load() {
		e.shared.store.countIndexes()
	}
	if errors.Is(err, memindex.ErrNoRoom) {
		a.isIndexWaiting.Store(true)
		err = errMemoryFull(e.shared.cfg.Name)
	}
	if err != nil {
		return fmt.Errorf("update the index: %w", err)
	}
	return nil
}

// isNearlyFull reports whether members of this node's size may be full.
func (sh *sharedState) isNearlyFull() bool {
	return sh.dataBytes() >= sh.cfg.Memory.DataShare()-sh.reserveBytes()/4
}

// admitRestoredLocked is checkMemoryLocked for a batch of a restore. That may use half of the reserve, since the
// backup of a full cluster must fit into one of the same size, whichever member is the smallest.
func (sh *sharedState) admitRestoredLocked(t *table, ws []replica.Write) error {
	v, size := sh.published.Load(), memoryOfWrites(ws)
	lacksRoom := func(p peerView) bool {
		return p.memoryState&memoryFull != 0 && sh.dataBytes()-sh.evictableBytes() > p.writeCeiling-size
	}
	if (sh.isNearlyFull() || len(v.fullPeers) > 0 && !slices.ContainsFunc(v.peers, lacksRoom)) && sh.mayUseReserve(v, t, size) {
		return nil
	}
	return sh.checkRoom(v, t, size, 0)
}

// Replication at the end of the reserve; see the overview in memory.go.
//
// A node takes its peers' data until its reserve is used up. Beyond that:
//
//   - It skips the objects of a mutation frame that add data, and does not acknowledge them.
//   - It abandons a transfer at the first chunk that does not fit, and keeps what it has merged. The
//     partition is then stalled, and is not transferred again until there is room.
//   - It still takes the catalogue, and whatever frees memory. A delete can take a little, since its context
//     is stored while the clock has a gap, so there is a margin for that.
//
// That alone could leave a node stuck. If it has missed the deletes that made room at its peers, only a
// complete transfer removes those keys, and a transfer adds keys before it removes any. So a peer adds the
// sizes of its partitions to its answer to an exhausted node's probe. If the peer has everything that this
// node has of a partition, a transfer makes the two equal. If that size fits, the transfer is started, and
// may temporarily exceed the reserve by half.
//
// A node that has refused something is stale. As a home node, it would acknowledge the delete of a key that
// only the client's node has, and the key would survive. So it is not chosen as a home. If all members are
// stale, each decides the writes of its own clients on its own copy, as in a network split.

const (
	// stallRetry is how long a stalled partition waits before it is tried again without a reason.
	stallRetry = time.Minute
	// shrinkRetry is how long it waits for a transfer that should fit, and how long a node that is not full
	// stays exhausted because of an object that is larger than the reserve.
	shrinkRetry = 5 * time.Second
	// sizeIndex is added to the Index of a partitionEqual whose Hash is the partition's memory instead.
	sizeIndex = Partitions
)

// reserveState is what a node has refused to take. It belongs to the step.
type reserveState struct {
	// needed is the room at which the node tries again, or 0 if it has refused nothing. since is when it
	// last did.
	needed int64
	since  time.Time
	// stalled has the time at which the last transfer of each partition was abandoned for lack of room.
	stalled map[catalogue.PartitionID]time.Time
}

// marginBytes is how far deletes and the like may take the data beyond the reserve.
func (sh *sharedState) marginBytes() int64 { return sh.reserveBytes() / 8 }

// reserveLeft returns how much the data may grow until they exceed the reserve by the margin. A node whose
// limit was lowered, or that was started with too much data, may be far beyond that. The margin then counts
// from the least that its tables have had since.
func (sh *sharedState) reserveLeft(margin int64) int64 {
	if sh.cfg.Memory.Bytes() == 0 {
		return math.MaxInt64 / 2
	}
	left := sh.cfg.Memory.DataShareWithReserve() - sh.dataBytes()
	if a := &sh.store.memory; margin > 0 {
		return margin + max(left, min(a.floor.Load()-a.data.Load(), 0))
	}
	return left
}

// intake decides which of a peer's objects fit.
type intake struct {
	// room is what is left for new data, and margin for anything else.
	room, margin int64
	// isRequested lets new data use the margin. They are needed to decide a write or to resolve a conflict.
	isRequested bool
	// needed is the size of the largest object that did not fit.
	needed int64
}

func (en *env) newIntake() intake {
	return intake{room: en.shared.reserveLeft(0), margin: en.shared.reserveLeft(en.shared.marginBytes())}
}

// fitsAll reports whether a delta of that encoded size is too small to be worth a closer look. Even a small one may
// bring spilled values back.
func (in *intake) fitsAll(p *partition, d replica.Delta, encodedBytes int) bool {
	return !p.spill.isOn.Load() && int64(2*(encodedBytes+d.ExpandedBytes())+4*replica.KeyBytes*len(d.Objects)) <= in.room
}

func (in *intake) take(object replica.MergeCost) bool {
	fits := object.Bytes == 0 || object.Bytes <= in.room || in.margin > 0 && (in.isRequested || !object.AddsData)
	if fits {
		in.room, in.margin = in.room-object.Bytes, in.margin-object.Bytes
	} else {
		in.needed = max(in.needed, object.Bytes)
	}
	return fits
}

// keepFitting removes the objects that do not fit from a delta, and reports whether it has kept all.
func (r *repairs) keepFitting(p *partition, d *replica.Delta, encodedBytes int, isRequested bool) bool {
	in := r.newIntake()
	if in.isRequested = isRequested; p == r.shared.store.catalogue || in.fitsAll(p, *d, encodedBytes) {
		return true
	}
	p.view(func(rep *replica.Replica) {
		d.Objects = slices.DeleteFunc(d.Objects, func(o replica.Packed) bool { return !in.take(rep.MergeCost(&o, d.Base)) })
	})
	r.noteRefused(in.needed)
	return in.needed == 0
}

// roomNeeded returns 0 if a chunk fits, and otherwise the room that it needs. It modifies nothing.
func (r *repairs) roomNeeded(t *transfer, d replica.Delta) (needed int64) {
	in := r.newIntake()
	if t.finalBytes > 0 {
		in.room = r.shared.reserveLeft(r.shared.reserveBytes() / 2)
	}
	if t.p == r.shared.store.catalogue || in.fitsAll(t.p, d, len(t.chunk.Answer)) {
		return 0
	}
	t.p.view(func(rep *replica.Replica) {
		for i := range d.Objects {
			object := rep.MergeCost(&d.Objects[i], d.Base)
			needed += object.Bytes
			in.take(object)
		}
	})
	if in.needed == 0 {
		return 0
	}
	return needed
}

// mayMergeAtOnce reports whether the chunks fit even though their merges do not see each other.
func (r *repairs) mayMergeAtOnce(transfers []*transfer) bool {
	const expansion = 64 // of the smallest objects
	room := r.shared.reserveLeft(0)
	for _, t := range transfers {
		if t.chunk == nil {
			continue
		}
		if replica.AnswerHasPatches(t.chunk.Answer) {
			return false
		}
		room -= int64(len(t.chunk.Answer) + expansion*min(len(t.chunk.Answer), chunkBytes))
	}
	return room >= 0
}

// noteRefused makes the node exhausted, unless needed is 0. It then waits for some more room than that, so
// that it does not start all transfers again for each key that is deleted.
func (r *repairs) noteRefused(needed int64) {
	if needed > 0 {
		r.reserve.needed, r.reserve.since = max(r.reserve.needed, needed, r.shared.marginBytes()), r.now
	}
}

// stall abandons a transfer whose chunk needs more room than there is.
func (r *repairs) stall(t *transfer, needed int64) {
	r.sendFinalAck(t) // or its chunk would stay in the peer's window
	r.endTransfer(t, false)
	if r.noteRefused(needed); r.reserve.stalled == nil {
		r.reserve.stalled = map[catalogue.PartitionID]time.Time{}
	}
	r.reserve.stalled[t.p.id] = r.now
	r.boot.noteRefused(t.p)
}

var errIncompleteCopy = errors.New("this node starts to serve an incomplete copy of the table, because it had no memory for the rest, " +
	"and no member that has it is ready: raise --max-memory and start those members, or restore a backup if the table was in their memory")

func (b *boot) noteRefused(p *partition) {
	if b.ready {
		return
	}
	if b.refused == nil {
		b.refused = map[catalogue.PartitionID]struct{}{}
	}
	b.refused[p.id] = struct{}{}
}

// reportIncomplete raises an alarm for each table that a node has had no room for, and has not completed
// by the time that it becomes ready.
func (b *boot) reportIncomplete() {
	isIncomplete := func(p *partition) bool {
		_, wasRefused := b.refused[p.id]
		return wasRefused && b.pulled[p].IsZero()
	}
	for _, t := range b.shared.store.tablesWhere(func(t *table) bool { return !t.evicts() && slices.ContainsFunc(t.parts[:], isIncomplete) }) {
		b.shared.report(Event{Kind: EventAlarm, Table: t.name, Err: errIncompleteCopy})
	}
	b.refused = nil
}

// checkReserve resumes repair once there is room.
func (r *repairs) checkReserve() {
	s := &r.reserve
	if s.needed == 0 {
		return
	}
	maps.DeleteFunc(s.stalled, func(_ catalogue.PartitionID, at time.Time) bool { return r.now.Sub(at) >= stallRetry })
	if r.shared.reserveLeft(0) >= s.needed || r.shared.dataBytes() < r.shared.cfg.Memory.DataShare() && r.now.Sub(s.since) >= shrinkRetry {
		*s = reserveState{}
		r.syncSoon()
	}
}

func (r *repairs) isStalled(p *partition) bool {
	_, is := r.reserve.stalled[p.id]
	return is
}

// withSizes adds the memory of the differing partitions to the answer to a probe, if its receiver is
// exhausted.
func (r *repairs) withSizes(answer clocksFrame, to clock.Actor, parts []*partition) clocksFrame {
	if p := r.members.peers[to]; p != nil && p.hello.MemoryState&memoryExhausted != 0 {
		for _, pc := range answer.Clocks {
			answer.Equal = append(answer.Equal, partitionEqual{Index: sizeIndex + pc.Index, Hash: uint64(parts[pc.Index].memoryBytes())})
		}
	}
	return answer
}

// maybeShrink starts the transfer of a stalled partition if its result is known to fit. f is the peer's answer
// to a probe, and theirs is its clock of the partition.
func (r *repairs) maybeShrink(from clock.Actor, p *partition, theirs clock.Clock, f clocksFrame) {
	stalledAt, isStalled := r.reserve.stalled[p.id]
	if !isStalled || r.now.Sub(stalledAt) < shrinkRetry || r.incoming[p.id] != nil {
		return
	}
	at := slices.IndexFunc(f.Equal, func(e partitionEqual) bool { return e.Index == sizeIndex+p.id.Index })
	if ours := p.clock(); at < 0 || !theirs.Covers(ours) || ours.Covers(theirs) {
		return
	}
	size := 1 + int64(min(f.Equal[at].Hash, math.MaxInt64/2))
	var running int64
	for _, t := range r.incoming {
		running += t.finalBytes
	}
	if size > 1+p.memoryBytes()+max(r.shared.reserveLeft(0), 0) || running > 0 && running+size > r.shared.reserveBytes()/2 {
		return
	}
	delete(r.reserve.stalled, p.id)
	if r.startTransfer(from, p, false); r.incoming[p.id] != nil {
		r.incoming[p.id].finalBytes = size
	}
}

// isExcused reports whether a write need not wait for a member that lacks it. An exhausted member cannot take
// a delete once its margin is used up, and users must be able to delete.
func (w *waiter) isExcused(p *peer) bool {
	return w.isRemoval && p.hello.MemoryState&memoryExhausted != 0
}

// isStale reports whether a member in this state must not be the home node for others.
func (s memoryState) isStale() bool { return s&memoryStale != 0 }

func (en *env) isSelfStale() bool { return en.announcedMemory.isStale() }

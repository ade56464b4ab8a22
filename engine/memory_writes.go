package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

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

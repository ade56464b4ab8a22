package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

// The disk holds the node record and, for each partition, its state, its objects, their patches (disk_patches.go), the
// records of its edits, which include receipts, and its log of write IDs. A partition's keys start with its table name,
// epoch and index.
const (
	nodeKeyByte      = 'n'
	partitionKeyByte = 'p'
	stateKeyByte     = 's'
	objectKeyByte    = 'o'
	patchKeyByte     = 'd'
	recordKeyByte    = 'r'
	idKeyByte        = 'i'
)

// The versions of the format on disk. A node writes the first until it has something that earlier
// releases would misread. It never goes back, since superseded records may still have that.
const (
	firstDiskFormat = 1
	// editsDiskFormat added merge modes and handler configurations, whose catalogue records earlier releases
	// skip, and limits per byte and the records of edits, which they ignore.
	editsDiskFormat = 2
	// authorsDiskFormat added versions that store their authors, patches and send times, which earlier releases take for damage.
	authorsDiskFormat = 3
	// marksDiskFormat added the marks that remove erased versions. An earlier release would write versions without a
	// creation time, which the next upgrade would remove. It also added histories, from which an earlier release would
	// not erase anything, and records that are patches against a current version, which it would take for damage.
	marksDiskFormat = 4
	// removalsDiskFormat added handler records with kv.RemovalsWin. An earlier release would skip them, and merge without the
	// table's rules. It also added field stamps that name their writers, whose names an earlier release would take for stamps,
	// notes with a last read, which it would take for overlaps, and the patches of objects, without which it would load old values.
	removalsDiskFormat = 5
	// diskFormat is the latest version.
	diskFormat = removalsDiskFormat
)

// ErrLaterFormat is returned by Reopen for data that a later release has written.
var ErrLaterFormat = errors.New("the data was written by a later release")

// nodeRecord is a node's persistent state other than its partitions. Later releases may add fields
// with new numbers, which earlier ones ignore. A change that they would misread needs a new format.
type nodeRecord struct {
	Format     int                            `cbor:"1,keyasint"`
	Cluster    string                         `cbor:"2,keyasint"`
	Actor      clock.Actor                    `cbor:"3,keyasint"`
	Former     []clock.Actor                  `cbor:"4,keyasint,omitempty"`
	Retired    []clock.Actor                  `cbor:"5,keyasint,omitempty"`
	Fenced     []clock.Actor                  `cbor:"6,keyasint,omitempty"`
	Seen       []seenQuarantine               `cbor:"7,keyasint,omitempty"`
	Reported   []catalogue.ReportedRetirement `cbor:"8,keyasint,omitempty"`
	Standalone bool                           `cbor:"9,keyasint,omitempty"`
	// NeedsFirstSync is the field of boot.
	NeedsFirstSync bool `cbor:"10,keyasint,omitempty"`
}

// seenQuarantine is when this node learned of the quarantine with the given catalogue key.
type seenQuarantine struct {
	_   struct{} `cbor:",toarray"`
	Key []byte
	At  int64 // unix milliseconds
}

// diskFormat returns the format of what the node writes.
func (s *store) diskFormat() int { return max(int(s.neededFormat.Load()), firstDiskFormat) }

// raiseFormat is called only by the goroutine that collects the changes for the disk.
func (s *store) raiseFormat(format int) { s.neededFormat.Store(int64(max(s.diskFormat(), format))) }

// noteStoredAdditions raises the format if keys or records that were just taken from a replica need a later one.
func (s *store) noteStoredAdditions(r *replica.Replica) {
	if r.HasAuthors() || r.HasStoredPatches() {
		s.raiseFormat(authorsDiskFormat)
	}
	hasMarks := r.KnowsErasures() || s.marks.Removes()
	if hasMarks || r.LogsEdits() || r.HasStoredDependentRecords() {
		s.raiseFormat(marksDiskFormat)
	}
	if r.HasWritersOrLastReads() {
		s.raiseFormat(removalsDiskFormat)
	}
}

// noteFormatLocked is called with the changes that were just taken from a partition, and raises the
// format in the batch that first needs it. The facts would be too late: they lag behind the catalogue,
// and a peer's records can arrive before the mode does.
func (s *store) noteFormatLocked(p *partition, changes []DiskChange) {
	s.noteStoredAdditions(p.rep)
	if p != s.catalogue {
		if slices.ContainsFunc(changes, func(c DiskChange) bool { return c.mayBecomePatch }) {
			s.raiseFormat(removalsDiskFormat)
		}
		if p.rep.Edits().Len() > 0 || !p.rep.Receipts().IsEmpty() {
			s.raiseFormat(editsDiskFormat)
		}
		return
	}
	prefix := objectKey(partitionKey(p.id), "")
	raiseIf := func(format int, isNeeded func(key string, versions []replica.Version) bool) {
		needsFormat := func(c DiskChange) bool {
			key, isObject := bytes.CutPrefix(c.Key, prefix)
			return isObject && isNeeded(string(key), p.rep.Get(string(key)))
		}
		if s.diskFormat() < format && slices.ContainsFunc(changes, needsFormat) {
			s.raiseFormat(format)
		}
	}
	raiseIf(editsDiskFormat, catalogue.HasAdditions)
	raiseIf(removalsDiskFormat, catalogue.HasWinningRemovals)
}

func nodeKey() []byte { return []byte{nodeKeyByte} }

func partitionKey(id catalogue.PartitionID) []byte { return appendPartitionKey(nil, id) }

func appendPartitionKey(b []byte, id catalogue.PartitionID) []byte {
	b = append(append(b, partitionKeyByte), id.Table...)
	return append(binary.BigEndian.AppendUint64(append(b, 0), id.Epoch), byte(id.Index))
}

// rowKey returns the key of one of a partition's rows. The arena may be nil.
func rowKey(a *replica.Arena, partition []byte, kind byte, name string) []byte {
	b := slices.Grow(a.Room(), len(partition)+1+len(name))
	return a.Take(append(append(append(b, partition...), kind), name...))
}

func stateKey(partition []byte) []byte { return rowKey(nil, partition, stateKeyByte, "") }

func objectKey(partition []byte, key string) []byte {
	return rowKey(nil, partition, objectKeyByte, key)
}

func patchKey(partition []byte, key string) []byte { return rowKey(nil, partition, patchKeyByte, key) }

func recordKey(partition []byte, id string) []byte { return rowKey(nil, partition, recordKeyByte, id) }

func idKey(partition []byte, key string) []byte { return rowKey(nil, partition, idKeyByte, key) }

// partitionOf decodes the partition to which a disk key belongs.
func partitionOf(key []byte) (id catalogue.PartitionID, ok bool) {
	table, rest, found := bytes.Cut(key[1:], []byte{0})
	if !found || len(rest) < 9 {
		return id, false
	}
	return catalogue.PartitionID{Table: string(table), Epoch: binary.BigEndian.Uint64(rest), Index: int(rest[8])}, true
}

// partitionsOn lists the partitions that have any key on a disk.
func partitionsOn(d Disk) (out []catalogue.PartitionID, damage error) {
	from, until := []byte{partitionKeyByte}, prefixEnd([]byte{partitionKeyByte})
	for from != nil {
		next := from
		from = nil
		err := d.Scan(next, until, func(key, _ []byte) bool {
			if id, ok := partitionOf(key); ok {
				out = append(out, id)
				from = prefixEnd(partitionKey(id))
			}
			return from == nil
		})
		damage = errors.Join(damage, err)
	}
	return out, damage
}

// prefixEnd returns the first key after all that start with prefix. The last byte of prefix must
// not be 255.
func prefixEnd(prefix []byte) []byte {
	out := slices.Clone(prefix)
	out[len(out)-1]++
	return out
}

// readRecord reads the record under a key. found is false if there is none.
func readRecord[T any](d Disk, key []byte) (rec T, found bool, err error) {
	var unread error
	err = d.Scan(key, prefixEnd(key), func(_, value []byte) bool {
		rec, unread = record.Decode[T](record.NewCodec(), value)
		found = true
		return false
	})
	return rec, found, errors.Join(err, unread)
}

// reopen is Reopen for one volume.
func reopen(d volume) (l *CarriedState, damage, err error) {
	node, found, err := readRecord[nodeRecord](d, nodeKey())
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("read the node's record: %w", err)
	case !found:
		return nil, nil, nil
	case node.Format > diskFormat:
		return nil, nil, fmt.Errorf("%w: it has format %d, and this release supports formats up to %d: start the release that wrote it", ErrLaterFormat, node.Format, diskFormat)
	}
	s := newStore(node.Actor)
	s.dirtySet.Store(newDirtySet())
	s.raiseFormat(node.Format)
	s.spill.useScratchOf(d.Disk)
	s.spill.saved.Store(&d)
	spiller := &startSpiller{state: &s.spill}
	damage = s.reopen(d, node.Actor, spiller)
	if err := spiller.err(); err != nil {
		return nil, nil, err
	}
	l = &CarriedState{
		cluster: node.Cluster, store: s, journal: newJournal(), actor: node.Actor, former: node.Former, seen: map[string]time.Time{},
		deadSince: map[clock.Actor]time.Time{}, fenced: setOf(node.Fenced), retired: s.withoutNamed(setOf(node.Retired)),
		before: carriedBoot{standalone: node.Standalone, needsFirstSync: node.NeedsFirstSync, journalIncomplete: true}, process: newProcessState(s),
	}
	for _, q := range node.Seen {
		l.seen[string(q.Key)] = time.UnixMilli(q.At)
	}
	s.restoreReports(node.Reported)
	s.setRetired(l.retired)
	s.finishSpilledStart()
	return l, damage, nil
}

// reopen reads the catalogue, and the tables that it says are on disk. Other partitions stay on
// disk until they are certain to be obsolete.
func (s *store) reopen(d volume, self clock.Actor, spiller *startSpiller) (damage error) {
	set := s.dirtySet.Load()
	damage = loadPartitions(d, self, set, partitionToLoad{s.catalogue, catalogueOptions(), nil})
	s.refresh(s.catalogue.allKeys())
	isThere := map[catalogue.PartitionID]bool{s.catalogue.id: true}
	var parts []partitionToLoad
	for _, t := range s.allTables() {
		for _, p := range t.parts {
			if isThere[p.id] = t.isPersistent; isThere[p.id] {
				parts = append(parts, partitionToLoad{p, replicaOptions(t.options), spiller.of(t, p)})
			}
		}
	}
	damage = errors.Join(damage, loadPartitions(d, self, set, parts...))
	for _, t := range s.allTables() {
		t.recallLastWrite()
	}
	all, err := partitionsOn(d)
	set.markStale(slices.DeleteFunc(all, func(id catalogue.PartitionID) bool { return isThere[id] })...)
	return errors.Join(damage, err)
}

// withoutNamed removes from retired the actors that still have a clock entry or a version in some
// partition, and returns it. The node has yet to apply their retirement.
func (s *store) withoutNamed(retired map[clock.Actor]struct{}) map[clock.Actor]struct{} {
	drop := func(r *replica.Replica) {
		maps.DeleteFunc(retired, func(a clock.Actor, _ struct{}) bool { return !r.Entry(a).IsEmpty() || r.NumVersions(a) > 0 })
	}
	s.catalogue.view(drop)
	for _, t := range s.allTables() {
		for _, p := range t.parts {
			if t.isReplicated() {
				p.view(drop)
			}
		}
	}
	return retired
}

func setOf(actors []clock.Actor) map[clock.Actor]struct{} {
	out := map[clock.Actor]struct{}{}
	for _, a := range actors {
		out[a] = struct{}{}
	}
	return out
}

// A standalone node that joins a cluster sets its data aside, and replays it after it has synced
// (see member_standalone.go). Until then that data exists nowhere else, and must survive a crash.
// It is therefore left untouched on disk. The node continues in a new volume, which is a separate
// key prefix, and an earlier volume is removed only when it has been replayed.

const (
	// volumesKeyByte is the key of the record that lists the volumes.
	volumesKeyByte = 'v'
	// volumeKeyByte starts every key of a volume, except in the first volume, whose keys have no
	// prefix.
	volumeKeyByte = 'w'
)

// volumes lists the volumes of a disk. Each holds the complete state of a node.
type volumes struct {
	Current  uint64         `cbor:"1,keyasint,omitempty"`
	ToReplay []replayVolume `cbor:"2,keyasint,omitempty"` // in the order of their replay
}

// replayVolume locates a replay set on disk, and records the progress of its replay.
type replayVolume struct {
	Volume  uint64 `cbor:"1,keyasint,omitempty"`
	Opened  bool   `cbor:"2,keyasint,omitempty"`
	Written int    `cbor:"3,keyasint,omitempty"`
}

// volume is one volume of a disk. It implements Disk.
type volume struct {
	Disk

	number uint64
}

func (v volume) key(k []byte) []byte {
	if v.number == 0 || k == nil {
		return k
	}
	return append(binary.BigEndian.AppendUint64([]byte{volumeKeyByte}, v.number), k...)
}

// Scan implements Disk.
func (v volume) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	prefix := len(v.key([]byte{}))
	return v.Disk.Scan(v.key(from), v.key(until), func(key, value []byte) bool { return yield(key[prefix:], value) })
}

// removal returns the changes that delete the whole volume.
func (v volume) removal() []DiskChange {
	if v.number > 0 {
		return []DiskChange{{Key: v.key([]byte{}), Until: volume{number: v.number + 1}.key([]byte{})}}
	}
	return []DiskChange{{Key: []byte{nodeKeyByte}, Until: prefixEnd([]byte{nodeKeyByte})}, {Key: []byte{partitionKeyByte}, Until: prefixEnd([]byte{partitionKeyByte})}}
}

// Reopen reads what an earlier process left on disk: the carried state of its last incarnation, or
// nil if there is none. Unreadable parts are reported as damage, and are later repaired from other
// members.
func Reopen(d Disk) (l *CarriedState, damage, err error) {
	all, _, err := readRecord[volumes](d, []byte{volumesKeyByte})
	if err != nil {
		return nil, nil, fmt.Errorf("read which volumes there are: %w", err)
	}
	if l, damage, err = reopen(volume{d, all.Current}); err != nil || l == nil {
		return nil, damage, err
	}
	l.before.volumes = all
	for _, packed := range all.ToReplay {
		was, corrupt, err := reopen(volume{d, packed.Volume})
		if errors.Is(err, kv.ErrMemoryFull) { // not damage, which would lose the writes
			return nil, nil, err
		}
		if damage = errors.Join(damage, corrupt, err); was != nil {
			next := was.store.setAside()
			next.replayVolume, next.isPersistent, next.skip = packed, true, packed.Written
			l.before.toReplay = append(l.before.toReplay, next)
		}
	}
	return l, damage, nil
}

// nextVolume freezes the current volume for a replay set, and switches to a new one.
func (ps *persister) nextVolume() (packed replayVolume, isPersistent bool) {
	ps.shared.history.Discard() // the replay makes new edits, so each could otherwise be undone twice
	if !ps.shared.store.hasDisk() {
		return replayVolume{}, false
	}
	ps.leftover = ps.collectChanges(nil, nil) // changes since the last batch belong to the old volume
	packed.Volume = ps.boot.volumes.Current
	ps.boot.volumes.Current++
	ps.node = nil // each volume needs its own node record
	return packed, true
}

// inVolume prefixes changes with the current volume, and adds the bookkeeping for the other
// volumes.
func (ps *persister) inVolume(changes []DiskChange) []DiskChange {
	all := &ps.boot.volumes
	here := volume{number: all.Current}
	for i, c := range changes {
		changes[i].Key, changes[i].Until = here.key(c.Key), here.key(c.Until)
	}
	changes = slices.Insert(changes, 0, ps.leftover...)
	ps.leftover = nil
	var packed []replayVolume
	for _, l := range ps.boot.toReplay {
		if l.isPersistent {
			packed = append(packed, l.replayVolume)
		}
	}
	if !ps.volumesUnsaved && slices.Equal(packed, all.ToReplay) {
		return changes
	}
	ps.volumesUnsaved = false
	for _, was := range all.ToReplay {
		if !slices.ContainsFunc(packed, func(p replayVolume) bool { return p.Volume == was.Volume }) {
			changes = append(changes, volume{number: was.Volume}.removal()...)
		}
	}
	all.ToReplay = packed
	return append(changes, DiskChange{Key: []byte{volumesKeyByte}, Value: ps.shared.codec.Encode(*all)})
}

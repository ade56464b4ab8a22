package replica

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
)

// Persistence. The replica does no I/O. It tracks which keys are dirty, hands their encoding to the
// caller through Keep, and is rebuilt from those bytes by Restore.
//
// The caller must write each batch atomically. A clock that is ahead of the objects claims that a
// missing key was seen and deleted, and the next repair would then delete it everywhere.
//
// The dot log, the outbox and the watermarks are not persisted. Without them, a restored replica
// behaves like one that has been unreachable for a while.

// persistVersion is the first byte of the persisted state and of each persisted object.
const persistVersion = 1

// The flags of the persisted state.
const (
	// flagUnknownLosses is Replica.unknownLosses.
	flagUnknownLosses = 1 << iota
	// flagStoresIDs says that the stored log of write IDs is as new as the state. A release without that log ignores
	// the flag, and clears it when it writes the state.
	flagStoresIDs
)

// PersistBatch is everything that has changed since the previous call of [Replica.Keep].
type PersistBatch struct {
	// State is the encoded clock and related metadata. It replaces the previous state.
	State []byte
	// Objects are the keys that have changed, sorted.
	Objects []PersistedObject
	// Records are the records of edits and the receipts that have changed. Their keys are opaque, and distinct
	// from each other but not from those of Objects. See [Replica.RestoreRecord].
	Records []PersistedObject
	// IDs are the changes of the log of write IDs, with keys of their own. See [Replica.RestoreIDs].
	IDs []PersistedObject
}

// PersistedObject is the encoding of one key. Object is nil if the key is to be deleted.
type PersistedObject struct {
	Key    string
	Object []byte
	// Replaces is set only for [PersistBatch].Objects.
	Replaces Predecessor
}

// Predecessor describes what was last persisted of a key, for a caller that stores large objects as patches.
type Predecessor uint8

const (
	// SmallObject means that nothing was persisted, or no large value.
	SmallObject Predecessor = iota
	// EarlierEdit is an object with a large value, which may remain on disk as the base of a patch.
	EarlierEdit
	// RemovedObject is an object with a large value, none of which may remain: the key has been deleted, has had a
	// version erased, or is no longer large.
	RemovedObject
)

// LargeObjectBytes is the size from which a value is large in that sense. It is part of the format.
const LargeObjectBytes = 8 << 10

// continuesLargeValue reports whether next is large, and has lost no version of old to an erasure. That would
// remove the version that was created first. old must not be empty.
func continuesLargeValue(old, next []Version) bool {
	return hasLargeValue(next) && OldestProvenance(next).Created() <= OldestProvenance(old).Created()
}

func hasLargeValue(vs []Version) bool {
	for i := range vs {
		if len(vs[i].Value) >= LargeObjectBytes {
			return true
		}
	}
	return false
}

// BeginKeeping starts tracking changes and marks every existing key as dirty.
func (r *Replica) BeginKeeping() {
	r.NoteChanges()
	for _, key := range r.ToKeep() {
		r.dirty[key] = SmallObject
	}
}

// NoteChanges starts tracking changes without marking existing keys as dirty. The caller persists
// those itself, using ToKeep and KeepKey. The records of edits and the receipts are few, and all
// become dirty.
func (r *Replica) NoteChanges() {
	r.dirty, r.isStateDirty = map[string]Predecessor{}, true
	r.threeWay.edits.TrackChanges(true, true)
	r.threeWay.edits.ResetStoredIDs()
	r.threeWay.receipts.TrackChanges(true, true)
}

// NoteState makes the next Keep return the state even if nothing changes before then.
func (r *Replica) NoteState() { r.isStateDirty = r.dirty != nil }

// ToKeep returns all keys, in no particular order.
func (r *Replica) ToKeep() []string {
	keys := make([]string, 0, r.objects.len())
	for k := range r.objects.trie.within(span{}) {
		keys = append(keys, k.key())
	}
	return keys
}

// KeepKey encodes the current state of a key.
func (r *Replica) KeepKey(key string) PersistedObject { return r.keepKey(nil, key) }

func (r *Replica) keepKey(a *Arena, key string) PersistedObject {
	o := PersistedObject{Key: key, Replaces: r.dirty[key]}
	if e, ok := r.objects.get(key); ok {
		o.Object = a.Take(r.appendObject(a.Room(), e))
	}
	return o
}

// StopKeeping stops tracking changes and clears the dirty set.
func (r *Replica) StopKeeping() {
	r.dirty, r.isStateDirty, r.dirtyBytes = nil, false, 0
	r.dependents.byKey = nil
	r.threeWay.edits.TrackChanges(false, false)
	r.threeWay.receipts.TrackChanges(false, false)
}

// IsUnkept reports whether anything is dirty. It is always false while changes are not tracked.
func (r *Replica) IsUnkept() bool {
	t := &r.threeWay
	areIDsDue := r.dirty != nil && t.isOn && t.edits.AreIDsDue()
	hasDirtyEdits := t.edits.HasChanges() || t.receipts.HasChanges() || areIDsDue
	return r.isStateDirty || len(r.dirty) > 0 || hasDirtyEdits || t.log.hasSent
}

// Keep returns what has changed since the last call and clears the dirty set. changed is false if
// nothing has. The encodings are in the arena, which may be nil.
func (r *Replica) Keep(a *Arena) (out PersistBatch, changed bool) {
	if !r.IsUnkept() {
		return PersistBatch{}, false
	}
	out.State = a.Take(r.appendState(a.Room()))
	out.Records = r.keepReceipts(r.keepRecords(a))
	out.IDs = r.keepIDs()
	out.Objects = make([]PersistedObject, 0, len(r.dirty))
	for key := range r.dirty {
		out.Objects = append(out.Objects, r.keepKey(a, key))
	}
	slices.SortFunc(out.Objects, func(a, b PersistedObject) int { return strings.Compare(a.Key, b.Key) })
	const maxReusedKeys = 8 // a cleared map keeps its memory
	if len(r.dirty) > maxReusedKeys {
		r.dirty = map[string]Predecessor{}
	}
	clear(r.dirty)
	r.isStateDirty = false
	r.dirtyBytes = 0
	return out, true
}

// appendState appends the audit sum, the clock and the final entries of dead actors.
func (r *Replica) appendState(b []byte) []byte {
	var flags byte
	if r.unknownLosses {
		flags |= flagUnknownLosses
	}
	if r.threeWay.isOn {
		flags |= flagStoresIDs
	}
	b = append(b, persistVersion, flags)
	b = r.sum.append(b)
	b = r.clock.AppendBinary(b)
	b = binary.AppendUvarint(b, uint64(len(r.final)))
	for _, a := range clock.SortedActors(r.final) {
		var accepted clock.Clock
		for _, iv := range r.final[a].Intervals() {
			accepted.AddRange(a, iv.Lo, iv.Hi)
		}
		id, open := a.Bytes(), byte(0)
		if _, is := r.finalizing[a]; is {
			open = 1
		}
		b = accepted.AppendBinary(append(append(b, id[:]...), open))
	}
	return b
}

// appendObject appends the key's stored fingerprint and its object in the wire format, without the
// key.
func (r *Replica) appendObject(b []byte, e entry) []byte {
	base := clock.Context{}
	for _, v := range e.Versions {
		if !e.Context.Covers(v.Dot) {
			base[v.Dot.Actor] = max(base[v.Dot.Actor], v.Dot.Counter)
		}
	}
	b = e.sum.append(append(b, persistVersion))
	return r.appendForDisk(b, Delta{Base: base, Objects: []Packed{{Object: e.Object}}})
}

// StorePatches lets the siblings and bases within one stored object or record be patches. It also lets a record be a
// patch against a current version; see persist_records.go.
func (r *Replica) StorePatches() { r.storesPatches = true }

func (r *Replica) appendForDisk(b []byte, d Delta) []byte {
	d.allowsPatches = r.storesPatches
	start := len(b)
	b = d.AppendBinary(b)
	if b[start] == patchesVersion {
		r.hasStoredPatches = true
	}
	return b
}

// HasStoredPatches reports whether anything that the replica has encoded for the disk may contain a patch.
func (r *Replica) HasStoredPatches() bool { return r.hasStoredPatches }

// Restore rebuilds a persisted replica. self is the actor that persisted it; the caller then calls
// Adopt with a new one. An undamaged replica continues to track changes.
//
// If the state or an object cannot be decoded, or the sums do not match, Restore still returns a
// usable replica, along with an error that describes the damage. That replica's clock claims only
// the versions that it holds, so that repair fetches the rest.
func Restore(self clock.Actor, o Options, state []byte, objects iter.Seq2[string, []byte]) (r *Replica, damage error) {
	return RestoreWith(nil, func(*Replica, string) bool { return true }, self, o, state, objects)
}

// RestoreWith is Restore for a replica with a Scratch. It calls restored after each key, which may spill values. If that
// returns false, it gives up, and returns no replica.
func RestoreWith(
	s Scratch, restored func(r *Replica, key string) bool, self clock.Actor, o Options, state []byte, objects iter.Seq2[string, []byte],
) (r *Replica, damage error) {
	r = New(self, o)
	r.UseScratch(s)
	sum, damage := r.readState(state)
	var buf Buffer
	contexts := restoredContexts{}
	for key, b := range objects {
		if err := r.restoreObject(key, b, &buf, contexts); err != nil {
			damage = fmt.Errorf("persisted key %.64q: %w", key, err)
		}
		if !restored(r, key) {
			return nil, damage
		}
	}
	contexts.apply(r)
	if damage == nil && r.sum != sum {
		damage = fmt.Errorf("persisted keys: %w: their sum does not match", ErrMalformed)
	}
	if damage != nil {
		r = r.withMinimalClock(restored)
		if r == nil {
			return nil, damage
		}
	} else {
		r.dirty, r.threeWay.wasOn = map[string]Predecessor{}, state[1]&flagStoresIDs != 0
		r.threeWay.edits.TrackChanges(true, false)
		r.threeWay.receipts.TrackChanges(true, false)
	}
	r.threeWay.edits.NoteLostIDs() // until RestoreIDs
	began := r.Clock()
	r.restoredClock = &began
	return r, damage
}

// withMinimalClock returns a replica with the same versions whose clock contains only their dots.
// What the old clock implied about each key moves into that key's context. r must not be used afterwards.
// The result is nil if restored gives up.
func (r *Replica) withMinimalClock(restored func(*Replica, string) bool) *Replica {
	out := New(r.self, r.options)
	out.UseScratch(r.objects.scratch)
	for k := range r.objects.trie.within(span{}) {
		for _, d := range r.dotsOfKey(k.key()) {
			out.clock.Add(d)
		}
	}
	contexts := restoredContexts{}
	for k := range r.objects.trie.within(span{}) {
		e := r.objects.read(hashedKey{k.keyHash, k.ownedKey(k.key())}, k.cell, nil)
		if len(e.Versions) == 0 {
			continue
		}
		next := Object{Versions: slices.Clone(e.Versions), Context: out.stripped(r.filled(e.Object))}
		for i, v := range next.Versions {
			next.Versions[i].Past = v.Past.withoutHistory()
		}
		out.swap(entry{at: e.at}, contexts.take(out, e.at, next))
		if k.isSpilled() {
			r.objects.releaseSpilled(k.cell)
		}
		if !restored(out, e.at.key) {
			return nil
		}
	}
	contexts.apply(out)
	return out
}

// withoutHistory copies the ancestry for use in another replica.
func (anc *Ancestry) withoutHistory() *Ancestry {
	if anc == nil {
		return nil
	}
	return &Ancestry{ancestors: anc.ancestors, gap: anc.gap, fromRoot: anc.fromRoot, hasOnlyMetadata: anc.hasOnlyMetadata, metadata: anc.metadata}
}

// readState decodes the output of appendState into r and returns the audit sum stored in it.
func (r *Replica) readState(b []byte) (sum sum128, err error) {
	if len(b) < 2 || b[0] != persistVersion {
		return sum, fmt.Errorf("persisted state: %w", ErrMalformed)
	}
	unknownLosses := b[1]&flagUnknownLosses != 0
	sum, b, ok := cutSum(b[2:])
	if !ok {
		return sum, fmt.Errorf("persisted state: %w", ErrMalformed)
	}
	known, b, err := clock.ParseClock(b)
	if err != nil {
		return sum, fmt.Errorf("persisted state: %w", err)
	}
	final, finalizing, err := readFinalEntries(b)
	if err != nil {
		return sum, fmt.Errorf("persisted state: %w", err)
	}
	r.clock, r.unknownLosses, r.final, r.finalizing = known, unknownLosses, final, finalizing
	return sum, nil
}

func readFinalEntries(b []byte) (final map[clock.Actor]clock.Entry, finalizing map[clock.Actor]struct{}, err error) {
	final, finalizing = map[clock.Actor]clock.Entry{}, map[clock.Actor]struct{}{}
	n, size := binary.Uvarint(b)
	if size <= 0 {
		return nil, nil, ErrMalformed
	}
	for b = b[size:]; n > 0; n-- {
		if len(b) <= clock.ActorSize {
			return nil, nil, ErrMalformed
		}
		a := clock.ActorFrom([clock.ActorSize]byte(b))
		if b[clock.ActorSize] != 0 {
			finalizing[a] = struct{}{}
		}
		var accepted clock.Clock
		if accepted, b, err = clock.ParseClock(b[clock.ActorSize+1:]); err != nil {
			return nil, nil, fmt.Errorf("seal: %w", err)
		}
		final[a] = accepted.Entry(a)
	}
	if len(b) > 0 {
		return nil, nil, ErrMalformed
	}
	return final, finalizing, nil
}

// restoreObject stores the output of appendObject. It retains neither b nor any part of buf.
func (r *Replica) restoreObject(key string, b []byte, buf *Buffer, contexts restoredContexts) error {
	if len(b) == 0 || b[0] != persistVersion {
		return ErrMalformed
	}
	sum, b, ok := cutSum(b[1:])
	if !ok {
		return ErrMalformed
	}
	d, err := ParseDeltaTo(buf, b)
	if err != nil {
		return err
	}
	if len(d.Objects) != 1 || fingerprint(key, d.Objects[0].Object.Versions) != sum {
		return fmt.Errorf("%w: its fingerprint does not match", ErrMalformed)
	}
	if vs := d.Objects[0].Object.Versions; len(vs) != 1 || !r.objects.isFlat(key, &vs[0]) {
		// Only a flat cell copies what it is given.
		if d, err = ParseDelta(slices.Clone(b)); err != nil {
			return err
		}
	}
	for _, v := range d.Objects[0].Object.Versions {
		r.newestRestored = max(r.newestRestored, v.Stamp)
	}
	at := hashed(key)
	r.swap(r.objects.load(at, nil), contexts.take(r, at, d.Objects[0].Object))
	return nil
}

// NewestRestored returns the highest stamp among the versions that [Restore] has read.
func (r *Replica) NewestRestored() clock.Timestamp { return r.newestRestored }

func (s sum128) append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, s[0]), s[1])
}

func cutSum(b []byte) (s sum128, rest []byte, ok bool) {
	if len(b) < 16 {
		return s, nil, false
	}
	return sum128{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}, b[16:], true
}

// Renamed returns a copy of the replica in which every actor is replaced by rename(actor); self
// continues as a writer without mutations. Replicas that are renamed by the same function still
// merge as the originals would have, and their mutations are concurrent with those of any replica
// that has other actors. The function must be injective.
//
// Like a replica that was read from disk, the copy has no log and no outbox: peers get its contents
// by repair. Versions lose their ancestry.
func (r *Replica) Renamed(o Options, rename func(clock.Actor) clock.Actor) *Replica {
	return r.RenamedWith(nil, func(*Replica, string) {}, o, rename)
}

// RenamedWith is Renamed for a copy with a Scratch. It calls loaded after each key whose value was out of memory, which
// may spill it again.
func (r *Replica) RenamedWith(s Scratch, loaded func(out *Replica, key string), o Options, rename func(clock.Actor) clock.Actor) *Replica {
	out := New(r.self, o)
	out.UseScratch(s)
	for a, e := range r.clock.All() {
		for _, iv := range e.Intervals() {
			out.clock.AddRange(rename(a), iv.Lo, iv.Hi)
		}
	}
	for k := range r.objects.trie.within(span{}) {
		e := r.objects.read(hashedKey{k.keyHash, k.ownedKey(k.key())}, k.cell, nil)
		out.swap(entry{at: e.at}, e.renamed(rename))
		if k.isSpilled() {
			loaded(out, e.at.key)
		}
	}
	out.threeWay.edits.Rename(&r.threeWay.edits, rename)
	out.threeWay.receipts.Rename(&r.threeWay.receipts, rename)
	began := out.Clock()
	out.restoredClock = &began
	return out
}

// CoverRetired adds the mutations of a retired actor to a replica that Renamed has just returned, under the name a. They
// have all been replaced, which a member that has missed the retirement learns only from this.
func (r *Replica) CoverRetired(a clock.Actor, accepted clock.Entry) {
	for _, iv := range accepted.Intervals() {
		r.clock.AddRange(a, iv.Lo, iv.Hi)
		r.restoredClock.AddRange(a, iv.Lo, iv.Hi)
	}
	r.clockChanged()
}

func (o Object) renamed(rename func(clock.Actor) clock.Actor) (out Object) {
	for _, v := range o.Versions {
		v.Dot.Actor, v.Past = rename(v.Dot.Actor), onlyMetadata(v.metadata())
		out.Versions = withVersion(out.Versions, v)
	}
	if len(o.Context) > 0 {
		out.Context = make(clock.Context, len(o.Context))
	}
	for a, n := range o.Context {
		out.Context[rename(a)] = n
	}
	return out
}

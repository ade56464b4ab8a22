package queue

// The queue is stored as a header and one record for each write. A record's key is its position in eight
// big-endian bytes, and 0 for the header. Its value starts with the format's version in one byte, and
// ends with a CRC-32C of the key and the rest of the value. Numbers are varints, texts have their length
// before them, and a time is its Unix seconds and nanoseconds.
//
//	header   flags, device ID, last number, last position, number of writes, cluster's time, wall time
//	write    flags, state, device ID, number, table, table ID, key, value, base, context, edit time,
//	         time of creation, request hash, reason, message, and the time to live and
//	         the expiry time if it has them
//
// The header is part of every change, so its count of writes reveals a missing record.
//
// Format 2 is used only for the records that need it:
//
//	header   with flagTimeLost: the fields above, the last position before the wall clock went back
//	header   with flagDatedID: the same fields
//	write    of a branch, or with flagKeepsExpiry or a later flag: the fields above, link, parent, and with flagDated
//	         the send time, which is 0 before the first attempt
//	save     request hash, position, table ID, uptime. Its key is saveRecords plus its number
//	version  digests of key and value, table ID, context. Its key is versionRecords plus its write's position
//
// Format 3 adds a record, which exists only while one of its flags is set. It is separate from its write, so that
// repeating a blocked write does not store the value again:
//
//	note     flags, with flagCorrects the position of the refused write, and with flagMoved the new key of a move.
//	         Its key is noteRecords plus its write's position
//
// A write has format 3 only if it shows a merge or is an edit of one:
//
//	write    the fields of format 2, awaitsFrom, and the merge's oldest position and value
//
// Format 4 adds a record, which the header does not count:
//
//	kept     the table ID and the context of the answer, the checks as they follow a context, and the value of a record
//	         of the write as it was sent. Its key is keptRecords plus its write's position
//
// A note has format 4 only with flagRetained or flagFormerlyKept. The latter adds those contexts, separated by spaces.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// Errors of Open.
var (
	ErrDamaged = errors.New("the pending writes are damaged")
	ErrNewer   = errors.New("the pending writes were stored by a newer release: start the device with that release")
)

// Record is a key and a value in the queue's store. In Changes, a nil value deletes the key.
type Record struct{ Key, Value []byte }

// The versions of the format.
const (
	formatVersion = 1
	formatOfSaves = 2
	formatOfNotes = 3
	formatOfKept  = 4
)

// The highest three bits of a record's key give its kind. Positions and numbers stay below them.
const (
	noteRecords    Position = 1 << 62
	saveRecords    Position = 2 << 62
	versionRecords Position = 3 << 62
	keptRecords    Position = 1 << 61
	kindOfRecord   Position = 7 << 61
	maxPosition    Position = 1 << 60
)

// The flags of the header.
const (
	flagClone = 1 << iota
	flagTimeKnown
	flagTimeLost
	flagDatedID
	headerFlags = 1<<iota - 1
)

// The flags of a write.
const (
	flagDelete = 1 << iota
	flagNew
	flagHeld
	flagTTL
	flagExpiry
	flagKeepsExpiry
	flagDiscardedBase
	flagDated
	writeFlags = 1<<iota - 1
)

// The flags of a note.
const (
	// flagNotApplied says of a sent or blocked write that none of its attempts has been applied.
	flagNotApplied = 1 << iota
	flagEndsConflict
	flagCorrects
	flagMoved
	flagRetained
	flagFormerlyKept
	noteFlags = 1<<iota - 1
)

// storedStates returns the states in the order of their stored numbers.
func storedStates() []kv.PendingState {
	return []kv.PendingState{kv.PendingWaiting, kv.PendingSent, kv.PendingBlocked, kv.PendingDelivered}
}

// header is what the queue stores besides its writes.
type header struct {
	id push.DeviceID
	// isClone is set once a write with this ID has diverged. The next write then draws another.
	isClone bool
	// isDated is set if the writes with this ID get send times.
	isDated bool
	// number and position are the highest that have been used.
	number   uint64
	position Position
	writes   uint64
	time     savedTime
	// isTimeLost is set if the wall clock has gone back over a restart, and no core has reported the time since.
	// timeLostAfter is then the position of the last write before the latest such restart.
	isTimeLost    bool
	timeLostAfter Position
}

func (h *header) record() Record {
	b := append([]byte{formatVersion, varfield.FlagIf(h.isClone, flagClone) | varfield.FlagIf(h.time.isKnown, flagTimeKnown)}, h.id[:]...)
	b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, h.number), uint64(h.position)), h.writes)
	b = appendTime(appendTime(b, h.time.cluster), h.time.wall)
	if h.isDated {
		b[0], b[1] = formatOfSaves, b[1]|flagDatedID
	}
	if h.isTimeLost {
		b[0], b[1] = formatOfSaves, b[1]|flagTimeLost
		b = binary.AppendUvarint(b, uint64(h.timeLostAfter))
	}
	return newRecord(0, b)
}

func (d *decoder) header() header {
	flags := d.byte(headerFlags)
	h := header{
		isClone: flags&flagClone != 0, isDated: flags&flagDatedID != 0,
		id: d.id(), number: d.Number(), position: Position(d.Number()), writes: d.Number(),
		time: savedTime{isKnown: flags&flagTimeKnown != 0, cluster: d.time(), wall: d.time()},
	}
	if flags&flagTimeLost != 0 {
		h.isTimeLost, h.timeLostAfter = true, Position(d.Number())
	}
	return h
}

func (w *write) record() Record {
	flags := varfield.FlagIf(w.IsDelete, flagDelete) | varfield.FlagIf(w.IsNew, flagNew) | varfield.FlagIf(w.isHeld, flagHeld) | varfield.FlagIf(w.TTL != nil, flagTTL) |
		varfield.FlagIf(!w.Expires.IsZero(), flagExpiry) | varfield.FlagIf(w.KeepsExpiry, flagKeepsExpiry) | varfield.FlagIf(w.hasDiscardedBase, flagDiscardedBase) |
		varfield.FlagIf(w.isDated, flagDated)
	b := append(make([]byte, 0, w.storedSize()), formatVersion, flags, byte(slices.Index(storedStates(), w.state)))
	b = binary.AppendUvarint(append(b, w.Device[:]...), w.Number)
	b = varfield.AppendText(binary.AppendUvarint(varfield.AppendText(b, w.Table), w.TableID), w.Key)
	b = varfield.AppendText(varfield.AppendText(varfield.AppendText(b, w.Value), w.Base), w.Context)
	b = binary.AppendUvarint(appendTime(appendTime(b, w.EditTime), w.created), uint64(w.request))
	b = varfield.AppendText(varfield.AppendText(b, w.reason), w.message)
	if w.TTL != nil {
		b = binary.AppendUvarint(b, uint64(*w.TTL))
	}
	if !w.Expires.IsZero() {
		b = appendTime(b, w.Expires)
	}
	needsFormat2 := w.link != follows || flags&(flagKeepsExpiry|flagDiscardedBase|flagDated) != 0
	needsFormat3 := w.hasMerge() || w.awaitsFrom != 0
	if needsFormat2 || needsFormat3 {
		b[0] = formatOfSaves
		b = binary.AppendUvarint(append(b, byte(w.link)), uint64(w.parent))
	}
	if w.isDated {
		b = binary.AppendUvarint(b, uint64(w.SendTime))
	}
	if needsFormat3 {
		b[0] = formatOfNotes
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(w.awaitsFrom)), uint64(w.merge.from))
		b = varfield.AppendText(b, w.merge.value)
	}
	return newRecord(w.position, b)
}

func (d *decoder) write(position Position) *write {
	flags := d.byte(writeFlags)
	w := &write{position: position, isHeld: flags&flagHeld != 0, state: storedStates()[d.byte(byte(len(storedStates())-1))]}
	w.IsDelete, w.IsNew = flags&flagDelete != 0, flags&flagNew != 0
	w.KeepsExpiry, w.hasDiscardedBase = flags&flagKeepsExpiry != 0, flags&flagDiscardedBase != 0
	w.Device, w.Number = d.id(), d.Number()
	w.Table, w.TableID, w.Key = d.Text(), d.Number(), d.Text()
	w.Value, w.Base, w.Context = d.value(), d.value(), d.Text()
	w.EditTime, w.created, w.request = d.time(), d.time(), requestHash(d.Number())
	w.reason, w.message = kv.BlockReason(d.Text()), d.Text()
	if flags&flagTTL != 0 {
		w.TTL = new(time.Duration(d.Number()))
	}
	if flags&flagExpiry != 0 {
		w.Expires = d.time()
	}
	if d.version >= formatOfSaves {
		w.link, w.parent = link(d.byte(byte(awaits))), Position(d.Number())
		d.Need(w.parent < position && (w.link != follows || w.parent == 0))
	}
	if flags&flagDated != 0 {
		w.isDated, w.SendTime = true, d.UpTo(math.MaxInt64)
	}
	if d.version == formatOfNotes {
		w.awaitsFrom = Position(d.Number())
		w.merge = merge{from: Position(d.Number()), value: d.value()}
	}
	d.Need((w.state == kv.PendingBlocked) == (w.reason != ""))
	return w
}

// note is what format 3 stores beside a write. The zero value has no record.
type note struct {
	flags        byte
	corrects     Position
	movedTo      string
	formerlyKept string
}

func (n note) record(position Position) Record {
	if n.flags == 0 {
		return Record{Key: recordKey(noteRecords | position)}
	}
	b := []byte{formatOfNotes, n.flags}
	if n.flags&flagCorrects != 0 {
		b = binary.AppendUvarint(b, uint64(n.corrects))
	}
	if n.flags&flagMoved != 0 {
		b = varfield.AppendText(b, n.movedTo)
	}
	if n.flags&flagFormerlyKept != 0 {
		b = varfield.AppendText(b, n.formerlyKept)
	}
	if n.flags&(flagRetained|flagFormerlyKept) != 0 {
		b[0] = formatOfKept
	}
	return newRecord(noteRecords|position, b)
}

func (d *decoder) note(position Position) note {
	n := note{flags: d.byte(noteFlags)}
	if n.flags&flagCorrects != 0 {
		n.corrects = Position(d.Number())
		d.Need(n.corrects <= position)
	}
	if n.flags&flagMoved != 0 {
		n.movedTo = d.Text()
	}
	if n.flags&flagFormerlyKept != 0 {
		n.formerlyKept = d.Text()
	}
	return n
}

// storeNote stores or deletes the write's note, if that has changed.
func (w *write) storeNote(c *Changes) {
	// A write that is blocked for another reason, such as a missing right, is repeated without using the disk.
	mayNeedCorrection := w.state == kv.PendingSent || w.isRefusedForValue()
	flags := varfield.FlagIf(mayNeedCorrection && w.attempts == noneApplied, flagNotApplied) |
		varfield.FlagIf(w.endsConflict, flagEndsConflict) | varfield.FlagIf(w.corrects != 0, flagCorrects) | varfield.FlagIf(w.movedTo != "", flagMoved) |
		varfield.FlagIf(w.isRetained, flagRetained) | varfield.FlagIf(len(w.formerlyKept) > 0, flagFormerlyKept)
	w.setNote(c, note{flags, w.corrects, w.movedTo, strings.Join(w.formerlyKept, " ")})
}

func (w *write) setNote(c *Changes, n note) {
	if n != w.storedNote {
		c.Records = append(c.Records, n.record(w.position))
	}
	w.storedNote = n
}

func (w *write) loadNote(n note) {
	w.storedNote = n
	w.corrects = n.corrects
	w.movedTo = n.movedTo
	w.isRetained = n.flags&flagRetained != 0
	w.formerlyKept = strings.Fields(n.formerlyKept)
	w.endsConflict = n.flags&flagEndsConflict != 0
	if w.state != kv.PendingWaiting && n.flags&flagNotApplied == 0 {
		w.attempts = earlierUnknown
	}
}

func (w *write) keptRecord() Record {
	b := varfield.AppendText(binary.AppendUvarint([]byte{formatOfKept}, w.kept.answer.TableID), w.kept.answer.Context)
	return newRecord(keptRecords|w.position, varfield.AppendText(varfield.AppendText(b, w.kept.checks.Suffix()), w.record().Value))
}

func (d *decoder) kept(position Position) *write {
	k := &keeping{answer: push.Delivery{TableID: d.Number(), Context: d.Text()}}
	_, k.checks = push.CutChecks(d.Text())
	_, inner, err := openRecord(Record{Key: recordKey(position), Value: d.Take(d.Number())})
	if !d.Need(err == nil) {
		return nil
	}
	w := inner.write(position)
	d.Need(inner.End() == nil)
	w.kept, k.answer.Table, k.answer.Key = k, w.Table, w.Key
	return w
}

func (s loggedSave) record() Record {
	b := binary.AppendUvarint(binary.AppendUvarint([]byte{formatOfSaves}, uint64(s.request)), uint64(s.position))
	return newRecord(saveRecords|Position(s.number), binary.AppendUvarint(binary.AppendUvarint(b, s.tableID), uint64(s.uptime)))
}

func (d *decoder) save(number uint64) loggedSave {
	d.Need(number > 0 && number <= uint64(maxPosition))
	return loggedSave{number: number, request: requestHash(d.Number()), position: Position(d.Number()), tableID: d.Number(), uptime: time.Duration(d.Number())}
}

func (v version) record(position Position) Record {
	b := append(append([]byte{formatOfSaves}, v.key[:]...), v.value[:]...)
	return newRecord(versionRecords|position, varfield.AppendText(binary.AppendUvarint(b, v.tableID), v.context))
}

// contents is what a queue's records contain. Writes are sorted by position, and saves by number.
type contents struct {
	header   header
	writes   []*write
	kept     []*write
	saves    []loggedSave
	versions *versionLog
	notes    map[Position]note
}

func decodeRecords(records []Record) (contents, error) {
	all := contents{versions: newVersionLog(), notes: map[Position]note{}}
	for _, r := range records {
		key, d, err := openRecord(r)
		if err != nil {
			return contents{}, err
		}
		all.decode(key, d)
		if d.End() != nil {
			return contents{}, fmt.Errorf("%w: record %d is malformed", ErrDamaged, key)
		}
	}
	for _, w := range all.writes {
		w.loadNote(all.notes[w.position])
	}
	slices.SortFunc(all.writes, comparePositions)
	slices.SortFunc(all.kept, comparePositions)
	slices.SortFunc(all.saves, func(a, b loggedSave) int { return cmp.Compare(a.number, b.number) })
	for i, s := range all.saves {
		if s.number != all.saves[0].number+uint64(i) {
			return contents{}, fmt.Errorf("%w: the log of saves has a gap before %d", ErrDamaged, s.number)
		}
	}
	return all, all.header.check(all.writes)
}

func (all *contents) decode(key Position, d *decoder) {
	switch kind := key & kindOfRecord; {
	case key == 0:
		all.header = d.header()
	case kind == noteRecords:
		all.notes[key&^kind] = d.note(key &^ kind)
	case kind == keptRecords:
		all.kept = append(all.kept, d.kept(key&^kind))
	case kind == saveRecords:
		all.saves = append(all.saves, d.save(uint64(key&^kind)))
	case kind == versionRecords:
		all.versions.Set(key&^kind, version{key: d.digest(), value: d.digest(), tableID: d.Number(), context: d.Text()})
	default:
		all.writes = append(all.writes, d.write(key))
	}
}

// check compares the header with the sorted writes.
func (h *header) check(writes []*write) error {
	if h.writes != uint64(len(writes)) {
		return fmt.Errorf("%w: there are %d of them, but the header counts %d", ErrDamaged, len(writes), h.writes)
	}
	if h.number > math.MaxInt64 || h.position > maxPosition {
		return fmt.Errorf("%w: the counters in the header would overflow", ErrDamaged)
	}
	for i, w := range writes {
		isAheadOfHeader := w.position > h.position || w.Number > h.number
		isRepeated := i > 0 && w.position == writes[i-1].position
		if isAheadOfHeader || isRepeated {
			return fmt.Errorf("%w: write %d contradicts the header", ErrDamaged, w.position)
		}
	}
	return nil
}

func recordKey(position Position) []byte { return binary.BigEndian.AppendUint64(nil, uint64(position)) }

func newRecord(position Position, body []byte) Record {
	key := recordKey(position)
	return Record{Key: key, Value: binary.BigEndian.AppendUint32(body, checksum(key, body))}
}

// openRecord checks a record's checksum and version, and returns a decoder of what is between them.
func openRecord(r Record) (Position, *decoder, error) {
	end := len(r.Value) - crc32.Size
	hasValidSize := len(r.Key) == 8 && end >= 1
	if !hasValidSize || binary.BigEndian.Uint32(r.Value[end:]) != checksum(r.Key, r.Value[:end]) {
		return 0, nil, fmt.Errorf("%w: record %.16x has a wrong checksum", ErrDamaged, r.Key)
	}
	if r.Value[0] < formatVersion || r.Value[0] > formatOfKept {
		return 0, nil, fmt.Errorf("format %d: %w", r.Value[0], ErrNewer)
	}
	return Position(binary.BigEndian.Uint64(r.Key)), &decoder{varfield.NewParser(r.Value[1:end], ErrDamaged), r.Value[0]}, nil
}

func checksum(key, body []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(key, table), table, body)
}

func appendTime(b []byte, t time.Time) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(t.Unix())), uint64(t.Nanosecond()))
}

// decoder reads the fields of a record.
type decoder struct {
	varfield.Parser

	version byte
}

func (d *decoder) byte(highest byte) byte {
	if b := d.Byte(); d.Need(b <= highest) {
		return b
	}
	return 0
}

// value returns nil for an empty one.
func (d *decoder) value() []byte { return slices.Concat(d.Take(d.Number())) }

func (d *decoder) id() (id push.DeviceID) {
	copy(id[:], d.Take(uint64(len(id))))
	return id
}

func (d *decoder) digest() (sum digest) {
	copy(sum[:], d.Take(uint64(len(sum))))
	return sum
}

func (d *decoder) time() time.Time {
	seconds, nanoseconds := d.Number(), d.Number()
	d.Need(nanoseconds < uint64(time.Second))
	return time.Unix(int64(seconds), int64(nanoseconds)).UTC()
}

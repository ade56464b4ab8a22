package merge

// The record of a full read has its version vector. But a form that saves repeatedly names only its own previous write,
// whose record may be gone, and some writes of a device name nothing. So the answer to such a write passes the client's
// last read on in its context, and the next write has that in its notes. It says whose edits a removal has seen
// (seen.go), and how new the base of a late edit is (stepOf).

import (
	"cmp"
	"encoding/binary"
	"io"
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

// LastRead describes the last read in which a client has got the edits of others, or is "" if that is not known. It has
// the time of the newest version in Unix milliseconds, and then the version vector with actors as in field stamps. In notes,
// the time of the client's latest own write since then may follow, as the counter of ownWriteActor.
type LastRead string

const (
	// maxLastReadBytes is what a context has room for. That is enough for about 30 actors.
	maxLastReadBytes   = 255
	actorOfOriginBytes = 4
	ownWriteActor      = math.MaxUint32
)

// NewLastRead takes the time of the newest version that was read, which is 0 if there was none.
func NewLastRead(newest int64, vectors ...clock.Context) LastRead {
	past := make(originVector, 0, 8)
	for _, vector := range vectors {
		for actor, counter := range vector {
			past = past.with(fieldstamp.OriginOf(clock.Dot{Actor: actor, Counter: counter}))
		}
	}
	return encodeLastRead(newest, past)
}

// JoinLastReads returns the read of a value that was merged from the values of several.
func JoinLastReads(reads []LastRead) LastRead {
	if len(reads) == 0 || slices.Contains(reads, "") {
		return ""
	}
	var newest int64
	var past originVector
	for _, read := range reads {
		time, _ := read.parse(&past)
		newest = max(newest, time)
	}
	return encodeLastRead(newest, past)
}

func encodeLastRead(newest int64, past originVector) LastRead {
	b := binary.AppendUvarint(make([]byte, 0, 64), uint64(newest))
	for _, o := range past {
		b = appendOrigin(b, o)
	}
	if len(b) > maxLastReadBytes {
		return ""
	}
	return LastRead(b)
}

func appendOrigin(b []byte, o fieldstamp.Origin) []byte {
	return binary.AppendUvarint(binary.BigEndian.AppendUint32(b, o.Actor), o.Counter)
}

// lastReadForNotes returns the last read of an edit that is made at a time. If a client's edit continues from its own write, that
// may be the one whose retry arrives late, so its time is added. A device continues only from reads and from its own pushes,
// whose attempts all have one time.
func (e *Edit) lastReadForNotes(made clock.Timestamp) LastRead {
	if e.LastRead == "" || e.Writer == Device || e.createsKey() {
		return e.LastRead
	}
	// The answer to a repetition has no time if the first attempt has been replaced since.
	ownWrite := cmp.Or(e.ReadTime, made).Time().UnixMilli()
	if newest, _ := e.LastRead.parse(nil); ownWrite <= newest {
		return e.LastRead
	}
	return LastRead(appendOrigin([]byte(e.LastRead), fieldstamp.Origin{Actor: ownWriteActor, Counter: uint64(ownWrite)}))
}

// TimeOfBase returns 0 unless a version has a last read. No write in its base is newer than that time, except those of
// its own device.
func TimeOfBase(v Version) clock.Timestamp {
	read := NotesOf(v).lastRead()
	if read == "" {
		return 0
	}
	newest, ownWrite := read.parse(nil)
	endOfMillisecond := clock.Timestamp(max(newest, ownWrite)+1)<<16 - 1
	return min(endOfMillisecond, v.Time()-1)
}

// parse returns the two times in Unix milliseconds, and adds the version vector to past, unless that is nil.
func (r LastRead) parse(past *originVector) (newest, ownWrite int64) {
	p := varfield.NewParser([]byte(r), io.ErrUnexpectedEOF)
	newest = int64(p.Number())
	for len(p.Left()) > actorOfOriginBytes {
		o := fieldstamp.Origin{Actor: binary.BigEndian.Uint32(p.Take(actorOfOriginBytes)), Counter: p.Number()}
		switch {
		case o.Actor == ownWriteActor:
			ownWrite = int64(o.Counter)
		case past != nil:
			*past = past.with(o)
		}
	}
	return newest, ownWrite
}

// originVector is a version vector with actors as in field stamps, sorted by them.
type originVector []fieldstamp.Origin

func (v originVector) find(actor uint32) (i int, found bool) {
	return slices.BinarySearchFunc(v, actor, func(o fieldstamp.Origin, actor uint32) int { return cmp.Compare(o.Actor, actor) })
}

// with may change v.
func (v originVector) with(o fieldstamp.Origin) originVector {
	i, found := v.find(o.Actor)
	if !found {
		return slices.Insert(v, i, o)
	}
	v[i].Counter = max(v[i].Counter, o.Counter)
	return v
}

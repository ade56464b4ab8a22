package merge

// The record of a full read has its version vector. But a form that saves repeatedly names only its own previous write,
// whose record may be gone, and some writes of a device name nothing. So the answer to such a write passes the client's
// last read on in its context, and the next write has that in its notes. Only seen.go interprets it.

import (
	"cmp"
	"encoding/binary"
	"io"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

// LastRead describes the last read in which a client has got the edits of others, or is "" if that is not known. It has
// the time of the newest version in Unix milliseconds, and then the version vector with actors as in field stamps.
type LastRead string

const (
	// maxLastReadBytes is what a context has room for. That is enough for about 30 actors.
	maxLastReadBytes   = 255
	actorOfOriginBytes = 4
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
		time, vector := read.decode()
		newest = max(newest, time)
		for _, o := range vector {
			past = past.with(o)
		}
	}
	return encodeLastRead(newest, past)
}

func encodeLastRead(newest int64, past originVector) LastRead {
	b := binary.AppendUvarint(make([]byte, 0, 64), uint64(newest))
	for _, o := range past {
		b = binary.AppendUvarint(binary.BigEndian.AppendUint32(b, o.Actor), o.Counter)
	}
	if len(b) > maxLastReadBytes {
		return ""
	}
	return LastRead(b)
}

func (r LastRead) decode() (newest int64, past originVector) {
	p := varfield.NewParser([]byte(r), io.ErrUnexpectedEOF)
	newest = int64(p.Number())
	for len(p.Left()) > actorOfOriginBytes {
		past = past.with(fieldstamp.Origin{Actor: binary.BigEndian.Uint32(p.Take(actorOfOriginBytes)), Counter: p.Number()})
	}
	return newest, past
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

package merge

import (
	"encoding/binary"
	"errors"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

// The ID log of a table on disk is stored with each batch of its partition, so a restart is no gap. It consists
// of a header, under the empty key, and of chunks, under consecutive numbers of eight bytes:
//
//	header    version, time, three gaps (each a state and a time), the number of authors, and their dots
//	chunk     version, time, and up to maxChunkIDs times an ID and its dot (or its creation time; see id_creations.go)
//
// A chunk has the IDs that were added since the last batch, and is deleted once all of them have been dropped.
// Times continue across restarts, and leave out the time for which the node was down. IDs and gaps are therefore
// never taken for older than they are, whatever happens to the wall clock.

const (
	storedIDsVersion = 1
	maxChunkIDs      = 1024
)

// ErrDamagedIDs means that a stored ID log cannot be decoded.
var ErrDamagedIDs = errors.New("the log of write IDs is damaged")

// storedIDs is what a disk has of an ID log.
type storedIDs struct {
	// chunks has the number of IDs in each chunk, from the one with the number first on. The oldest numDropped
	// of those have left the log.
	chunks     []uint16
	first      uint64
	numDropped int
	// numUnstored counts the newest IDs, which are in no chunk.
	numUnstored int
	// offset is the stored time at which the process has started.
	offset int64
	// isHeaderStale makes the next batch include the header. isHeaderDue also asks for such a batch.
	isHeaderStale, isHeaderDue bool
}

// noteDropped is called before the oldest of the log's IDs is dropped.
func (d *storedIDs) noteDropped(numIDs int) {
	if d.numUnstored == numIDs {
		d.numUnstored--
	} else {
		d.numDropped++
	}
	d.isHeaderStale = true
}

// replaceChunks asks for a batch that deletes all chunks, and stores the log's IDs again.
func (d *storedIDs) replaceChunks(numIDs int) {
	d.numDropped, d.numUnstored, d.isHeaderDue = 0, numIDs, true
	for _, n := range d.chunks {
		d.numDropped += int(n)
	}
}

// IDChange sets one key of the stored log or, if Value is nil, deletes it.
type IDChange struct {
	Key   string
	Value []byte
}

// ResetStoredIDs says that the disk has nothing of the log.
func (s *Store) ResetStoredIDs() {
	l := &s.ids
	l.disk = storedIDs{numUnstored: len(l.queue.items), offset: l.disk.offset, isHeaderStale: true}
}

// AreIDsDue reports whether the log should be stored even if nothing else has changed.
func (s *Store) AreIDsDue() bool { return s.ids.disk.isHeaderDue }

// TakeIDChanges returns what must be written to bring the stored log up to date.
func (s *Store) TakeIDChanges() (out []IDChange) {
	l, d := &s.ids, &s.ids.disk
	for len(d.chunks) > 0 && int(d.chunks[0]) <= d.numDropped {
		out = append(out, IDChange{Key: chunkKey(d.first)})
		d.numDropped -= int(d.chunks[0])
		d.chunks, d.first = d.chunks[1:], d.first+1
	}
	for time, ids := range l.queue.newest(d.numUnstored) {
		for chunk := range slices.Chunk(ids, maxChunkIDs) {
			out = append(out, IDChange{Key: chunkKey(d.first + uint64(len(d.chunks))), Value: l.encodeChunk(time, chunk)})
			d.chunks = append(d.chunks, uint16(len(chunk)))
		}
	}
	if d.isHeaderStale || d.isHeaderDue {
		out = append(out, IDChange{Value: l.encodeHeader()})
	}
	d.numUnstored, d.isHeaderStale, d.isHeaderDue = 0, false, false
	return out
}

func chunkKey(number uint64) string { return string(binary.BigEndian.AppendUint64(nil, number)) }

func (l *idLog) encodeChunk(time int64, ids []ID) []byte {
	const usualBytes = len(ID{}) + clock.ActorSize + 4
	b := binary.AppendVarint(append(make([]byte, 0, 8+len(ids)*usualBytes), storedIDsVersion), time+l.disk.offset)
	for _, id := range ids {
		b = appendDot(append(b, id[:]...), l.dots[id])
	}
	return b
}

func (l *idLog) encodeHeader() []byte {
	b := binary.AppendVarint([]byte{storedIDsVersion}, l.now+l.disk.offset)
	for _, g := range [...]gap{l.missed, l.dropped, l.anonymous} {
		b = binary.AppendVarint(append(b, byte(g.state)), g.until+l.disk.offset)
	}
	b = binary.AppendUvarint(b, uint64(len(l.authors)))
	for _, d := range l.authors {
		b = appendDot(b, d)
	}
	return b
}

func appendDot(b []byte, d clock.Dot) []byte {
	actor := d.Actor.Bytes()
	return binary.AppendUvarint(append(b, actor[:]...), d.Counter)
}

func takeDot(p *varfield.Parser) clock.Dot {
	var actor [clock.ActorSize]byte
	copy(actor[:], p.Take(clock.ActorSize))
	return clock.Dot{Actor: clock.ActorFrom(actor), Counter: p.Number()}
}

// RestoreIDs replaces the log with a stored one, whose entries must come in the order of their keys. It does not
// retain them. stored is the version vector of the data that were stored with it. After an error the log has a
// gap, and must be stored again from the start.
func (s *Store) RestoreIDs(entries iter.Seq2[[]byte, []byte], stored Vector) (err error) {
	s.ids = idLog{}
	l, hasHeader := &s.ids, false
	for key, value := range entries {
		p := varfield.NewParser(value, ErrDamagedIDs)
		p.Need(p.Byte() == storedIDsVersion)
		time := p.Signed()
		l.now = max(l.now, time)
		if len(key) == 0 {
			hasHeader = true
			l.restoreHeader(&p, stored)
		} else {
			l.restoreChunk(&p, key, time)
		}
		if p.End() != nil {
			err = ErrDamagedIDs
		}
	}
	l.disk.numUnstored = 0
	l.restartTime()
	if err != nil || !hasHeader {
		s.NoteLostIDs()
	}
	return err
}

// restoreHeader lowers each author's counter to what was stored. Before a crash, the node may have sent later
// writes, which can come back without their IDs.
func (l *idLog) restoreHeader(p *varfield.Parser, stored Vector) {
	for _, g := range [...]*gap{&l.missed, &l.dropped, &l.anonymous} {
		g.state, g.until = gapState(p.Byte()), p.Signed()
		p.Need(g.state <= datedGap)
	}
	for n := p.Number(); n > 0 && p.Err() == nil; n-- {
		author := takeDot(p)
		author.Counter = min(author.Counter, stored.Get(author.Actor))
		if author.Counter > 0 {
			l.authors = append(l.authors, author)
		}
	}
	l.disk.isHeaderStale = true
}

// restoreChunk adds the IDs of a chunk. Its time is that of the last ForgetIDs before it was stored, so the
// IDs of the chunks with earlier times were all added before it.
func (l *idLog) restoreChunk(p *varfield.Parser, key []byte, time int64) {
	d := &l.disk
	if !p.Need(len(key) == 8) {
		return
	}
	if len(d.chunks) == 0 {
		d.first = binary.BigEndian.Uint64(key)
	}
	p.Need(binary.BigEndian.Uint64(key) == d.first+uint64(len(d.chunks)))
	if time > l.queue.last {
		l.queue.date(time)
	}
	before := len(l.queue.items)
	for n := 0; n < maxChunkIDs && len(p.Left()) > 0; n++ {
		var id ID
		copy(id[:], p.Take(uint64(len(id))))
		if dot := takeDot(p); p.Err() == nil {
			l.add(id, dot)
		}
	}
	d.chunks = append(d.chunks, uint16(len(l.queue.items)-before))
}

// restartTime converts the stored times into those of this process, for which the last of them is 0.
func (l *idLog) restartTime() {
	l.disk.offset, l.now = l.now, 0
	l.queue.shift(-l.disk.offset)
	for _, g := range [...]*gap{&l.missed, &l.dropped, &l.anonymous} {
		g.until -= l.disk.offset
	}
}

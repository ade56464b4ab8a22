package bus

import (
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/bufpool"
)

// A frame is one network message. It carries a whole payload or one fragment of a payload:
//
//	version  1 byte, frameVersion
//	kind     1 byte, kindWhole or kindFragment
//	length   1 byte, of the sender's ID
//	sender   that many bytes
//	number   8 bytes, of the payload within the sender's lane    } fragments
//	offset   4 bytes, of the body within the payload             } only, all
//	total    4 bytes, the length of the payload                  } big-endian
//	body     the rest
const (
	frameVersion = 1

	kindWhole    = 0
	kindFragment = 1

	prefixLen         = 3
	fragmentHeaderLen = 16
	maxFrameLen       = prefixLen + maxNameLen + fragmentHeaderLen + fragmentSize

	// fragmentSize is the size of every fragment but the last. Only larger payloads are fragmented.
	fragmentSize = 256 << 10
)

var errMalformed = errors.New("malformed frame")

// frame is a decoded frame. from and body alias the message that it was decoded from.
type frame struct {
	from     []byte
	fragment bool
	number   uint64
	offset   int
	total    int
	body     []byte
}

// decodeFrame decodes an untrusted frame. In a valid fragment, offset is a multiple of
// fragmentSize, and every body but the last has exactly fragmentSize bytes.
func decodeFrame(raw []byte) (frame, error) {
	if len(raw) < prefixLen || raw[0] != frameVersion || len(raw) < prefixLen+int(raw[2]) {
		return frame{}, errMalformed
	}
	idEnd := prefixLen + int(raw[2])
	f := frame{from: raw[prefixLen:idEnd], body: raw[idEnd:]}
	if len(f.from) == 0 || len(f.from) > maxNameLen {
		return frame{}, errMalformed
	}
	switch raw[1] {
	case kindWhole:
		if len(f.body) > fragmentSize {
			return frame{}, errMalformed
		}
		return f, nil
	case kindFragment:
		return f.decodeFragment()
	default:
		return frame{}, errMalformed
	}
}

func (f frame) decodeFragment() (frame, error) {
	if len(f.body) < fragmentHeaderLen {
		return frame{}, errMalformed
	}
	f.fragment = true
	f.number = binary.BigEndian.Uint64(f.body)
	f.offset = int(binary.BigEndian.Uint32(f.body[8:]))
	f.total = int(binary.BigEndian.Uint32(f.body[12:]))
	f.body = f.body[fragmentHeaderLen:]
	switch {
	case f.total <= fragmentSize || f.total > MaxPayload,
		f.offset%fragmentSize != 0 || f.offset >= f.total,
		len(f.body) != min(fragmentSize, f.total-f.offset):
		return frame{}, errMalformed
	default:
		return f, nil
	}
}

// framer encodes the frames that a node sends in one lane.
type framer struct {
	from string

	mu     sync.Mutex // held across all frames of a payload, so that payloads do not interleave
	number uint64
	buf    []byte
}

// emit calls publish with each frame of payload in order. A frame is valid only during the call.
func (f *framer) emit(payload []byte, publish func(frame []byte) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(payload) <= fragmentSize {
		return publish(f.frame(kindWhole, nil, payload))
	}
	f.number++
	var header [fragmentHeaderLen]byte
	binary.BigEndian.PutUint64(header[:], f.number)
	binary.BigEndian.PutUint32(header[12:], uint32(len(payload)))
	for offset := 0; offset < len(payload); offset += fragmentSize {
		binary.BigEndian.PutUint32(header[8:], uint32(offset))
		end := min(offset+fragmentSize, len(payload))
		if err := publish(f.frame(kindFragment, header[:], payload[offset:end])); err != nil {
			return err
		}
	}
	return nil
}

func (f *framer) frame(kind byte, header, body []byte) []byte {
	f.buf = append(f.buf[:0], frameVersion, kind, byte(len(f.from)))
	f.buf = append(f.buf, f.from...)
	f.buf = append(f.buf, header...)
	f.buf = append(f.buf, body...)
	return f.buf
}

// maxSenders bounds the number of sender IDs that an assembler interns.
const maxSenders = 4096

// assembler reassembles the frames of one lane into payloads, in bounded memory: it keeps at most
// perSender incomplete payloads for each sender, and budget bytes in total. Beyond either limit it
// evicts the incomplete payload that has gone longest without a fragment. It is not safe for
// concurrent use.
type assembler struct {
	perSender int
	budget    int

	names    map[string]string
	partials map[partialKey]*partial
	bytes    int
	clock    uint64 // counts fragments; orders partials for eviction
	dropped  uint64
}

type partialKey struct {
	from   string
	number uint64
}

// partial is a payload that still lacks fragments. Its buffer is allocated at full size.
type partial struct {
	buf     []byte
	have    []bool // by fragment
	missing int
	used    uint64
	// idleSince is when expire first saw the partial after its latest fragment, or zero.
	idleSince time.Time
}

func newAssembler(perSender, budget int) *assembler {
	return &assembler{
		perSender: perSender,
		budget:    budget,
		names:     make(map[string]string),
		partials:  make(map[partialKey]*partial),
	}
}

// take consumes one frame and returns the payload that it completes, if any. It takes ownership of
// raw.
func (a *assembler) take(raw []byte) (from string, payload []byte, ok bool) {
	f, err := decodeFrame(raw)
	if err != nil {
		a.dropped++
		return "", nil, false
	}
	from = a.name(f.from)
	if !f.fragment {
		return from, f.body, true
	}
	payload, ok = a.add(from, f)
	bufpool.Put(raw)
	return from, payload, ok
}

// name interns a sender's ID, so that frames from known senders do not allocate.
func (a *assembler) name(from []byte) string {
	if name, ok := a.names[string(from)]; ok {
		return name
	}
	if len(a.names) >= maxSenders {
		clear(a.names)
	}
	name := string(from)
	a.names[name] = name
	return name
}

func (a *assembler) add(from string, f frame) ([]byte, bool) {
	key := partialKey{from: from, number: f.number}
	p := a.partials[key]
	if p == nil {
		p = a.start(key, f.total)
	}
	i := f.offset / fragmentSize
	if len(p.buf) != f.total || p.have[i] {
		a.dropped++
		return nil, false
	}
	a.clock++
	p.used, p.idleSince = a.clock, time.Time{}
	p.have[i] = true
	p.missing--
	copy(p.buf[f.offset:], f.body)
	if p.missing > 0 {
		return nil, false
	}
	a.remove(key)
	return p.buf, true
}

// start makes room for a payload of total bytes and allocates it.
func (a *assembler) start(key partialKey, total int) *partial {
	for a.count(key.from) >= a.perSender {
		a.evict(func(k partialKey) bool { return k.from == key.from })
	}
	for len(a.partials) > 0 && a.bytes+total > a.budget {
		a.evict(func(partialKey) bool { return true })
	}
	fragments := (total + fragmentSize - 1) / fragmentSize
	p := &partial{buf: bufpool.Get(total), have: make([]bool, fragments), missing: fragments}
	a.partials[key] = p
	a.bytes += total
	return p
}

func (a *assembler) count(from string) int {
	n := 0
	for key := range a.partials {
		if key.from == from {
			n++
		}
	}
	return n
}

// evict drops the least recently used partial among those that match.
func (a *assembler) evict(match func(partialKey) bool) {
	var oldest partialKey
	var found *partial
	for key, p := range a.partials {
		if match(key) && (found == nil || p.used < found.used) {
			oldest, found = key, p
		}
	}
	a.remove(oldest)
	a.dropped++
}

// expire drops the partials that have had no fragment for the timeout, such as those of a sender that
// has stopped.
func (a *assembler) expire(now time.Time, timeout time.Duration) {
	for key, p := range a.partials {
		if p.idleSince.IsZero() {
			p.idleSince = now
		} else if now.Sub(p.idleSince) >= timeout {
			a.remove(key)
			a.dropped++
		}
	}
}

func (a *assembler) remove(key partialKey) {
	a.bytes -= len(a.partials[key].buf)
	delete(a.partials, key)
}

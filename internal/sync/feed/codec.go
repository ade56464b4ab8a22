package feed

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

// The versions of the encoding.
const (
	// Version is that of all frames, and of the requests and syncs of a replica that is not a device.
	Version = 1
	// DeviceVersion is that of a device's requests and syncs.
	DeviceVersion = 2
	// PrefixesVersion is that of a device's request with Request.Followed.
	PrefixesVersion = 3
	// OpeningVersion is that of a device's request with Request.Opening.
	OpeningVersion = 4
)

// Errors of decoding.
var (
	ErrMalformed = errors.New("malformed feed message")
	ErrVersion   = errors.New("unknown version of the feed")
)

var errTruncated = fmt.Errorf("%w: it is truncated, too large or in another format", ErrMalformed)

// expansion limits the memory of a message's decoded lists, as a multiple of its greatest size. A
// delete has three bytes on the wire, and some hundred as a kv.Entry.
const expansion = 2

// appendFlags appends up to eight booleans as one byte.
func appendFlags(b []byte, flags ...bool) []byte {
	var bits byte
	for i, isSet := range flags {
		if isSet {
			bits |= 1 << i
		}
	}
	return append(b, bits)
}

// appendTime appends 0 for the zero time, and otherwise the nanoseconds plus one and the seconds.
func appendTime(b []byte, t time.Time) []byte {
	if t.IsZero() {
		return append(b, 0)
	}
	return binary.AppendVarint(binary.AppendUvarint(b, uint64(t.Nanosecond())+1), t.Unix())
}

func appendList[T any](b []byte, list []T, appendOne func([]byte, T) []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, item := range list {
		b = appendOne(b, item)
	}
	return b
}

// parser decodes one message. After an error it returns zeros.
type parser struct {
	varfield.Parser

	room int // bytes that the elements of lists may still take
	// isOfDevice says that the message has DeviceVersion or a later one.
	isOfDevice bool
}

// newParser checks the size and the version of a message.
func newParser(b []byte, maxBytes int, latest byte) *parser {
	p := &parser{Parser: varfield.NewParser(b, errTruncated), room: expansion * maxBytes}
	p.Need(len(b) <= maxBytes)
	version := p.Byte()
	if p.isOfDevice = version >= DeviceVersion; version < Version || version > latest {
		p.Fail(fmt.Errorf("%w: got %d, but the latest known here is %d: upgrade the older side", ErrVersion, version, latest))
	}
	return p
}

func (p *parser) flags(flags ...*bool) {
	bits := p.Byte()
	p.Need(bits>>len(flags) == 0)
	for i, flag := range flags {
		*flag = bits&(1<<i) != 0
	}
}

func (p *parser) time() time.Time {
	nanos := p.Number()
	if p.Need(nanos <= uint64(time.Second)); nanos == 0 {
		return time.Time{}
	}
	return time.Unix(p.Signed(), int64(nanos-1)).UTC()
}

func parseList[T any](p *parser, parseOne func() T) (list []T) {
	for n := p.Number(); n > 0 && p.Err() == nil; n-- {
		list = appendCharged(p, list, parseOne())
	}
	return list
}

// appendCharged appends an element to a list, and charges its size to the parser.
func appendCharged[T any](p *parser, list []T, item T) []T {
	p.room -= int(reflect.TypeFor[T]().Size())
	p.Need(p.room >= 0)
	return append(list, item)
}

// Package readinfo encodes what a causal context says about the value that was read with it.
//
// A token begins with its version and a binding of 8 bytes. Unless the version is 1, a byte follows whose four
// highest bits announce these fields:
//
//	0x80    the value's creation time in Unix milliseconds, 6 bytes
//	0x40    the value's XXH3 hash, 8 bytes; after a delete, that of HashOfDeleted
//	0x20    the time of the newest version in Unix milliseconds, 6 bytes
//	0x10    a length of one byte, and the client's last read of the edits of others (merge.LastRead)
//
// They can be read without the cluster's secret, as a device has to, and a node after a restore.
package readinfo

import (
	"bytes"
	"encoding/binary"
	"encoding/json"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/model/backend"
)

const (
	plainVersion = 1
	headerBytes  = 1 + 8
	hasCreated   = 0x80
	hasHash      = 0x40
	hasTime      = 0x20
	hasLastRead  = 0x10
	timeBytes    = 6
	hashBytes    = 8
)

// Info describes a value that was read. A field is zero if the context does not have it.
type Info struct {
	// Created is compared with the time at which the key was erased.
	Created int64
	Hash    uint64
	// Time lets an edit be dated after its read, whatever the clock of its device says.
	Time int64
	// LastRead is set in the answer to a write, which says nothing else about the edits of others. It has at most 255 bytes.
	LastRead string
}

// HashOf returns the Hash of a value.
func HashOf(value []byte) uint64 { return xxh3.Hash(value) }

// maxParsedBytes bounds the documents that HashOfDeleted parses, which takes many times their size in memory.
const maxParsedBytes = 64 << 10

// HashOfDeleted returns the Hash of a value that a client has deleted. A client that puts a document back has usually
// parsed and encoded it. So the hash of JSON ignores white space, and in small documents also escapes and the order
// of members.
func HashOfDeleted(value []byte) uint64 {
	var compact bytes.Buffer
	if json.Compact(&compact, value) != nil {
		return HashOf(value)
	}
	if compact.Len() > maxParsedBytes {
		return HashOf(compact.Bytes())
	}
	var document any
	decoder := json.NewDecoder(&compact)
	decoder.UseNumber()
	if decoder.Decode(&document) != nil {
		return HashOf(value)
	}
	canonical, err := json.Marshal(document)
	if err != nil {
		return HashOf(value)
	}
	return HashOf(canonical)
}

// Contradicts reports whether the value is certainly not the one that was read.
func (i Info) Contradicts(value []byte) bool { return i.Hash != 0 && i.Hash != HashOf(value) }

// Append appends the byte of flags, whose lower bits are form, and the fields.
func (i Info) Append(b []byte, form byte) []byte {
	at := len(b)
	b = append(b, form)
	if i.Created != 0 {
		b[at] |= hasCreated
		b = appendTime(b, i.Created)
	}
	if i.Hash != 0 {
		b[at] |= hasHash
		b = binary.BigEndian.AppendUint64(b, i.Hash)
	}
	if i.Time != 0 {
		b[at] |= hasTime
		b = appendTime(b, i.Time)
	}
	if i.LastRead != "" {
		b[at] |= hasLastRead
		b = append(append(b, byte(len(i.LastRead))), i.LastRead...)
	}
	return b
}

func appendTime(b []byte, t int64) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(b, uint16(t>>32)), uint32(t))
}

// Cut reads a token up to the end of these fields. ok is false if it is truncated.
func Cut(token []byte) (i Info, form byte, rest []byte, ok bool) {
	switch {
	case len(token) >= headerBytes && token[0] == plainVersion:
		return Info{}, 0, token[headerBytes:], true
	case len(token) <= headerBytes:
		return Info{}, 0, nil, false
	}
	flags, rest := token[headerBytes], token[headerBytes+1:]
	ok = true
	field := func(flag byte, size int) (n uint64) {
		if flags&flag == 0 {
			return 0
		}
		if len(rest) < size {
			ok = false
			return 0
		}
		for _, b := range rest[:size] {
			n = n<<8 | uint64(b)
		}
		rest = rest[size:]
		return n
	}
	i = Info{Created: int64(field(hasCreated, timeBytes)), Hash: field(hasHash, hashBytes), Time: int64(field(hasTime, timeBytes))}
	size := int(field(hasLastRead, 1))
	if !ok || size > len(rest) {
		return Info{}, 0, nil, false
	}
	i.LastRead = string(rest[:size])
	return i, flags &^ (hasCreated | hasHash | hasTime | hasLastRead), rest[size:], true
}

// Of returns what a context says, without verifying it. A malformed one says nothing.
func Of(context string) Info {
	_, token, _ := backend.SplitContext(context)
	i, _, _, _ := Cut(token)
	return i
}

package queue

// A device issues contexts in two forms, both of which a core refuses:
//
//	CONTEXT ORIGIN -deviceA    for an entry of the copy, with the context that the feed has for it
//	pending. DIGEST ORIGIN     for a pending write or an absent key, with a hash of key and value
//
// Only a save needs the origin, which says where the entry was read. Everything else compares contexts
// without it. Version 0.1.0 issued none. The origin of a merge begins with a dot and the position of its oldest write.

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/model/push"
)

// Issuer identifies a device in its contexts. Unlike the device ID, it exists before the first write and
// never changes. Zero means unknown.
type Issuer uint64

// origin says where an entry was read. It is zero for a context that does not say.
type origin struct {
	issuer  Issuer
	tableID uint64
	// position is that of the pending write that was shown, or zero.
	position Position
	// created is the creation time of a pending value, or zero; see erasures.go. It precedes originPrefix, after a tilde.
	created int64
}

// An origin is originPrefix and three numbers. It consists of whole groups of base64, so it survives when a
// context is decoded, narrowed and encoded again.
const (
	originPrefix = "-at-"
	originBytes  = 3 * 8
	originChars  = len(originPrefix) + originBytes/3*4
)

func (o origin) String() string {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, originBytes), uint64(o.issuer))
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, o.tableID), uint64(o.position))
	text := originPrefix + base64.RawURLEncoding.EncodeToString(b)
	if o.created != 0 {
		return "~" + strconv.FormatInt(o.created, 10) + text
	}
	return text
}

// cutOrigin returns a context without its origin, and that origin.
func cutOrigin(context string) (string, origin) {
	body := strings.TrimSuffix(context, push.CopySuffix)
	start := len(body) - originChars
	if start < 0 || !push.IsDeviceContext(context) {
		return context, origin{}
	}
	encoded, hasPrefix := strings.CutPrefix(body[start:], originPrefix)
	b, err := base64.RawURLEncoding.DecodeString(encoded)
	isOrigin := hasPrefix && err == nil && len(b) == originBytes
	if !isOrigin {
		return context, origin{}
	}
	number := binary.BigEndian.Uint64
	read, digits, _ := strings.Cut(body[:start], "~")
	created, _ := strconv.ParseInt(digits, 10, 64) // there may be none
	read, _ = cutMergeSuffix(read)
	return read + context[len(body):], origin{Issuer(number(b)), number(b[8:]), Position(number(b[16:])), created}
}

// mergeSuffix returns what follows the digest in the context of a merge. It is empty for zero.
func mergeSuffix(from Position) string {
	if from == 0 {
		return ""
	}
	return "." + strconv.FormatUint(uint64(from), 10)
}

func cutMergeSuffix(read string) (_ string, from Position) {
	dot := strings.LastIndexByte(read, '.')
	if dot < len(push.PendingPrefix) {
		return read, 0
	}
	number, err := strconv.ParseUint(read[dot+1:], 10, 64)
	if err != nil {
		return read, 0
	}
	return read[:dot], Position(number)
}

// mergedFrom returns merge.from if a context is that of a merge, and otherwise zero.
func mergedFrom(context string) Position {
	read, _, _ := strings.Cut(context[:max(len(context)-originChars, 0)], "~")
	_, from := cutMergeSuffix(read)
	return from
}

// WithoutOrigin returns the part of a context that says what was read.
func WithoutOrigin(context string) string {
	context, _ = cutOrigin(context)
	return context
}

// CopySuffix returns what the device adds to the contexts in its copy of a table.
func (i Issuer) CopySuffix(tableID uint64) string {
	return origin{issuer: i, tableID: tableID}.String() + push.CopySuffix
}

// AbsentContext returns the context of a key that the device's copy of a table lacks.
func (i Issuer) AbsentContext(key Key, tableID uint64) string {
	return ContextOf(key, nil, false) + origin{issuer: i, tableID: tableID}.String()
}

// ContextOf returns the context, without an origin, that clients get for a pending write or for a key that the
// copy lacks. Only a device accepts it, and does so whenever it shows that value. So it stays valid while the
// write is sent and delivered, and when the copy takes its place. That is enough to make the edit exact: it is
// queued with the base that the client has read, and the causal context that the device has for it.
func ContextOf(key Key, value []byte, exists bool) string {
	return digestOf(key, value, exists).context()
}

// IsContext reports whether a context is that of a pending write or of an absent key.
func IsContext(context string) bool { return strings.HasPrefix(context, push.PendingPrefix) }

// digest is a hash of a key and of its value or absence.
type digest [15]byte

func digestOf(key Key, value []byte, exists bool) digest {
	h := sha256.New()
	h.Write(varfield.AppendText(varfield.AppendText(nil, key.Table), key.Key))
	if exists {
		h.Write([]byte{1})
		h.Write(value)
	}
	return digest(h.Sum(nil))
}

func (d digest) context() string {
	return push.PendingPrefix + base64.RawURLEncoding.EncodeToString(d[:])
}

package erasure

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"

	"github.com/zeebo/xxh3"
)

const (
	// KeyMark begins the catalogue key of a Record, which continues with the table, a slash and the Name. Levels
	// before 15 replicate these records, and otherwise ignore them.
	KeyMark = "M/"
	// KeyScope is the catalogue key of a value that changes the cluster's Scope.
	KeyScope = "S/"
	// RecordBytes is about the memory of one mark, in the catalogue and in the Index together.
	RecordBytes = 400
	// indexBytes is the Index's part of that.
	indexBytes = 200

	wholeKey  = -1
	nameBytes = 8 + 8 + 2
)

// Name stands for a key or a prefix, so that a mark does not keep its text.
type Name struct {
	// Fast is the XXH3 hash, by which partitions and caches know a key. Strong is the start of the SHA-256, by which
	// replicas do. It also keeps a client from choosing a key whose mark applies to somebody else's.
	Fast, Strong uint64
	// length is that of the prefix, or wholeKey.
	length int16
}

// OfHashes returns the name of the key that has these hashes.
func OfHashes(fast, strong uint64) Name { return Name{fast, strong, wholeKey} }

// OfKey returns the name of a key.
func OfKey(key string) Name { return OfHashes(xxh3.HashString(key), strongHash(key)) }

// OfPrefix returns the name of a prefix, which must be no longer than a key. The empty one stands for all keys.
func OfPrefix(prefix string) Name {
	return Name{xxh3.HashString(prefix), strongHash(prefix), int16(len(prefix))}
}

func strongHash(s string) uint64 {
	sum := sha256.Sum256(append(make([]byte, 0, 128), s...))
	return binary.BigEndian.Uint64(sum[:])
}

// IsPrefix reports whether the name is that of a prefix.
func (n Name) IsPrefix() bool { return n.length != wholeKey }

// PrefixBytes returns the length of the prefix that a name stands for.
func PrefixBytes(n Name) int { return int(n.length) }

// String returns the name in base64.
func (n Name) String() string {
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, n.Fast), n.Strong)
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint16(b, uint16(n.length)))
}

// ParseName is the inverse of String.
func ParseName(s string) (_ Name, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(b) != nameBytes {
		return Name{}, false
	}
	n := Name{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), int16(binary.BigEndian.Uint16(b[16:]))}
	return n, n.length >= wholeKey
}

// Key returns the catalogue key of the name's mark in a table.
func (n Name) Key(table string) string { return KeyMark + table + "/" + n.String() }

// ParseKey is the inverse of Key.
func ParseKey(key string) (table string, _ Name, ok bool) {
	rest, isMark := strings.CutPrefix(key, KeyMark)
	at := strings.LastIndexByte(rest, '/')
	if !isMark || at < 0 {
		return "", Name{}, false
	}
	n, ok := ParseName(rest[at+1:])
	return rest[:at], n, ok
}

// Owner stands for the prefix towards whose quota a mark counts. Zero means none.
type Owner uint64

// OwnerOf returns the Owner for a prefix.
func OwnerOf(prefix string) Owner { return Owner(strongHash(prefix)) }

// Record is a mark as the catalogue stores it.
type Record struct {
	_     struct{} `cbor:",toarray"`
	Time  Time
	Scope Scope
	Owner Owner
}

// Supersedes reports whether r wins against another record of the same name.
func (r Record) Supersedes(o Record) bool {
	return r.Time > o.Time || r.Time == o.Time && r.Scope > o.Scope
}

// Named is a record with its name.
type Named struct {
	Record

	Name Name
}

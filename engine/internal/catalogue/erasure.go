package catalogue

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// KeyErasure is the prefix of Erasure records, whose keys continue with a hash of the record. They are written
// only once all members have level 14.
const KeyErasure = "E/"

// erasureOverhead is the approximate memory of an Erasure record apart from its value.
const erasureOverhead = 256

// Erasure asks every member to remove what it has kept of the old values of some keys of a table.
type Erasure struct {
	_     struct{} `cbor:",toarray"`
	Table string
	// Until is later than the timestamps of those values.
	Until clock.Timestamp
	// Keys is ignored if IsOfAllKeys is set.
	Keys        []KeyHash
	IsOfAllKeys bool
	// Absent names the members that were not connected. The record waits for them even if they are forgotten.
	Absent []string
}

// KeyHash stands for a key, so that an Erasure does not keep its name. Fast is the hash by which caches know
// the key. Strong keeps a client from choosing a key whose erasure also applies to somebody else's.
type KeyHash struct {
	_      struct{} `cbor:",toarray"`
	Fast   uint64
	Strong [8]byte
}

// HashKey returns the hash of a key.
func HashKey(key string) KeyHash {
	sum := sha256.Sum256([]byte(key))
	return KeyHash{Fast: xxh3.HashString(key), Strong: [8]byte(sum[:])}
}

// KeyOfErasure returns the catalogue key for an encoded Erasure.
func KeyOfErasure(encoded []byte) string {
	sum := sha256.Sum256(encoded)
	return KeyErasure + hex.EncodeToString(sum[:12])
}

// Size returns the approximate bytes that a member needs for the record.
func (e Erasure) Size() int {
	const keyBytes = 20
	size := erasureOverhead + len(e.Table) + keyBytes*len(e.Keys)
	for _, name := range e.Absent {
		size += len(name) + 1
	}
	return size
}

// Erasures holds the Erasure records. The zero value is empty.
type Erasures struct {
	byKey map[string]Erasure
	// Bytes is the sum of their sizes, and Version is Facts.Version as of their last change.
	Bytes   int
	Version uint64
}

// All returns the records by catalogue key, in a new map.
func (es *Erasures) All() map[string]Erasure { return maps.Clone(es.byKey) }

func (es *Erasures) learn(c record.Codec, key string, versions []replica.Version) {
	if es.byKey == nil {
		es.byKey = map[string]Erasure{}
	}
	if before, existed := es.byKey[key]; existed {
		es.Bytes -= before.Size()
	}
	put(es.byKey, key, versions, c, latest)
	if after, exists := es.byKey[key]; exists {
		es.Bytes += after.Size()
	}
}

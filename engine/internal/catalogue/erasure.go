package catalogue

import (
	"maps"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// KeyErasure is the prefix of Erasure records, whose keys continue with a hash of the record. Only data that
// has had a member of version 0.2.0 has any.
const KeyErasure = "E/"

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

// Erasures holds the Erasure records. The zero value is empty.
type Erasures struct {
	byKey map[string]Erasure
	// Version is Facts.Version as of their last change.
	Version uint64
}

// All returns the records by catalogue key, in a new map.
func (es *Erasures) All() map[string]Erasure { return maps.Clone(es.byKey) }

func (es *Erasures) learn(c record.Codec, key string, versions []replica.Version) {
	if es.byKey == nil {
		es.byKey = map[string]Erasure{}
	}
	put(es.byKey, key, versions, c, latest)
}

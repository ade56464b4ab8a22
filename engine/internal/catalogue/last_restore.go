package catalogue

import (
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// KeyLastRestore is the whole key of the LastRestore record. It is ignored before level 13.
const KeyLastRestore = "z/"

// LastRestore records when a restore last succeeded in this cluster.
type LastRestore struct {
	_    struct{} `cbor:",toarray"`
	Time uint64   // Unix milliseconds
}

// LastRestoreOf returns the latest time among the versions of the record, or 0 if there is none.
func LastRestoreOf(c record.Codec, versions []replica.Version) (at uint64) {
	for _, v := range versions {
		if r, err := record.Decode[LastRestore](c, v.Value); err == nil {
			at = max(at, r.Time)
		}
	}
	return at
}

package catalogue

import (
	"strconv"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

// KeyStaging is the prefix of Staging records, whose keys continue with table/epoch. They are written only
// once all members have level 13.
const KeyStaging = "f/"

// Staging records that a restore is filling a later epoch of a table, which clients cannot see yet.
type Staging struct {
	_       struct{} `cbor:",toarray"`
	Table   string
	Epoch   uint64
	Options kv.TableOptions
	// Node and Actor run the restore, which ends with that actor.
	Node  string
	Actor clock.Actor
}

// Key returns the catalogue key of the record.
func (s Staging) Key() string { return KeyStaging + s.Table + "/" + strconv.FormatUint(s.Epoch, 10) }

// Restore records which mutations a restore has made in an epoch of a table. It is a sibling of the
// table's own records, so that it arrives together with them.
type Restore struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64
	Actor clock.Actor
	// Counters has the number of mutations in each partition.
	Counters []uint64
	// Replaces is set if the restore has dropped the table's earlier epoch. Otherwise that is merged in.
	Replaces bool
}

// RestoreOf finds the restore of an epoch among a table's records, and its dot. The counters are left out once
// another actor has rewritten the record, because clocks may then have forgotten the one that they refer to.
func RestoreOf(c record.Codec, versions []replica.Version, epoch uint64) (_ Restore, _ clock.Dot, found bool) {
	for _, v := range versions {
		if r, err := record.Decode[Restore](c, v.Value); err == nil && r.Epoch == epoch {
			if v.Dot.Actor != r.Actor {
				r.Counters = nil
			}
			return r, v.Dot, true
		}
	}
	return Restore{}, clock.Dot{}, false
}

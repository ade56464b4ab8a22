package catalogue

import (
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
)

// RetirementHorizon says that records of incarnations which are over have been dropped: a node whose catalogue knows of none that is as young may have missed an end of which
// nothing will tell it.
type RetirementHorizon struct {
	_    struct{} `cbor:",toarray"`
	Time uint64   // of the youngest of these, in unix milliseconds
}

// RetirementHorizonOf reads the date that holds out of the versions of the record: the latest. It is 0 when there is none.
func RetirementHorizonOf(c record.Codec, versions []replica.Version) (at uint64) {
	for _, v := range versions {
		if d, err := record.Decode[RetirementHorizon](c, v.Value); err == nil {
			at = max(at, d.Time)
		}
	}
	return at
}

// Youngest is the date of the last end of an incarnation of which the catalogue knows, in unix milliseconds; 0 for none.
func (f *Facts) Youngest() uint64 {
	at := f.Dropped
	for _, s := range f.Seals {
		if s.Retired {
			at = max(at, s.Time)
		}
	}
	return at
}

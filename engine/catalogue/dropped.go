package catalogue

import (
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
)

// RetirementHorizon records that old Retirement records have been deleted. A node whose catalogue
// knows no retirement at least this recent may have missed one, and can no longer learn of it.
type RetirementHorizon struct {
	_    struct{} `cbor:",toarray"`
	Time uint64   // of the newest deleted record, in Unix milliseconds
}

// RetirementHorizonOf returns the latest time among the versions of the record, or 0 if there are
// none.
func RetirementHorizonOf(c record.Codec, versions []replica.Version) (at uint64) {
	for _, v := range versions {
		if d, err := record.Decode[RetirementHorizon](c, v.Value); err == nil {
			at = max(at, d.Time)
		}
	}
	return at
}

// Youngest returns the time of the most recent completed retirement that the catalogue knows of, in
// Unix milliseconds, or 0 if there is none.
func (f *Facts) Youngest() uint64 {
	at := f.Dropped
	for _, s := range f.Seals {
		if s.Retired {
			at = max(at, s.Time)
		}
	}
	return at
}

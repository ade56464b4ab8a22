package catalogue

import (
	"cmp"

	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

// storageOption is the option whose record is a Shift.
const storageOption = "storage"

// StorageChange is the last change of where a table is kept.
type StorageChange struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64   // of the table
	// Stamp is the date of the change, and later than that of the shift before. It is never 0.
	Stamp uint64
	Stage Stage
}

// Stage is how far a table is on its way from memory to disc.
type Stage int

const (
	// InMemory is a table that nobody keeps on disc.
	InMemory Stage = iota
	// ToDisk is one that members write to their discs, while its options still say memory.
	ToDisk
	// OnDisk is one that the connected members have written.
	OnDisk
)

// KeyOfStorageChange is the key of that record.
func KeyOfStorageChange(table string) string { return KeyOfAltered(table, storageOption) }

// StorageChangeOf picks the record that holds: the latest shift, as far as it has come. It is the zero Shift
// when there is none.
func StorageChangeOf(c record.Codec, versions []replica.Version) (winner StorageChange) {
	for _, v := range versions {
		r, err := record.Decode[StorageChange](c, v.Value)
		if err == nil && cmp.Or(cmp.Compare(r.Epoch, winner.Epoch), cmp.Compare(r.Stamp, winner.Stamp), cmp.Compare(r.Stage, winner.Stage)) > 0 {
			winner = r
		}
	}
	return winner
}

// IsKept says whether members with a disc write the table there.
func (f TableFact) IsKept() bool { return f.Options.Storage == kv.OnDisk || f.Shift.Stage == ToDisk }

// withStorageChange is the table after a shift. In memory it has no sync, whatever the other side of a split set.
func (f TableFact) withStorageChange(t StorageChange) TableFact {
	if t.Stamp != 0 && t.Epoch == f.Epoch {
		if f.Shift, f.Options.Storage = t, ""; t.Stage == OnDisk {
			f.Options.Storage = kv.OnDisk
		}
	}
	if f.Options.Storage != kv.OnDisk {
		f.Options.Sync = ""
	}
	return f
}

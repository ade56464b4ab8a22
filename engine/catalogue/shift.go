package catalogue

import (
	"cmp"

	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

// storageOption is the option whose record is a StorageChange instead of an Altered.
const storageOption = "storage"

// StorageChange records the latest move of a table between memory and disk.
type StorageChange struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64   // of the table
	// Stamp is the time of the change. It is greater than that of the previous change, and never 0.
	Stamp uint64
	Stage Stage
}

// Stage is the progress of a table's move from memory to disk.
type Stage int

const (
	// InMemory means that no member stores the table on disk.
	InMemory Stage = iota
	// ToDisk means that members are writing the table to disk, while its options still say memory.
	ToDisk
	// OnDisk means that all connected members have written it.
	OnDisk
)

// KeyOfStorageChange returns the catalogue key of a table's StorageChange record.
func KeyOfStorageChange(table string) string { return KeyOfAltered(table, storageOption) }

// StorageChangeOf picks the winning record: the latest change at its furthest stage. It returns the
// zero value if there is none.
func StorageChangeOf(c record.Codec, versions []replica.Version) (winner StorageChange) {
	for _, v := range versions {
		r, err := record.Decode[StorageChange](c, v.Value)
		if err == nil && cmp.Or(cmp.Compare(r.Epoch, winner.Epoch), cmp.Compare(r.Stamp, winner.Stamp), cmp.Compare(r.Stage, winner.Stage)) > 0 {
			winner = r
		}
	}
	return winner
}

// IsKept reports whether members that have a disk write the table to it.
func (f TableFact) IsKept() bool { return f.Options.Storage == kv.OnDisk || f.Shift.Stage == ToDisk }

// withStorageChange returns the table with the change applied. A table in memory has no sync
// option, even if the other side of a network split set one.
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

package catalogue

import (
	"fmt"

	"github.com/kvnode/kvnode/engine/internal/replica"
)

// TableDirectory is a copy of a Raft group's list of strong tables, for nodes that cannot reach a
// voter. Only the group decides that list, so records are never merged: the highest version wins as
// a whole. A record with origin 0 and no names is an invitation: it asks all members to start their
// strong-table replicas, so that a group can be bootstrapped.
type TableDirectory struct {
	_                  struct{} `cbor:",toarray"`
	Origin, Generation uint64
	Version            uint64
	Voters             int
	Names              []string
}

// Key returns the catalogue key of the group's directory.
func (c TableDirectory) Key() string {
	return fmt.Sprintf("%s%x.%x", KeyTableDirectory, c.Origin, c.Generation)
}

// Renamed records that a strong table has taken the name of the eventual table in this epoch, whose
// keys move to the table To.
type Renamed struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64
	To    string
}

func (f *Facts) learnTableDirectory(key string, versions []replica.Version) {
	put(f.Censuses, key, versions, f.codec, func(winner, other TableDirectory) bool { return winner.Version > other.Version })
	clear(f.Taken)
	for _, c := range f.Censuses {
		for _, name := range f.InForce(c).Names {
			f.Taken[name] = true
		}
	}
}

// InForce returns c, without its voters and names if a recovery has since given its group a later
// generation.
func (f *Facts) InForce(c TableDirectory) TableDirectory {
	for _, other := range f.Censuses {
		if other.Origin == c.Origin && other.Generation > c.Generation {
			c.Voters, c.Names = 0, nil
		}
	}
	return c
}

// learnRenamed applies the earliest record of the highest epoch.
func (f *Facts) learnRenamed(table string, versions []replica.Version) {
	put(f.renamed, table, versions, f.codec, func(winner, other Renamed) bool { return winner.Epoch >= other.Epoch })
}

// Successor returns the new name of a table that was renamed because of a name clash.
func (f *Facts) Successor(table string, epoch uint64) (name string, isRenamed bool) {
	d, ok := f.renamed[table]
	return d.To, ok && d.Epoch == epoch
}

package catalogue

import (
	"fmt"

	"github.com/kvnode/kvnode/engine/replica"
)

// TableDirectory is a copy of which consistent tables a group of voters has. The group alone decides that, so
// no rule here weighs one name against another: the copy of the highest version holds as a whole. That
// of origin 0 has no names, and asks all members to get ready for a group.
type TableDirectory struct {
	_                  struct{} `cbor:",toarray"`
	Origin, Generation uint64
	Version            uint64
	Voters             int
	Names              []string
}

// Key is where the census of this group is.
func (c TableDirectory) Key() string {
	return fmt.Sprintf("%s%x.%x", KeyTableDirectory, c.Origin, c.Generation)
}

// Renamed says that a consistent table has the name of the table of this epoch, whose keys go on in another.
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

// InForce returns a census without voters and names if its group has been recovered since.
func (f *Facts) InForce(c TableDirectory) TableDirectory {
	for _, other := range f.Censuses {
		if other.Origin == c.Origin && other.Generation > c.Generation {
			c.Voters, c.Names = 0, nil
		}
	}
	return c
}

// learnRenamed keeps the earliest record of the highest epoch.
func (f *Facts) learnRenamed(table string, versions []replica.Version) {
	put(f.renamed, table, versions, f.codec, func(winner, other Renamed) bool { return winner.Epoch >= other.Epoch })
}

// Successor returns the name under which a table goes on, if it is displaced.
func (f *Facts) Successor(table string, epoch uint64) (name string, isRenamed bool) {
	d, ok := f.renamed[table]
	return d.To, ok && d.Epoch == epoch
}

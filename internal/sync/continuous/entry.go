package continuous

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
)

// entry is one entry of the log. Its times are the cluster's, in Unix milliseconds.
type entry struct {
	// Number begins at 1.
	Number uint64 `cbor:"1,keyasint"`
	// Author identifies the process that has written it, and Previous is Changes.ID of the entry before.
	Author   string `cbor:"2,keyasint"`
	Previous string `cbor:"3,keyasint,omitempty"`
	Changes  stream `cbor:"4,keyasint"`
	// Head and Summary are those of Changes. The file has Summary relative to the base, if there is one.
	Head       archive.Head      `cbor:"5,keyasint"`
	Summary    increment.Summary `cbor:"6,keyasint"`
	Generation generation        `cbor:"7,keyasint"`
	// Oldest is generation.First of the oldest generation that is kept.
	Oldest uint64 `cbor:"8,keyasint"`
	// LastChange is the latest entry whose increment has changes and is not a full backup.
	LastChange uint64 `cbor:"9,keyasint,omitempty"`
	// EarlierMarks is lastMarks of the entry before. The files of marks of format 1 are not linked, and are counted instead:
	// NumUnlinkedMarks has those of this entry and all before it.
	EarlierMarks     string `cbor:"12,keyasint,omitempty"`
	NumUnlinkedMarks int    `cbor:"10,keyasint,omitempty"`
	// Emptied has the time of the last state before a table may have lost its keys; see emptied.go.
	Emptied map[string]int64 `cbor:"11,keyasint,omitempty"`
	// Checked is as of the last check before it.
	Checked progress `cbor:"13,keyasint,omitzero"`
	// Base is Changes.ID of the entry that has stored the base, or ""; see positions.go. NumRepeated counts the positions
	// of idle tables that the entries since that one have had.
	Base        string `cbor:"14,keyasint,omitempty"`
	NumRepeated int    `cbor:"15,keyasint,omitempty"`

	// name is that of its file.
	name string
	// base is nil until it has been loaded.
	base positions
}

// generation describes a generation up to one of its entries.
type generation struct {
	// Full needs the increments after the entry After, at least up to First. It is nil if that of First is full itself.
	Full  *stream `cbor:"1,keyasint,omitempty"`
	After uint64  `cbor:"2,keyasint"`
	First uint64  `cbor:"3,keyasint"`
	// Previous is entry.Previous of First. Format 1 lacks it.
	Previous string `cbor:"8,keyasint,omitempty"`
	// Began is the time of First, and Earliest and Latest bound those of all entries. A wrong clock leaves those out of order.
	Began    int64 `cbor:"4,keyasint"`
	Earliest int64 `cbor:"5,keyasint"`
	Latest   int64 `cbor:"7,keyasint"`
	// Bytes includes the chunks that were uploaded for it.
	Bytes int64 `cbor:"6,keyasint"`
}

// token is added to the ancestors of a cluster that is restored while this entry is the last.
func (e *entry) token() uint64 { return increment.Hash(e.Changes.ID) }

// wasRestoredInto is false for a cluster that was restored from a file, or for a rehearsal before this entry was written.
func (e *entry) wasRestoredInto(cluster *answer) bool {
	return slices.Contains(cluster.head.Lineage.Ancestors, e.token())
}

// isContinuedBy reports whether a cluster knows all that this entry does.
func (e *entry) isContinuedBy(cluster *answer) bool {
	own, theirs := e.Summary.Position, cluster.summary.Position
	return own.IsOf(theirs.Origins) && !theirs.IsBefore(own) || e.wasRestoredInto(cluster)
}

// hasTable needs the positions, as tablesWith does.
func (e *entry) hasTable(name string) bool { return e.Summary.Position.Tables[name].ID != "" }

// tablesWith returns the sorted names of those of its tables that are wanted.
func (e *entry) tablesWith(isWanted func(name string) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(e.Summary.Position.Tables)), func(name string) bool { return !isWanted(name) })
}

// lastMarks names the last file of marks of this entry and its ancestors, or is "".
func (e *entry) lastMarks() string {
	if n := e.Changes.NumErasures; n > 0 && e.Changes.HasLinkedMarks {
		return e.Changes.file(erasuresFolder, n-1)
	}
	return e.EarlierMarks
}

package shell

import (
	"slices"

	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// NoteOmittedSiblings says how to download the current siblings of a key, if some were shown only as a
// size and a hash.
func (sh *Shell) NoteOmittedSiblings(table, key string, siblings []kv.Version) {
	if len(siblings) > 1 && slices.ContainsFunc(siblings, func(v kv.Version) bool { return valueio.IsOmitted(v.Value, v.Content) }) {
		about := &KeyError{Table: table, Key: key}
		sh.Notef("%s", about.ExpandHint("download a version with 'kvnode get TABLE KEY --sibling 1 > FILE'"))
	}
}

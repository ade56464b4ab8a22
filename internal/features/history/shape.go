package history

// Changes of shape.
//
// Entries have their values as they were written, but a conversion is no change (package ownrules). So undos, replays and
// restores first bring every value to the shape of the table's plugin, as a merge does, and write their results in it.
// Lists and the feed of edits show what was written.

import (
	"bytes"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/ownrules"
)

// Shape is that of a table's plugin, for the values of one key. The zero Shape converts nothing.
type Shape struct {
	Number int
	// Upgrade returns a value in the shape, or the value itself if it cannot be upgraded.
	Upgrade func(value []byte) []byte
}

// Of returns a value in the shape, if it can be upgraded. An edit that has broken a document can thus still be undone.
func (s Shape) Of(value []byte) []byte {
	if s.fits(value) {
		return value
	}
	return s.Upgrade(value)
}

// fits reports whether some values need no upgrade.
func (s Shape) fits(values ...[]byte) bool {
	for _, value := range values {
		if s.Number > 0 && !ownrules.IsOfShape(value, s.Number) {
			return false
		}
	}
	return true
}

// upgrade replaces the stored values of an edit, and reports whether they have changed.
func (s Shape) upgrade(e *Edit) (hasChanged bool) {
	base, value := s.Of(e.Base), s.Of(e.Value)
	hasChanged = !bytes.Equal(base, e.Base) || !bytes.Equal(value, e.Value)
	e.Base, e.Value = base, value
	if hasChanged && e.Kind == Changed && e.HasBase() {
		e.Places = placesOf(base, value)
	}
	return hasChanged
}

// errUnfit refuses to move a part of one value into another that has a different shape.
func (s Shape) errUnfit(e *Edit) error {
	return e.Refuse(fmt.Sprintf("after the change of shape, the plugin cannot upgrade one of the key's values to the shape %d: %s", s.Number, adviceToSave))
}

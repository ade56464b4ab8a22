package catalogue

import (
	"github.com/kvnode/kvnode/internal/kinds"
	"github.com/kvnode/kvnode/internal/util/private"
)

type (
	privateFacts struct{ Owner *Facts }
	factsMethods = private.Methods[privateFacts]
)

// Only other packages use this field, through private.Of, which the linter cannot see.
var _ = Facts{}.factsMethods

// IsMemoryChosen reports whether somebody has chosen the storage of a table in memory, when it was created or later.
func (w privateFacts) IsMemoryChosen(table string) bool {
	fact := w.Owner.Tables[table]
	record, exists := w.Owner.altered[kinds.MemoryChosen+"/"+table]
	return fact.Shift.Stamp != 0 || exists && record.Epoch == fact.Epoch
}

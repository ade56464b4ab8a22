package kinds

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// RefuseSave returns the error for a save in a table that does not merge it: one that is not three-way, or in
// which a causal context is a condition.
func RefuseSave(table string) error {
	return fmt.Errorf("%w: a save needs a three-way table without --order home, and %s is not one: use update, "+
		"or give the table a handler such as json-merge", kv.ErrUnsupported, table)
}

package engine

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

var errThreeWayCache = fmt.Errorf("%w: a three-way table keeps the history of its edits, and cannot evict keys: "+
	"use --merge siblings before --evict lru, or --evict none", kv.ErrBadOption)

// checkAlteredEviction refuses a change of options that the table's merge mode does not allow.
func checkAlteredEviction(t *table, wanted kv.TableOptions) error {
	if wanted.Evict != "" && t.isThreeWay() {
		return errThreeWayCache
	}
	return nil
}

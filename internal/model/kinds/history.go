package kinds

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// HasHistory reports whether the options ask for a history.
func HasHistory(o kv.TableOptions) bool { return o.History != "" && o.History != kv.NoTTL }

func checkHistory(o kv.TableOptions) error {
	if _, err := o.History.Duration(); err != nil {
		return fmt.Errorf("%w: history %.40q: use a duration such as 12h or 30d, or none", kv.ErrBadOption, o.History)
	}
	return nil
}

// CheckHistory refuses a history for a table that cannot have one. The options must say where the table is stored.
func CheckHistory(o kv.TableOptions, isThreeWay bool) error {
	var needs string
	switch {
	case !HasHistory(o):
		return nil
	case !isThreeWay:
		needs = "a three-way handler, such as --handler json-merge"
	case o.Storage != kv.OnDisk:
		needs = "--storage disk"
	case o.Deletes != kv.VisibleDeletes:
		needs = "--deletes visible"
	default:
		return nil
	}
	return fmt.Errorf("%w: a table with a history needs %s, as --documents has: give that, or --history none", kv.ErrBadOption, needs)
}

// RefuseHistory returns the error for a table without a history.
func RefuseHistory(table string) error {
	return fmt.Errorf("%w: table %s keeps no history: if it is a table of documents, start one with 'kvnode table alter %[2]s --history 30d'", kv.ErrUnsupported, table)
}

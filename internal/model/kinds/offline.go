package kinds

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

const strongIsNotOffline = "devices cannot write a strong table offline: leave it out"

// CheckOffline returns nil if devices may write the table without a network, and otherwise a
// kv.ErrUnsupported that says why not. mode is the merge mode of the table's handler.
//
// A device repeats its writes, and two cores may each apply one. Only a three-way table recognizes
// such duplicates. In any other, a repeated write would revive a deleted key.
func CheckOffline(o kv.TableOptions, mode kv.MergeMode, table string) error {
	var why string
	switch k := Of(o); {
	case k != Eventual:
		why = "is of the kind " + k.String()
	case o.Order == kv.HomeOrder:
		why = "has --order home"
	case mode != kv.MergeThreeWay:
		why = "is not three-way"
	default:
		return nil
	}
	return fmt.Errorf("%w: table %s %s, so it cannot be written offline: use an eventual table with a handler and --merge three-way", kv.ErrUnsupported, table, why)
}

func checkOldWrites(o kv.TableOptions) error {
	if o.AcceptOldWrites && o.RefuseOldWrites {
		return fmt.Errorf("%w: accept_old_writes and refuse_old_writes contradict each other: leave one out", kv.ErrBadOption)
	}
	return nil
}

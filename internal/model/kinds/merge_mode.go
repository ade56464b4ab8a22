package kinds

import "github.com/kvnode/kvnode/kv"

// AllowsMode reports whether the handler record of a table with these options can have a merge mode.
func AllowsMode(o kv.TableOptions, mode kv.MergeMode) bool {
	canBeWhole := Of(o) == Redis && o.Evict == ""
	return canBeWhole && mode != kv.MergeThreeWay || CanBeThreeWay(o) && mode != kv.MergeWhole
}

// CanBeThreeWay reports whether a table with these options can have kv.MergeThreeWay.
func CanBeThreeWay(o kv.TableOptions) bool {
	return !Has(o, NoThreeWay) && o.Evict == ""
}

package engine

import "slices"

// performSpills performs the effects that move or load spilled values, and returns the others.
func (d *Driver) performSpills(effects []Effect) []Effect {
	return slices.DeleteFunc(effects, func(effect Effect) bool {
		switch f := effect.(type) {
		case moveValues:
			d.engine.shared.moveValues()
		case *transferLoad:
			f.perform().apply(d.core)
			d.core.unfinished = true
		default:
			return false
		}
		return true
	})
}

// NumSpilled returns the number of values that were out of memory after the last tick.
func (d *Driver) NumSpilled() int64 { return d.engine.shared.store.spill.numValues.Load() }

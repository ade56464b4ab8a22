package check

import (
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// Access is an operation on a single key. The empty value stands for an absent key. No other value
// may be written twice.
type Access struct {
	Began, Ended          int64
	Writes, IsConditional bool
	Value, Expects        string
	// IsRefused says that the condition failed. IsUnknown says that the outcome is unknown, so the
	// write may take effect at any later time.
	IsRefused, IsUnknown bool
}

// IsLinearizable reports whether the accesses to one key, which is initially absent, are
// linearizable.
func IsLinearizable(all []Access) bool {
	ops := make([]porcupine.Operation, len(all))
	for i, a := range all {
		ops[i] = porcupine.Operation{Call: a.Began, Return: a.Ended, Input: a}
		if a.IsUnknown {
			ops[i].Return = math.MaxInt64
		}
	}
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) { return input.(Access).step(state.(string)) },
	}, withoutUnobserved(ops))
}

func (a Access) step(value string) (isPossible bool, next string) {
	switch {
	case !a.Writes:
		return a.Value == value, value
	case a.IsConditional && a.Expects != value:
		return a.IsRefused || a.IsUnknown, value
	default:
		return !a.IsRefused, a.Value
	}
}

// withoutUnobserved drops the writes of unknown outcome whose value nobody has read or expected, because
// each one doubles the search space. The only thing such a write can explain is a later failed
// condition, so those are dropped too.
func withoutUnobserved(ops []porcupine.Operation) []porcupine.Operation {
	seen := map[string]bool{"": true}
	for _, op := range ops {
		if a := op.Input.(Access); !a.Writes {
			seen[a.Value] = true
		} else if a.IsConditional {
			seen[a.Expects] = true
		}
	}
	firstUnknown := int64(math.MaxInt64)
	ops = slices.DeleteFunc(slices.Clone(ops), func(op porcupine.Operation) bool {
		if a := op.Input.(Access); !a.IsUnknown || seen[a.Value] {
			return false
		}
		firstUnknown = min(firstUnknown, op.Call)
		return true
	})
	return slices.DeleteFunc(ops, func(op porcupine.Operation) bool { return op.Input.(Access).IsRefused && op.Return > firstUnknown })
}

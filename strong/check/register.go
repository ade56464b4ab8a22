package check

import (
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// Access is an operation on a single key. The empty value is an absent key; no other is written twice.
type Access struct {
	Began, Ended          int64
	Writes, IsConditional bool
	Value, Expects        string
	// IsRefused says that the condition did not hold, and IsUnknown that nobody knows: it never ends.
	IsRefused, IsUnknown bool
}

// IsLinearizable reports whether the accesses to a key, which is absent at first, can each have taken
// place at one moment of its time.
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

// withoutUnobserved leaves out the puts of unknown outcome whose value nobody has read, since each doubles
// the search. All that one of them can explain is a refusal after it began, so those go too.
func withoutUnobserved(ops []porcupine.Operation) []porcupine.Operation {
	seen := map[string]bool{"": true}
	for _, op := range ops {
		if a := op.Input.(Access); !a.Writes {
			seen[a.Value] = true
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

package functions

// Calls without a node, for the tools that test, check and measure a plugin.

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// Caller runs a plugin's functions; *plugins.Module is one.
type Caller interface {
	// Exports returns an error if the plugin lacks the function.
	Exports(kind Kind) error
	// Call returns the function's output, a *kv.FunctionError, a *plugins.Trap, or an error for which
	// the function is not at fault.
	Call(ctx context.Context, kind Kind, in Input) (Output, error)
}

// Call is one call of a function, with everything that the function sees.
type Call struct {
	Kind  Kind
	Input Input
}

// Next returns the keys as a call at the time now finds them, after c has made the given writes.
// Like a table without a time to live of its own, it keeps a key's expiry time unless a write
// replaces it.
func (c Call) Next(writes []Write, now time.Time) []Record {
	records := slices.Clone(c.Input.Records)
	for i, w := range writes {
		switch r := &records[i]; w.Action {
		case Set:
			r.Value, r.IsAbsent = w.Value, false
		case SetWithTTL:
			r.Value, r.IsAbsent, r.TTL = w.Value, false, w.TTL
		case Delete:
			*r = Record{Key: r.Key, IsAbsent: true}
		case Keep:
		}
	}
	elapsed := max(now.Sub(c.Input.Now), -kv.MaxTTL) // so that the subtraction cannot overflow
	for i := range records {
		switch r := &records[i]; {
		case r.TTL == 0:
		case r.TTL <= elapsed:
			*r = Record{Key: r.Key, IsAbsent: true}
		default:
			r.TTL = min(r.TTL-elapsed, kv.MaxTTL)
		}
	}
	return records
}

// IsNotFound reports whether a node answers c without running the function, because c is a query
// whose keys are all absent.
func (c Call) IsNotFound() bool {
	return c.Kind == Query && !slices.ContainsFunc(c.Input.Records, func(r Record) bool { return !r.IsAbsent })
}

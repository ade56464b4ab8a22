package caller

import "context"

type repairKey struct{}

// SkippingCheck marks a call as an administrator's repair, whose writes the table's plugin does not check. It is a right
// of the caller, so it also covers the writes that the node computes, as for an undo. A client only asks for it, and
// the gateway decides.
func SkippingCheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, repairKey{}, true)
}

// SkipsCheck reports whether a context comes from SkippingCheck.
func SkipsCheck(ctx context.Context) bool { return ctx.Value(repairKey{}) != nil }

package ledger

// Sight is the former name of [Observation].
//
// Deprecated: Use Observation.
type Sight = Observation

// NewOnDisc is the former name of [NewOnDisk].
//
// Deprecated: Use NewOnDisk.
func NewOnDisc(nodes ...string) *Ledger { return NewOnDisk(nodes...) }

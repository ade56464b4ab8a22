package sim

// Busy documents.
//
// A node settles a document early while many people type in it (write_busy.go in package engine). The simulated documents
// have no prose, and too few clients for that. In these histories the nodes therefore settle early whenever the other
// conditions allow it, and all oracles apply as usual.

const countEarlySettlement = "early settlement"

// SettleEarly makes the documents of a history with Edits or Devices busy.
func (o *Options) SettleEarly() { o.settlesEarly = true }

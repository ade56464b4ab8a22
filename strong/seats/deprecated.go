package seats

// Steward is the former name of [Autopilot].
//
// Deprecated: Use Autopilot.
type Steward = Autopilot

// Patience is the former name of [Timeouts].
//
// Deprecated: Use Timeouts.
type Patience = Timeouts

// NewSteward is the former name of [NewAutopilot].
//
// Deprecated: Use NewAutopilot.
func NewSteward(t Timeouts) *Autopilot { return NewAutopilot(t) }

// Usual is the former name of [DefaultTimeouts].
//
// Deprecated: Use DefaultTimeouts.
func Usual() Timeouts { return DefaultTimeouts() }

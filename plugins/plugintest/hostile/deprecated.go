package hostile

// Fate is the former name of [Outcome].
//
// Deprecated: Use Outcome.
type Fate = Outcome

// Judged is the former name of [Resolved].
//
// Deprecated: Use Resolved.
const Judged = Resolved

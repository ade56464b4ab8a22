package check

// Sight is the former name of [Observation].
//
// Deprecated: Use Observation.
type Sight[K comparable] = Observation[K]

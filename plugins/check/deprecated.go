package check

// Law is the former name of [Property].
//
// Deprecated: Use Property.
type Law = Property

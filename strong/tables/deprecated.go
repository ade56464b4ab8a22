package tables

// Rivals is the former name of [NameChecker].
//
// Deprecated: Use NameChecker.
type Rivals = NameChecker

// Copies is the former name of [ReplicaWaiter].
//
// Deprecated: Use ReplicaWaiter.
type Copies = ReplicaWaiter

// Lineage is the former name of [AdoptionState].
//
// Deprecated: Use AdoptionState.
type Lineage = AdoptionState

package kvnode

// Holding is the former name of [MemberVersions].
//
// Deprecated: Use MemberVersions.
type Holding = MemberVersions

// Terms is the former name of [CallOptions].
//
// Deprecated: Use CallOptions.
type Terms = CallOptions

// OnDisc is the former name of [OnDisk].
//
// Deprecated: Use OnDisk.
const OnDisc = OnDisk

// EventJudged is the former name of [EventResolved].
//
// Deprecated: Use EventResolved.
const EventJudged = EventResolved

// EventBrought is the former name of [EventWritesReplayed].
//
// Deprecated: Use EventWritesReplayed.
const EventBrought = EventWritesReplayed

// EventMended is the former name of [EventCorruptionRepaired].
//
// Deprecated: Use EventCorruptionRepaired.
const EventMended = EventCorruptionRepaired

// EventUnmended is the former name of [EventCorruptionUnrepaired].
//
// Deprecated: Use EventCorruptionUnrepaired.
const EventUnmended = EventCorruptionUnrepaired

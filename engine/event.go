package engine

import "log/slog"

// EventKind names what happened.
type EventKind string

// The kinds of events.
const (
	EventMemberUp        EventKind = "member up"
	EventMemberDown      EventKind = "member down"
	EventForgotten       EventKind = "member forgotten"
	EventReady           EventKind = "node ready"
	EventRelease         EventKind = "all known members understand another release"
	EventOptionsDiffer   EventKind = "table created with different options on two sides"
	EventTableDropped    EventKind = "table dropped"
	EventConflict        EventKind = "conflict"
	EventResolved        EventKind = "conflict judged"
	EventUnresolved      EventKind = "keys unresolved: their handler has failed, and readers see only the newest version"
	EventOverlaps        EventKind = "overlaps: the handler had to choose between changes"
	EventTrap            EventKind = "handler trapped"
	EventRestart         EventKind = "node restarts"
	EventHandlerActive   EventKind = "handler active"
	EventImpure          EventKind = "handler depends on earlier calls: what it said is computed anew, and it is reset between calls from now on"
	EventRestartsPaused  EventKind = "the handler traps too often: it restarts no node for an hour, and keeps merging the other keys"
	EventShadowed        EventKind = "shadow compared"
	EventHandlerStopped  EventKind = "handler disabled by hand"
	EventBehind          EventKind = "member does not keep up with the mutations: it takes what it misses by repair"
	EventLinksMissing    EventKind = "links are missing"
	EventNotAtomic       EventKind = "conditions and counters are not atomic: no candidate for home node reaches all members"
	EventRepaired        EventKind = "replica repaired"
	EventAlarm           EventKind = "alarm"
	EventNameTaken       EventKind = "name taken"
	EventClosed          EventKind = "incarnation closed"
	EventRetired         EventKind = "incarnation retired"
	EventRestored        EventKind = "mutations of a closed incarnation made again"
	EventHistoryReleased EventKind = "history for a forgotten member released"
	EventWritesReplayed  EventKind = "writes made alone added"
	EventError           EventKind = "error"
)

// Events of the self-audit.
const (
	// EventCorrupt reports that a key's data no longer matches its stored fingerprint.
	EventCorrupt EventKind = "audit: stored data broke"
	// EventDiverged reports that a member with an equal clock has different data.
	EventDiverged EventKind = "audit: members hold different data under equal clocks"
	// EventCorruptionRepaired reports that a key has the correct data again. Peer has the same
	// data, and the attribute "how" says why it is considered correct.
	EventCorruptionRepaired EventKind = "audit: data mended"
	// EventDisputed reports that no majority agreed on a key's value, so all values were kept as
	// siblings.
	EventDisputed EventKind = "audit: no majority, the values are kept as siblings"
	// EventCorruptionUnrepaired reports, once, that no connected member has a good copy of a
	// corrupt key. Every scrub pass tries again.
	EventCorruptionUnrepaired EventKind = "audit: broken data that no member can mend"
)

// Event is something that an operator or a test may want to know.
type Event struct {
	Kind  EventKind
	Table string
	Key   string
	Peer  string
	Err   error
	// Attrs holds further details.
	Attrs []slog.Attr
}

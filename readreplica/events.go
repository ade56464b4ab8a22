package readreplica

import "github.com/kvnode/kvnode/internal/sync/feed/follower"

// Event is something that has happened to a replica; see [Config.OnEvent].
type Event struct {
	Kind EventKind
	// Core is the name of the node concerned, and Table that of the table. Either may be empty.
	Core, Table string
	// Err is the cause. It is nil for Connected, FullCopy, Started and Stopped.
	Err error
}

// EventKind says what has happened.
type EventKind string

// The kinds of event.
const (
	// Connected means that the replica has a core to which it forwards.
	Connected = EventKind(follower.Connected)
	// FullCopy means that a table has been copied as a whole, for the first time or again. Only then
	// can a key go back to an earlier value.
	FullCopy = EventKind(follower.FullCopy)
	// Started occurs once, when all selected tables that exist have been copied or given up.
	Started = EventKind(follower.Started)
	// TooLarge means that a table was given up because of Config.MaxBytes.
	TooLarge = EventKind(follower.TooLarge)
	// NoCopy means that a table that had a copy, or is named in Config.Tables, does not exist or may not
	// be read by the replica's user.
	NoCopy = EventKind(follower.NoCopy)
	// RepairFailed means that the replica cannot maintain its rows in an owned table, for example
	// because another has taken its name. It keeps trying.
	RepairFailed = EventKind(follower.RepairFailed)
	// Moving means that the replica is leaving a core for one with fewer replicas.
	Moving = EventKind(follower.Moving)
	// Disconnected means that the replica has lost or left a core, or has found none. It keeps trying.
	Disconnected = EventKind(follower.Disconnected)
	// StorageFailed means that a device cannot load its copy, and fetches it again, or cannot store it,
	// and does not update it meanwhile.
	StorageFailed = EventKind(follower.StorageFailed)
	// Stopped is the last event. Close waits until it has been handled.
	Stopped = EventKind(follower.Stopped)
)

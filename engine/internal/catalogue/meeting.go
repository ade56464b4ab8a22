package catalogue

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// KeyMeeting begins the key of a Meeting record, which continues with the actor that wrote it. The rest keeps that
// actor's records apart, and marks the one of a replay.
const KeyMeeting = "j/"

// Identity says where the data of a cluster come from.
type Identity struct {
	_ struct{} `cbor:",toarray"`
	// Origins identify the cluster. It has several if clusters have merged.
	Origins []uint64
	// Founded is when the first of them began, and Restored when a backup was last restored into one, or 0. Both are
	// Unix milliseconds.
	Founded, Restored uint64
}

// MayShareEdits reports whether an edit can be in the data of both clusters: they are the same, or one may have restored
// a backup of the other.
func (id Identity) MayShareEdits(other Identity) bool {
	isShared := func(origin uint64) bool { return slices.Contains(other.Origins, origin) }
	return slices.ContainsFunc(id.Origins, isShared) || id.MayHaveRestored(other) || other.MayHaveRestored(id)
}

// MayHaveRestored reports whether the cluster has restored a backup since the other began.
func (id Identity) MayHaveRestored(other Identity) bool {
	return id.Restored != 0 && id.Restored >= other.Founded
}

// Meeting records what a cluster had written when it first met another that had begun separately.
type Meeting struct {
	_        struct{} `cbor:",toarray"`
	Identity Identity
	Time     uint64 // Unix milliseconds
	Clocks   []PartitionClock
}

// PartitionClock has the last write of each actor in a partition.
type PartitionClock struct {
	_    struct{} `cbor:",toarray"`
	ID   PartitionID
	Last []clock.Dot
}

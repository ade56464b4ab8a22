package shard

import "time"

// Charter is the former name of [InitialConfig].
//
// Deprecated: Use InitialConfig.
type Charter = InitialConfig

// Roster is the former name of [Configuration].
//
// Deprecated: Use Configuration.
type Roster = Configuration

// Reign is the former name of [Leadership].
//
// Deprecated: Use Leadership.
type Reign = Leadership

// Reach is the former name of [LogPosition].
//
// Deprecated: Use LogPosition.
type Reach = LogPosition

// Fate is the former name of [ChangeKind].
//
// Deprecated: Use ChangeKind.
type Fate = ChangeKind

// Refounded is the former name of [Recovered].
//
// Deprecated: Use Recovered.
const Refounded = Recovered

// SameEnd is the former name of [KeepTTL].
//
// Deprecated: Use KeepTTL.
const SameEnd = KeepTTL

// ErrForgetful is the former name of [ErrLostEntries].
//
// Deprecated: Use ErrLostEntries.
var ErrForgetful = ErrLostEntries

// Found is the former name of [Bootstrap].
//
// Deprecated: Use Bootstrap.
func Found(h *Host, ch InitialConfig) (*Replica, error) { return Bootstrap(h, ch) }

// Patience is the former name of [RetryTimeout].
//
// Deprecated: Use RetryTimeout.
func Patience(bytes int) time.Duration { return RetryTimeout(bytes) }

// Unite is the former name of [MergeSpans].
//
// Deprecated: Use MergeSpans.
func Unite(lists ...[]Span) []Span { return MergeSpans(lists...) }

package engine

// Legacy is the former name of [CarriedState].
//
// Deprecated: Use CarriedState.
type Legacy = CarriedState

// Annex is the former name of [BackupSection].
//
// Deprecated: Use BackupSection.
type Annex = BackupSection

// Annexed is the former name of [RestoreSection].
//
// Deprecated: Use RestoreSection.
type Annexed = RestoreSection

// Judge is the former name of [LoadedHandler].
//
// Deprecated: Use LoadedHandler.
type Judge = LoadedHandler

// Discerner is the former name of [NewKeyHandler].
//
// Deprecated: Use NewKeyHandler.
type Discerner = NewKeyHandler

// Doubter is the former name of [PurityReporter].
//
// Deprecated: Use PurityReporter.
type Doubter = PurityReporter

// JudgeConflict is the former name of [RunHandler].
//
// Deprecated: Use RunHandler.
type JudgeConflict = RunHandler

// MadeAgain is the former name of [Reissued].
//
// Deprecated: Use Reissued.
type MadeAgain = Reissued

// OnDisc is the former name of [OnDisk].
//
// Deprecated: Use OnDisk.
const OnDisc = OnDisk

// EventJudged is the former name of [EventResolved].
//
// Deprecated: Use EventResolved.
const EventJudged = EventResolved

// EventMended is the former name of [EventCorruptionRepaired].
//
// Deprecated: Use EventCorruptionRepaired.
const EventMended = EventCorruptionRepaired

// EventUnmended is the former name of [EventCorruptionUnrepaired].
//
// Deprecated: Use EventCorruptionUnrepaired.
const EventUnmended = EventCorruptionUnrepaired

// EventBrought is the former name of [EventWritesReplayed].
//
// Deprecated: Use EventWritesReplayed.
const EventBrought = EventWritesReplayed

// CheckWatchPrevious returns nil.
//
// Deprecated: All members support the table option WatchPrevious.
func (*Engine) CheckWatchPrevious() error { return nil }

// CheckIndexes returns nil.
//
// Deprecated: All members support indexes, bags and transforms.
func (*Engine) CheckIndexes() error { return nil }

// CheckEachIndexes returns nil.
//
// Deprecated: All members support kv.Index.Each.
func (*Engine) CheckEachIndexes() error { return nil }

// CheckShards returns nil.
//
// Deprecated: All members support sharded tables.
func (*Engine) CheckShards() error { return nil }

// CheckRedis returns nil.
//
// Deprecated: All members support Redis tables.
func (*Engine) CheckRedis() error { return nil }

// CheckTypes returns nil, because all members can read media types.
func (contentSource) CheckTypes() error { return nil }

// CheckRedisTTL returns nil.
//
// Deprecated: All members support a time to live for Redis tables.
func (*Engine) CheckRedisTTL() error { return nil }

package engine

import "github.com/kvnode/kvnode/kv"

// The types of requests and results are defined in package kv. These aliases let the engine use
// them unqualified.
type (
	// Entry is a kv.Entry.
	Entry = kv.Entry
	// Version is a kv.Version.
	Version = kv.Version
	// State is a kv.State.
	State = kv.State
	// KV is a kv.KV.
	KV = kv.KV
	// Written is a kv.Written.
	Written = kv.Written
	// Change is a kv.Change.
	Change = kv.Change
	// Pattern is a kv.Pattern.
	Pattern = kv.Pattern

	// TableOptions are kv.TableOptions.
	TableOptions = kv.TableOptions
	// TableInfo is a kv.TableInfo.
	TableInfo = kv.TableInfo
	// TableType is a kv.TableType.
	TableType = kv.TableType
	// Sync is a kv.Sync.
	Sync = kv.Sync
	// Storage is a kv.Storage.
	Storage = kv.Storage
	// AckLevel is a kv.AckLevel.
	AckLevel = kv.AckLevel
	// Policy is a kv.Policy.
	Policy = kv.Policy
	// Deletes are kv.Deletes.
	Deletes = kv.Deletes

	// Handler is a kv.Handler.
	Handler = kv.Handler
	// Limits are kv.Limits.
	Limits = kv.Limits
	// Reset is a kv.Reset.
	Reset = kv.Reset
	// PluginInfo is a kv.PluginInfo.
	PluginInfo = kv.PluginInfo
	// CheckSummary is a kv.CheckSummary.
	CheckSummary = kv.CheckSummary
	// RunStats are kv.RunStats.
	RunStats = kv.RunStats
	// LogLine is a kv.LogLine.
	LogLine = kv.LogLine

	// Conflict is a kv.Conflict.
	Conflict = kv.Conflict
	// Outcome is a kv.Outcome.
	Outcome = kv.Outcome
	// VerdictKind is a kv.VerdictKind.
	VerdictKind = kv.VerdictKind
	// Resolution is a kv.Resolution.
	Resolution = kv.Resolution
	// Settlement is a kv.Settlement.
	Settlement = kv.Settlement
	// ReplayQuery is a kv.ReplayQuery.
	ReplayQuery = kv.ReplayQuery
	// Replayed is a kv.Replayed.
	Replayed = kv.Replayed
	// ShadowReport is a kv.ShadowReport.
	ShadowReport = kv.ShadowReport
	// Difference is a kv.Difference.
	Difference = kv.Difference

	// Member is a kv.Member.
	Member = kv.Member
	// Status is a kv.Status.
	Status = kv.Status
	// Release is a kv.Release.
	Release = kv.Release

	// WriteOption is a kv.WriteOption.
	WriteOption = kv.WriteOption
	// WriteOptions are kv.WriteOptions.
	WriteOptions = kv.WriteOptions
	// JournalOption is a kv.JournalOption.
	JournalOption = kv.JournalOption
	// JournalOptions are kv.JournalOptions.
	JournalOptions = kv.JournalOptions
	// InstallOption is a kv.InstallOption.
	InstallOption = kv.InstallOption
	// InstallOptions are kv.InstallOptions.
	InstallOptions = kv.InstallOptions
)

// Limits of what a client may send.
const (
	MaxKeyBytes    = kv.MaxKeyBytes
	MaxValueBytes  = kv.MaxValueBytes
	MaxModuleBytes = kv.MaxModuleBytes
	MaxBatch       = kv.MaxBatch
	MaxBatchBytes  = kv.MaxBatchBytes
	MaxCheckBytes  = kv.MaxCheckBytes
)

// Table options.
const (
	Set        = kv.Set
	OrderedSet = kv.OrderedSet

	AckLocal  = kv.AckLocal
	AckOne    = kv.AckOne
	AckQuorum = kv.AckQuorum
	AckAll    = kv.AckAll

	Keep        = kv.Keep
	LWW         = kv.LWW
	RestartNode = kv.RestartNode

	HiddenDeletes  = kv.HiddenDeletes
	VisibleDeletes = kv.VisibleDeletes

	OnDisk     = kv.OnDisk
	SyncAlways = kv.SyncAlways
	SyncNever  = kv.SyncNever
	InMemory   = kv.InMemory
)

// Reset modes, verdicts, and the log level of traps.
const (
	ResetStrict = kv.ResetStrict
	ResetNone   = kv.ResetNone

	VerdictValue  = kv.VerdictValue
	VerdictDelete = kv.VerdictDelete
	VerdictKeep   = kv.VerdictKeep
	VerdictError  = kv.VerdictError

	LevelTrap = kv.LevelTrap
)

// The states of an entry.
const (
	Single      = kv.Single
	Resolved    = kv.Resolved
	Kept        = kv.Kept
	Failed      = kv.Failed
	Quarantined = kv.Quarantined
	Disabled    = kv.Disabled
	Unavailable = kv.Unavailable
	Pending     = kv.Pending
	ByHand      = kv.ByHand
	Settled     = kv.Settled
	Overwritten = kv.Overwritten
)

// Errors about invalid requests. The caller must change the request.
var (
	ErrBadTableName   = kv.ErrBadTableName
	ErrBadOption      = kv.ErrBadOption
	ErrBadKey         = kv.ErrBadKey
	ErrValueTooLarge  = kv.ErrValueTooLarge
	ErrBadPattern     = kv.ErrBadPattern
	ErrBadContext     = kv.ErrBadContext
	ErrBadModule      = kv.ErrBadModule
	ErrModuleTooLarge = kv.ErrModuleTooLarge
	ErrBadResolution  = kv.ErrBadResolution
	ErrBadSiblings    = kv.ErrBadSiblings
	ErrBadLimits      = kv.ErrBadLimits
	ErrBadCheck       = kv.ErrBadCheck
	ErrBuiltinName    = kv.ErrBuiltinName
	ErrBadPluginName  = kv.ErrBadPluginName
	ErrBadBackup      = kv.ErrBadBackup
)

// Errors about what exists or is missing.
var (
	ErrNotFound        = kv.ErrNotFound
	ErrNoTable         = kv.ErrNoTable
	ErrTableExists     = kv.ErrTableExists
	ErrNoPlugin        = kv.ErrNoPlugin
	ErrNoHandler       = kv.ErrNoHandler
	ErrAmbiguous       = kv.ErrAmbiguous
	ErrPluginInUse     = kv.ErrPluginInUse
	ErrNoShadow        = kv.ErrNoShadow
	ErrNoEarlier       = kv.ErrNoEarlier
	ErrNoConflict      = kv.ErrNoConflict
	ErrNoMember        = kv.ErrNoMember
	ErrNotEmpty        = kv.ErrNotEmpty
	ErrMemberConnected = kv.ErrMemberConnected
)

// Errors about concurrent versions. The caller should read again and retry.
var (
	ErrConflict        = kv.ErrConflict
	ErrNotOpen         = kv.ErrNotOpen
	ErrTooManySiblings = kv.ErrTooManySiblings
)

// Errors about the cluster's state. Except for ErrNotAcknowledged, nothing was applied. Retrying
// may help.
var (
	ErrNotReady        = kv.ErrNotReady
	ErrClosed          = kv.ErrClosed
	ErrNoQuorum        = kv.ErrNoQuorum
	ErrDiskFull        = kv.ErrDiskFull
	ErrNotAcknowledged = kv.ErrNotAcknowledged
	ErrOverloaded      = kv.ErrOverloaded
	ErrNameTaken       = kv.ErrNameTaken
	ErrOldRelease      = kv.ErrOldRelease
)

// WithContext makes a write replace only what the read that returned the token has seen; see
// [kv.WithContext].
func WithContext(token string) WriteOption { return kv.WithContext(token) }

// IfUnchanged makes a write conditional; see [kv.IfUnchanged].
func IfUnchanged(token string) WriteOption { return kv.IfUnchanged(token) }

// WithAck overrides the table's acknowledgement level; see [kv.WithAck].
func WithAck(level AckLevel) WriteOption { return kv.WithAck(level) }

// GatherOptions applies options in order; see [kv.GatherOptions].
func GatherOptions(opts ...WriteOption) WriteOptions { return kv.GatherOptions(opts...) }

// OfTable selects the conflicts of one table; see [kv.OfTable].
func OfTable(name string) JournalOption { return kv.OfTable(name) }

// OfKey selects the conflicts of one key; see [kv.OfKey].
func OfKey(key string) JournalOption { return kv.OfKey(key) }

// OnlyOpen selects the open conflicts; see [kv.OnlyOpen].
func OnlyOpen() JournalOption { return kv.OnlyOpen() }

// AtMost selects the newest n conflicts; see [kv.AtMost].
func AtMost(n int) JournalOption { return kv.AtMost(n) }

// GatherJournalOptions applies options in order; see [kv.GatherJournalOptions].
func GatherJournalOptions(opts ...JournalOption) JournalOptions {
	return kv.GatherJournalOptions(opts...)
}

// WithCheck attaches a check report to a module; see [kv.WithCheck].
func WithCheck(report []byte) InstallOption { return kv.WithCheck(report) }

// GatherInstallOptions applies options in order; see [kv.GatherInstallOptions].
func GatherInstallOptions(opts ...InstallOption) InstallOptions {
	return kv.GatherInstallOptions(opts...)
}

// ReadCheck reads the summary of a check report; see [kv.ReadCheck].
func ReadCheck(report []byte, sha256 string) (CheckSummary, error) {
	return kv.ReadCheck(report, sha256)
}

// Tag returns the part of a context that identifies the key's current versions; see [kv.Tag].
func Tag(context string) string { return kv.Tag(context) }

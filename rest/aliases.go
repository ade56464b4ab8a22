package rest

import "github.com/kvnode/kvnode/kv"

// Aliases of the types in package kv, so that users of the client need only this package.
type (
	// Entry is a kv.Entry.
	Entry = kv.Entry
	// Version is a kv.Version.
	Version = kv.Version
	// Change is a kv.Change.
	Change = kv.Change
	// KV is a kv.KV.
	KV = kv.KV
	// Written is a kv.Written.
	Written = kv.Written
	// Pattern is a kv.Pattern.
	Pattern = kv.Pattern
	// TableOptions are kv.TableOptions.
	TableOptions = kv.TableOptions
	// TableInfo is a kv.TableInfo.
	TableInfo = kv.TableInfo
	// TableType is a kv.TableType.
	TableType = kv.TableType
	// Policy is a kv.Policy.
	Policy = kv.Policy
	// Deletes is a kv.Deletes.
	Deletes = kv.Deletes
	// AckLevel is a kv.AckLevel.
	AckLevel = kv.AckLevel
	// Limits are kv.Limits.
	Limits = kv.Limits
	// Handler is a kv.Handler.
	Handler = kv.Handler
	// Replayed is a kv.Replayed.
	Replayed = kv.Replayed
	// ReplayQuery is a kv.ReplayQuery.
	ReplayQuery = kv.ReplayQuery
	// LogLine is a kv.LogLine.
	LogLine = kv.LogLine
	// ShadowReport is a kv.ShadowReport.
	ShadowReport = kv.ShadowReport
	// Outcome is a kv.Outcome.
	Outcome = kv.Outcome
	// Reset is a kv.Reset.
	Reset = kv.Reset
	// PluginInfo is a kv.PluginInfo.
	PluginInfo = kv.PluginInfo
	// Conflict is a kv.Conflict.
	Conflict = kv.Conflict
	// JournalOption is a kv.JournalOption.
	JournalOption = kv.JournalOption
	// Resolution is a kv.Resolution.
	Resolution = kv.Resolution
	// Release is a kv.Release.
	Release = kv.Release
	// FunctionCall is a kv.FunctionCall.
	FunctionCall = kv.FunctionCall
	// FunctionResult is a kv.FunctionResult.
	FunctionResult = kv.FunctionResult
	// FunctionError is a kv.FunctionError.
	FunctionError = kv.FunctionError
	// Member is a kv.Member.
	Member = kv.Member
	// Status is a kv.Status.
	Status = kv.Status
)

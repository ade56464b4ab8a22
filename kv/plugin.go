package kv

import (
	"context"
	"encoding/json"
	"math"
	"time"
)

// Handler records the activation of a module as a table's handler, with everything that determines
// how it runs.
type Handler struct {
	Plugin string `json:"plugin"`
	// SHA256 identifies the module, in hex.
	SHA256 string `json:"sha256"`
	// Number is the module's PluginInfo.Number, or 0 if it is no longer installed.
	Number int `json:"number,omitempty"`
	// Epoch orders the records of a table. The one with the highest epoch is active.
	Epoch    uint64    `json:"epoch"`
	Time     time.Time `json:"time"`
	Limits   Limits    `json:"limits"`
	Rewriter int       `json:"rewriter"`
	// Disabled reports that the handler was disabled by hand. Readers then see the unresolved siblings.
	Disabled bool `json:"disabled,omitempty"`
	// Reason says why the handler is disabled.
	Reason string `json:"reason,omitempty"`
	// Merge is the table's merge mode. Nodes of earlier releases leave it empty, which means
	// MergeSiblings.
	Merge MergeMode `json:"merge,omitempty"`
	// Config is the handler configuration, a text that the module gets with every conflict.
	Config string `json:"config,omitempty"`
	// RemovalsWin reports that the table has the option of that name.
	RemovalsWin bool `json:"removals_win,omitempty"`
	// HasRules reports that the module has rules of its own on top of json-merge. It is set only for a table's active
	// handler, once the node has the module.
	HasRules bool `json:"has_rules,omitempty"`
	// ChecksWrites reports that the module exports check_write.
	ChecksWrites bool `json:"checks_writes,omitempty"`
}

// MaxHandlerConfigBytes limits a handler configuration.
const MaxHandlerConfigBytes = 16 << 10

// Limits bounds the resources of a handler. Fuel limits the instructions of one call. Zero fields
// mean the node's defaults, except for the limits per byte.
type Limits struct {
	MemoryBytes uint64 `json:"memory_bytes,omitempty"`
	Fuel        uint64 `json:"fuel,omitempty"`
	OutputBytes uint64 `json:"output_bytes,omitempty"`
	// Reset selects whether state survives between calls. Empty means ResetStrict.
	Reset Reset `json:"reset,omitempty"`
	// FuelPerByte and MemoryPerByte are added to Fuel and MemoryBytes for each byte of a call's input.
	// In an installed module, zero means that the limit does not grow. In an installation, zero means
	// the default, unless Fuel or MemoryBytes respectively is given; see ZeroPerByte.
	FuelPerByte   uint64 `json:"fuel_per_byte,omitempty"`
	MemoryPerByte uint64 `json:"memory_per_byte,omitempty"`
}

// ZeroPerByte asks an installation for a limit per byte of zero, instead of the default.
const ZeroPerByte uint64 = math.MaxUint64

// NearLimit says that a call of a plugin has used at least 80% of a limit.
type NearLimit struct {
	// Plugin is NAME@NUMBER.
	Plugin string `json:"plugin"`
	// Limit is fuel, memory, output_bytes or max_value_bytes.
	Limit string `json:"limit"`
	// Percent is the most that a call has used. A merged value can have more than 100% of max_value_bytes.
	Percent int `json:"percent"`
}

// Activation holds the choices that can accompany an activation.
type Activation struct {
	// Merge is the merge mode, as for MergeActivator. A shadow has none of its own.
	Merge MergeMode
	// Config is the handler configuration, and the empty string removes it. With nil, a module of the
	// active plugin keeps the table's configuration, and any other module gets none.
	Config *string
	// Shadow makes the module the table's shadow, as Store.ActivateShadow does.
	Shadow bool
	// Force allows a module that upgrades documents to a lower shape than the active one does, or to none. Late edits of
	// converted documents can then be lost.
	Force bool
}

// HandlerConfigurer is a Store whose handlers can have a configuration.
type HandlerConfigurer interface {
	// ActivateWith is Store.Activate with further choices, which all take effect in one step. It returns
	// ErrBadOption if the module is missing or does not accept the configuration, and ErrOldMembers if
	// the oldest member lacks that built-in handler.
	ActivateWith(ctx context.Context, table, plugin string, a Activation) (Handler, error)
}

// Reset selects whether a call of a handler can see state left by earlier calls.
type Reset string

const (
	// ResetStrict restores the module to its state after initialization at the end of every call.
	ResetStrict Reset = "strict"
	// ResetNone skips that step, which saves microseconds. It is for handlers whose verdicts do not
	// depend on earlier calls. If a node detects such a dependence, it reports it and resets the
	// handler from then on.
	ResetNone Reset = "none"
)

// PluginInfo describes one installed module.
type PluginInfo struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
	// Number numbers the modules of one name in the order of installation. It is meant for people
	// and is not unique: both sides of a network split may assign the same number.
	Number    int       `json:"number"`
	Size      int       `json:"size"`
	Installed time.Time `json:"installed"`
	Limits    Limits    `json:"limits"`
	Rewriter  int       `json:"rewriter"`
	// Builtin reports that the module is the built-in handler of that name, in this or an earlier release.
	Builtin bool `json:"builtin,omitempty"`
	// ThreeWay reports that the module's default merge mode is MergeThreeWay. A module asks for that
	// by exporting a function named merge_three_way.
	ThreeWay bool `json:"three_way,omitempty"`
	// Here reports whether the whole module has been replicated to this node.
	Here bool `json:"here"`
	// Tables lists the tables whose active handler it is.
	Tables []string `json:"tables"`
	// CandidateFor lists the tables that use another module of this name, or whose handler is
	// disabled. Store.Activate switches them to this module.
	CandidateFor []string `json:"candidate_for,omitempty"`
	// Shadows lists the tables whose shadow it is.
	Shadows []string `json:"shadows,omitempty"`
	// Checked summarizes the module's check report. It is nil if there is none.
	Checked *CheckSummary `json:"checked,omitempty"`
	// Check is the full check report, a CheckReport with further fields for people. Imports lists
	// the host functions that the module uses, and Runs has its statistics at this node. Only
	// Store.Plugin sets these three.
	Check   json.RawMessage `json:"check,omitempty"`
	Imports []string        `json:"imports,omitempty"`
	Runs    *RunStats       `json:"runs,omitempty"`
}

// RunStats counts the runs of a module at one node since the process started, both for readers and
// as the merger.
type RunStats struct {
	Runs uint64 `json:"runs"`
	// Values, Deletes, Keeps and Errors count the verdicts of each kind.
	Values  uint64 `json:"values"`
	Deletes uint64 `json:"deletes"`
	Keeps   uint64 `json:"keeps"`
	Errors  uint64 `json:"errors"`
	Traps   uint64 `json:"traps"`
	// Failures counts the runs that the node was unable to carry out.
	Failures uint64 `json:"failures"`
	Fuel     uint64 `json:"fuel"`
	// Took is the total time of all runs. It includes waiting for a free instance, but not loading
	// the module.
	Took time.Duration `json:"took_ns"`
}

// InstallOption configures one installation.
type InstallOption func(*InstallOptions)

// InstallOptions holds the combined effect of a list of InstallOption values.
type InstallOptions struct {
	// Check is the argument of WithCheck, or empty.
	Check json.RawMessage
}

// WithCheck attaches a check report to the module; see [ReadCheck]. An empty report is the same as
// none.
func WithCheck(report []byte) InstallOption {
	return func(o *InstallOptions) { o.Check = report }
}

// GatherInstallOptions applies options in order.
func GatherInstallOptions(opts ...InstallOption) InstallOptions { return gather(opts) }

// ShadowReport compares a table's shadow with its active handler, as far as this node knows.
type ShadowReport struct {
	Table   string
	Handler Handler
	// Compared counts distinct conflicts. It is the sum of Equal, for which both gave the same
	// outcome, and Different.
	Compared  int
	Equal     int
	Different int
	// Errors and Traps count the compared conflicts on which the shadow returned an error or
	// trapped.
	Errors int
	Traps  int
	// Differences lists the most recent conflicts with different outcomes, newest first.
	Differences []Difference
	// Refused counts the writes that the shadow's check_write would have refused. Refusals lists the most recent, newest first.
	Refused  int
	Refusals []Refusal
}

// Refusal is a write that a shadow would have refused.
type Refusal struct {
	Key string
	// User is empty in a cluster without users.
	User    string
	Message string
	Time    time.Time
}

// Difference is a conflict that the shadow resolves differently from the active handler.
type Difference struct {
	// ID identifies the conflict in the journal.
	ID     string
	Key    string
	Live   Outcome
	Shadow Outcome
	Time   time.Time
}

// LogLine is a line that a handler printed, or the cause of a trap.
type LogLine struct {
	Time time.Time
	// Node is where the handler ran. It is empty if that node's release does not report it.
	Node string
	// SHA256 identifies the module.
	SHA256 string
	// Level is debug, info, warn, error or trap.
	Level string
	Text  string
	// Table and Key identify the conflict on which the handler trapped. They are empty for printed
	// lines.
	Table string
	Key   string
}

// LevelTrap is the Level of a line that gives the cause of a trap.
const LevelTrap = "trap"

package kv

import (
	"encoding/json"
	"time"
)

// Handler is one handler record: what exactly runs for a table's conflicts.
type Handler struct {
	Plugin string `json:"plugin"`
	// SHA256 identifies the module, in hex.
	SHA256 string `json:"sha256"`
	// Number counts the modules of the plugin's name, for people; 0 when the module is not
	// installed any more.
	Number int `json:"number,omitempty"`
	// Epoch orders records: the highest is in force.
	Epoch    uint64    `json:"epoch"`
	Time     time.Time `json:"time"`
	Limits   Limits    `json:"limits"`
	Rewriter int       `json:"rewriter"`
	// Disabled says that the restart intensity of this module was exceeded, or that it was disabled
	// by hand; siblings are shown instead.
	Disabled bool `json:"disabled,omitempty"`
	// Reason says why it is disabled.
	Reason string `json:"reason,omitempty"`
}

// Limits bound a handler. Zero fields mean the host's defaults.
type Limits struct {
	MemoryBytes uint64 `json:"memory_bytes,omitempty"`
	Fuel        uint64 `json:"fuel,omitempty"`
	OutputBytes uint64 `json:"output_bytes,omitempty"`
	// Reset says what a call may find of the calls before it; empty means ResetStrict.
	Reset Reset `json:"reset,omitempty"`
}

// Reset says what a handler's call may find of the calls before it.
type Reset string

const (
	// ResetStrict shows nothing of them: the handler is put back into the state after its
	// initialisation when a call is over.
	ResetStrict Reset = "strict"
	// ResetNone shows what they left, which saves microseconds, for handlers that do not depend on
	// it. One that is found to do so is reported, and reset at that node from then on.
	ResetNone Reset = "none"
)

// PluginInfo describes one installed module.
type PluginInfo struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
	// Number counts the modules of this name in the order in which they were installed. It is for
	// people: two sides of a split may give it twice.
	Number    int       `json:"number"`
	Size      int       `json:"size"`
	Installed time.Time `json:"installed"`
	Limits    Limits    `json:"limits"`
	Rewriter  int       `json:"rewriter"`
	// Builtin says that it is the handler that this node brings along under the name.
	Builtin bool `json:"builtin,omitempty"`
	// Here says whether all its bytes have arrived at this node.
	Here bool `json:"here"`
	// Tables are those whose conflicts it judges now.
	Tables []string `json:"tables"`
	// CandidateFor are those that go on with another module of this name, or have disabled theirs;
	// Activate lets this one judge them.
	CandidateFor []string `json:"candidate_for,omitempty"`
	// Shadows are those in which it runs beside the handler in force, without effect.
	Shadows []string `json:"shadows,omitempty"`
	// Checked counts what the module's check report says; nil without a report.
	Checked *CheckSummary `json:"checked,omitempty"`
	// Check is the whole report, a CheckReport with more in it for people, Imports are the functions
	// of the host that the module uses, Runs counts what came of it at this node. Only Plugin fills
	// them.
	Check   json.RawMessage `json:"check,omitempty"`
	Imports []string        `json:"imports,omitempty"`
	Runs    *RunStats       `json:"runs,omitempty"`
}

// RunStats counts what came of the runs of a module at one node, for readers and as the merger,
// since its first incarnation in this process.
type RunStats struct {
	Runs uint64 `json:"runs"`
	// Values, Deletes, Keeps and Errors are verdicts.
	Values  uint64 `json:"values"`
	Deletes uint64 `json:"deletes"`
	Keeps   uint64 `json:"keeps"`
	Errors  uint64 `json:"errors"`
	Traps   uint64 `json:"traps"`
	// Failures are runs that this node could not make.
	Failures uint64 `json:"failures"`
	Fuel     uint64 `json:"fuel"`
	// Took is the time that all runs took together, waiting for an instance included, and loading
	// the module not.
	Took time.Duration `json:"took_ns"`
}

// InstallOption changes one installation.
type InstallOption func(*InstallOptions)

// InstallOptions is what the options of an installation come to.
type InstallOptions struct {
	// Check is the report of WithCheck, empty for none.
	Check json.RawMessage
}

// WithCheck lets a check report come along with the module; see ReadCheck. An empty one is none.
func WithCheck(report []byte) InstallOption {
	return func(o *InstallOptions) { o.Check = report }
}

// GatherInstallOptions applies options in order.
func GatherInstallOptions(opts ...InstallOption) InstallOptions { return gather(opts) }

// ShadowReport says what a table's shadow has been found to change, as far as this node knows.
type ShadowReport struct {
	Table   string
	Handler Handler
	// Compared counts conflicts, each once: those that would end equally, and those that would end
	// differently.
	Compared  int
	Equal     int
	Different int
	// Errors and Traps count what the shadow answered, among Compared.
	Errors int
	Traps  int
	// Differences are the latest of the different ones, newest first.
	Differences []Difference
}

// Difference is a conflict that would end differently under the shadow.
type Difference struct {
	// ID names the conflict in the journal.
	ID     string
	Key    string
	Live   Outcome
	Shadow Outcome
	Time   time.Time
}

// LogLine is something that a handler has printed, or why it trapped.
type LogLine struct {
	Time time.Time
	// Node is where the handler ran; empty when the node is of a release that does not tell.
	Node string
	// SHA256 is the module's.
	SHA256 string
	// Level is debug, info, warn, error, or trap.
	Level string
	Text  string
	// Table and Key say on what it trapped; they are empty for what was printed.
	Table string
	Key   string
}

// LevelTrap is the level of a line that says why a handler trapped.
const LevelTrap = "trap"

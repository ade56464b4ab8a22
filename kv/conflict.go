package kv

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
)

// Conflict is an entry in a node's journal of conflicts: one set of siblings of a key in an
// eventual table, and how it was resolved.
type Conflict struct {
	// ID is derived from the table, the key and the siblings, so it is the same on every node.
	ID       string    `json:"id"`
	Table    string    `json:"table"`
	Key      string    `json:"key"`
	Versions []Version `json:"versions"`
	// Base is the common ancestor that all Versions have overwritten. It is nil if there is none or
	// it is unknown.
	Base *Version `json:"base,omitempty"`
	// New reports that there never was a Base: each side created the key independently.
	New bool `json:"new,omitempty"`
	// State is what readers see while the conflict is open, and afterwards how it ended.
	State State `json:"state"`
	// Verdict is a [VerdictKind], [VerdictTrap] or [VerdictPolicy]. It is empty if this node knows
	// of no verdict, or of none from the active handler.
	Verdict string `json:"verdict"`
	Value   []byte `json:"value,omitempty"`
	Reason  string `json:"reason,omitempty"`
	// Recorded is nil unless the verdict on record no longer applies. That is the case when the
	// conflict is open, and the handler that gave the verdict is disabled, has been replaced or
	// cannot run now. Recorded then holds that verdict, while State, Verdict, Value and Reason
	// describe the present situation.
	Recorded *Outcome `json:"recorded,omitempty"`
	// Plugin and SHA256 identify the module that gave the verdict.
	Plugin string `json:"plugin,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
	Fuel   uint64 `json:"fuel,omitempty"`
	// Took is how long the handler ran, at the node where the verdict was computed.
	Took time.Duration `json:"took_ns,omitempty"`
	// Merger is the node that was responsible for running the handler, as far as this node knows.
	Merger string `json:"merger,omitempty"`
	// Restarted is the node that restarted because of the conflict, if any.
	Restarted string    `json:"restarted,omitempty"`
	Time      time.Time `json:"time"`
	// Open reports whether the key still has exactly these siblings.
	Open bool `json:"open"`
	// Content replaces a Value of more than 128 bytes in a content table.
	Content *Content `json:"content,omitempty"`
	// Type is set in a Redis table. It is that of the built-in merge, or StringValue if that is a delete.
	Type ValueType `json:"type,omitempty"`
	// Calls lists the calls of the handler that merged the conflict in a three-way table, in order.
	// It is set if this node has run them. NumCalls is their number, which is greater than
	// len(Calls) if only the last ones are listed.
	Calls    []MergeCall `json:"calls,omitempty"`
	NumCalls int         `json:"num_calls,omitempty"`
	// ThreeWay reports that the table is three-way, so that its handler never gets all of Versions in
	// one call.
	ThreeWay bool `json:"three_way,omitempty"`
	// Overlaps and NumOverlaps are as in Entry. They remain after the conflict has ended.
	Overlaps    []string `json:"overlaps,omitempty"`
	NumOverlaps int      `json:"num_overlaps,omitempty"`
	// Config is the configuration of the handler that gave the verdict.
	Config string `json:"config,omitempty"`
	// EarlierOverlaps reports that the overlaps are those of a handler or a configuration that has been
	// replaced since, and not those of Verdict.
	EarlierOverlaps bool `json:"earlier_overlaps,omitempty"`
	// Discarded reports that a write has replaced Versions although the handler had not merged them, for
	// example because it had failed. That counts as one overlap, whose place is the whole value.
	Discarded bool `json:"discarded,omitempty"`
	// MergedAt is set if this node has only heard of the overlaps. It names a node that has run the
	// handler, whose entry is complete.
	MergedAt string `json:"merged_at,omitempty"`
	// Details says what each side had at the first overlaps. Edits are the writes that went into a
	// three-way merge with overlaps, and that later ones had replaced. Whatever lost is in Versions or
	// in Edits. Store.Conflict sets both, and Store.Conflicts neither.
	Details []Overlap `json:"details,omitempty"`
	Edits   []Version `json:"edits,omitempty"`
	// Brief reports that a listing has left out the versions and all values. NumVersions is then the
	// number of the former.
	Brief       bool `json:"brief,omitempty"`
	NumVersions int  `json:"num_versions,omitempty"`
	// Rules is set if the plugin has rules of its own, and is its configuration of json-merge. Decisions are the first 64
	// places in Calls for which those rules have set or picked a value. Only Store.Conflict sets them.
	Rules     string     `json:"rules,omitempty"`
	Decisions []Decision `json:"decisions,omitempty"`
}

// Decision is the answer of one of a plugin's own rules. Its values are JSON, but end in "…" after 4 KiB.
type Decision struct {
	// Call is the number of the handler's call, from 1.
	Call int `json:"call"`
	// Rule is the rule's path, and Place the JSON Pointer at which it has applied.
	Rule  string `json:"rule"`
	Place string `json:"place"`
	// Base is empty if both sides have added the value.
	Base  string `json:"base,omitempty"`
	Older string `json:"older"`
	Newer string `json:"newer"`
	// Merged is what json-merge has offered, and Result what the rule has returned.
	Merged string `json:"merged"`
	Result string `json:"result"`
}

// Author says who wrote a version. A restored version names the node that restored it, and no user. A
// node of an earlier release names no users, and is itself named only until it restarts.
type Author struct {
	// Node is the name of the node that applied the write. For one that was forwarded, that is the
	// key's home node. It is empty if only the user or the device is known.
	Node string `json:"node"`
	// User is empty if the node has no users, or the user is not known.
	User string `json:"user,omitempty"`
	// Device is the ID of the device that pushed the write, in hexadecimal. It is empty for any other
	// write, and for one that was applied while a member ran 0.1.0.
	Device string `json:"device,omitempty"`
}

// Overlap is one place at which a handler had to choose between changes.
type Overlap struct {
	// Place is a JSON Pointer or a line number in the result of the handler's call with the number
	// Call, counted from 1.
	Place string `json:"place"`
	Call  int    `json:"call"`
	// Sides has what each version of that call had there, oldest first. Of Base and Result, only the
	// value is set.
	Sides  []Excerpt `json:"sides"`
	Base   Excerpt   `json:"base"`
	Result Excerpt   `json:"result"`
}

// Excerpt is a version whose Value is only its part at an overlap: a JSON value, or some lines.
type Excerpt struct {
	Version

	// At says where the version has that part, in the form of Overlap.Place. It names an enclosing value
	// if no single one corresponds to the place. Of an array, Value then has the elements that may.
	At string `json:"at"`
	// Absent reports that the version has nothing there, and Cut that Value is only the first 16 KiB.
	Absent bool `json:"absent,omitempty"`
	Cut    bool `json:"cut,omitempty"`
	// Merged reports that the part comes from several edits, or that it is not known from which.
	Merged bool `json:"merged,omitempty"`
}

// WithoutValues returns the conflict as a brief listing has it.
func (c Conflict) WithoutValues() Conflict {
	c.Brief, c.NumVersions = true, max(c.NumVersions, len(c.Versions))
	c.Versions, c.Base, c.Value, c.Recorded, c.Calls, c.Details, c.Edits, c.Config = nil, nil, nil, nil, nil, nil, nil, ""
	return c
}

// Inputs returns the versions that a handler receives: Versions without those that equal a later
// one, such as repeated deletes. The result shares its bytes with c.
func (c Conflict) Inputs() []Version {
	var out []Version
	for i, v := range c.Versions {
		isEqual := func(later Version) bool {
			isOtherContent := v.Content != nil && later.Content != nil && *v.Content != *later.Content
			return !isOtherContent && later.Deleted == v.Deleted && later.Expires.Equal(v.Expires) && bytes.Equal(later.Value, v.Value)
		}
		if !slices.ContainsFunc(c.Versions[i+1:], isEqual) {
			out = append(out, v)
		}
	}
	return out
}

// Outcome returns the verdict on record and the state in which it left the conflict, even if the
// handler has since been replaced or disabled, or the conflict has ended. An empty Verdict means
// that no handler is known to have run. The result shares its bytes with c.
func (c Conflict) Outcome() Outcome {
	if c.Recorded != nil {
		return *c.Recorded
	}
	o := Outcome{State: c.State, Verdict: c.Verdict, Value: c.Value, Reason: c.Reason}
	switch o.Verdict {
	case string(VerdictValue), string(VerdictDelete):
		o.State = Resolved
	case string(VerdictKeep):
		o.State = Kept
	case string(VerdictError):
		o.State = Failed
	case VerdictTrap:
		o.State = Quarantined
	}
	return o
}

// Outcome is the result of one handler for one conflict.
type Outcome struct {
	State State
	// Verdict is as in Conflict. It is empty if no handler has run.
	Verdict string
	// Value is the value that readers see. It is omitted if larger than 64 KiB.
	Value  []byte
	Reason string
}

// VerdictKind is the kind of decision that a handler returned.
type VerdictKind string

// A handler returns a merged value, deletes the key, keeps the siblings undecided, or reports an
// error.
const (
	VerdictValue  VerdictKind = "value"
	VerdictDelete VerdictKind = "delete"
	VerdictKeep   VerdictKind = "keep"
	VerdictError  VerdictKind = "error"
)

// Further values of Conflict.Verdict.
const (
	// VerdictTrap means that the handler trapped.
	VerdictTrap = "trap"
	// VerdictPolicy means that the table's Policy decided, not a handler.
	VerdictPolicy = "policy"
)

// Resolution says how to end a conflict by hand. Set exactly one field.
type Resolution struct {
	// Value becomes the key's value. Nil means unset; use an empty slice for an empty value.
	// In a conflict of a hash or a set, it is a JSON object or array of strings.
	Value []byte
	// Pick selects one of Conflict.Versions, counting from 1. Picking a delete removes the key.
	Pick int
	// Delete removes the key.
	Delete bool
}

// Settlement counts the keys given to Settle by their outcome.
type Settlement struct {
	// Settled keys now have what readers saw as their only version, or are absent if readers saw no
	// value.
	Settled int `json:"settled"`
	// Kept, Failed, Quarantined, Disabled and Unavailable keys were left unchanged because there is
	// no verdict to write. The names are those of [State].
	Kept        int `json:"kept"`
	Failed      int `json:"failed"`
	Quarantined int `json:"quarantined"`
	Disabled    int `json:"disabled"`
	Unavailable int `json:"unavailable"`
	// Single keys had no conflict. Changed keys received another version in the meantime.
	Single  int `json:"single"`
	Changed int `json:"changed"`
}

// JournalOption filters a listing of the journal of conflicts.
type JournalOption func(*JournalOptions)

// JournalOptions holds the combined effect of a list of JournalOption values.
type JournalOptions struct {
	// Table and Key, unless empty, select one table and one key. Open omits conflicts that have
	// ended.
	Table, Key string
	Open       bool
	// Limit is the maximum number of conflicts. Zero means no limit but MaxListedConflicts.
	Limit int
	// Overlaps omits conflicts without overlaps, and Brief leaves out the versions and all values.
	Overlaps, Brief bool
	// Before, unless empty, selects the conflicts that are older than the one with this ID.
	Before string
	// Internal is set by the parts of a node.
	Internal caller.JournalOptions
}

// MaxListedConflicts bounds one listing of the journal; continue it with [OlderThan]. Beyond 32 MiB of
// stored values, its further conflicts are brief.
const MaxListedConflicts = 10_000

// OnlyOverlaps selects the conflicts in which the handler had to choose between changes, open or not, and
// those that are Discarded.
func OnlyOverlaps() JournalOption { return func(o *JournalOptions) { o.Overlaps = true } }

// Briefly leaves out the versions and all values, which saves reading them.
func Briefly() JournalOption { return func(o *JournalOptions) { o.Brief = true } }

// OlderThan selects the conflicts that are older than the one with this ID or unambiguous prefix.
func OlderThan(id string) JournalOption { return func(o *JournalOptions) { o.Before = id } }

// OfTable selects the conflicts of one table.
func OfTable(name string) JournalOption { return func(o *JournalOptions) { o.Table = name } }

// OfKey selects the conflicts of one key.
func OfKey(key string) JournalOption { return func(o *JournalOptions) { o.Key = key } }

// OnlyOpen selects the conflicts whose keys still have exactly the same siblings.
func OnlyOpen() JournalOption { return func(o *JournalOptions) { o.Open = true } }

// AtMost selects the newest n conflicts. Zero means no limit.
func AtMost(n int) JournalOption { return func(o *JournalOptions) { o.Limit = n } }

// GatherJournalOptions applies options in order, so later ones override earlier ones.
func GatherJournalOptions(opts ...JournalOption) JournalOptions { return gather(opts) }

// ReplayQuery selects recorded conflicts and the module to run on them.
type ReplayQuery struct {
	// ID selects one conflict by its ID or an unambiguous prefix. Without an ID, Table selects the
	// conflicts of one table.
	ID    string
	Table string
	// Limit is the maximum number of conflicts, newest first. Zero means no limit.
	Limit int
	// Plugin refers to an installed or built-in module, as in Store.Activate. Empty means the
	// active handler of each conflict's table.
	Plugin string
	// HandlerConfig, unless nil, replaces the configuration that the module would get. If the module does
	// not accept it, the error is ErrBadOption.
	HandlerConfig *string
}

// Replayed is the result of running a module on a recorded conflict.
type Replayed struct {
	ID    string
	Table string
	Key   string
	// Before is the recorded outcome, and After the outcome of the replay.
	Before Outcome
	After  Outcome
	// Changed reports that a verdict was recorded and After differs from it.
	Changed bool
	Fuel    uint64
	Took    time.Duration
}

// Explainer is a Store that can show the state of a key on every member.
type Explainer interface {
	// Explain asks the connected members which versions of a key they have, and waits at most one
	// second. An absent key is not an error. A strong table is ErrUnsupported.
	Explain(ctx context.Context, table, key string) (Explanation, error)
}

// Explanation is the state of a key across the cluster.
type Explanation struct {
	// Entry is what readers see at the local node.
	Entry Entry
	// Options are the table's options. Handler is its active handler, or nil if the Policy decides.
	Options TableOptions
	Handler *Handler
	// Members are the known nodes, sorted by name. For a local table it is only the local node.
	Members []MemberVersions
}

// MemberVersions lists the versions of a key that one member has. Each is identified by its
// Version.Dot.
type MemberVersions struct {
	Name string `json:"name"`
	// Incarnation is the prefix of the dots that the member currently writes.
	Incarnation string `json:"incarnation"`
	Self        bool   `json:"self"`
	Connected   bool   `json:"connected"`
	// Answered reports that the member replied. If it did not, Has and Lacks are based on what it
	// has confirmed earlier.
	Answered bool     `json:"answered"`
	Has      []string `json:"has"`
	// Lacks lists the versions that other members have and that no member has replaced.
	Lacks []string `json:"lacks"`
	// Outdated lists the versions in Has that another member has replaced or deleted.
	Outdated []string `json:"outdated"`
}

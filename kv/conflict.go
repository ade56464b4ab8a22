package kv

import (
	"bytes"
	"context"
	"slices"
	"time"
)

// Conflict is one entry of the journal.
type Conflict struct {
	// ID is the same on every node: it names table, key and siblings.
	ID       string    `json:"id"`
	Table    string    `json:"table"`
	Key      string    `json:"key"`
	Versions []Version `json:"versions"`
	// Base is the version that all of these have overwritten; nil when there is none or it is not
	// known.
	Base *Version `json:"base,omitempty"`
	// New says that there is no Base because there never was one: every side has made the key anew.
	New bool `json:"new,omitempty"`
	// State says what readers see of it while it is open, and then how it ended.
	State State `json:"state"`
	// Verdict is value, delete, keep, error, trap, policy, or empty when this node knows of none,
	// or of none by the handler in force.
	Verdict string `json:"verdict"`
	Value   []byte `json:"value,omitempty"`
	Reason  string `json:"reason,omitempty"`
	// Recorded is the verdict that this node has on record, where State, Verdict, Value and Reason
	// tell of an open conflict that the handler which gave it is disabled, is not in force any
	// more, or cannot run now; else nil.
	Recorded *Outcome `json:"recorded,omitempty"`
	// Plugin and SHA256 name the module that judged it.
	Plugin string `json:"plugin,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
	Fuel   uint64 `json:"fuel,omitempty"`
	// Took is how long the handler ran at the node that this one knows the verdict of.
	Took time.Duration `json:"took_ns,omitempty"`
	// Merger is the node that had to run the handler for it, as far as this node knows.
	Merger string `json:"merger,omitempty"`
	// Restarted is the node that restarted because of it.
	Restarted string    `json:"restarted,omitempty"`
	Time      time.Time `json:"time"`
	// Open says whether the key still has exactly these siblings.
	Open bool `json:"open"`
}

// Inputs are the versions that a handler is given of the conflict: those that are not equal to a
// later one, as several deletes are. They share the entry's bytes.
func (c Conflict) Inputs() []Version {
	var out []Version
	for i, v := range c.Versions {
		isEqual := func(later Version) bool {
			return later.Deleted == v.Deleted && later.Expires.Equal(v.Expires) && bytes.Equal(later.Value, v.Value)
		}
		if !slices.ContainsFunc(c.Versions[i+1:], isEqual) {
			out = append(out, v)
		}
	}
	return out
}

// Outcome is the verdict on record, in the state in which it left the conflict: also where the
// handler that gave it is not in force any more, or is disabled, and when the conflict is over. It
// shares the entry's bytes. Without a Verdict nobody is known to have judged.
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

// Outcome is how a conflict ends under one handler.
type Outcome struct {
	State State
	// Verdict is as in a Conflict; empty where nobody has judged.
	Verdict string
	// Value is what readers see, if it has at most 64 KiB.
	Value  []byte
	Reason string
}

// VerdictKind is what a handler decided.
type VerdictKind string

// The kinds of verdicts.
const (
	VerdictValue  VerdictKind = "value"
	VerdictDelete VerdictKind = "delete"
	VerdictKeep   VerdictKind = "keep"
	VerdictError  VerdictKind = "error"
)

// What else may stand in a Conflict's Verdict.
const (
	// VerdictTrap says that the handler trapped.
	VerdictTrap = "trap"
	// VerdictPolicy says that no handler has decided, but the table's policy.
	VerdictPolicy = "policy"
)

// Resolution is how somebody ends a conflict by hand: exactly one of its fields is set.
type Resolution struct {
	// Value becomes the key's value; nil when it is not meant, empty for an empty value.
	Value []byte
	// Pick is the number, counted from 1, of the version in the journal's entry that becomes the
	// key's value; one that is a delete makes it absent.
	Pick int
	// Delete makes the key absent.
	Delete bool
}

// Settlement counts what became of the keys that Settle was asked to settle.
type Settlement struct {
	// Settled keys have one version now, or none: what readers saw before.
	Settled int `json:"settled"`
	// Kept, Failed, Quarantined, Disabled and Unavailable were left as they are, because nobody has
	// decided; the names are those of State.
	Kept        int `json:"kept"`
	Failed      int `json:"failed"`
	Quarantined int `json:"quarantined"`
	Disabled    int `json:"disabled"`
	Unavailable int `json:"unavailable"`
	// Single had no conflict, Changed got another version meanwhile.
	Single  int `json:"single"`
	Changed int `json:"changed"`
}

// JournalOption chooses among the entries of the journal.
type JournalOption func(*JournalOptions)

// JournalOptions are what the options of one listing say together.
type JournalOptions struct {
	// Table is the only table, and Key the only key, empty for all. Open leaves out what is over.
	Table, Key string
	Open       bool
	// Limit bounds the number of entries, 0 for none.
	Limit int
}

// OfTable chooses the conflicts of one table.
func OfTable(name string) JournalOption { return func(o *JournalOptions) { o.Table = name } }

// OfKey chooses the conflicts of one key.
func OfKey(key string) JournalOption { return func(o *JournalOptions) { o.Key = key } }

// OnlyOpen chooses the conflicts whose keys still have exactly these siblings.
func OnlyOpen() JournalOption { return func(o *JournalOptions) { o.Open = true } }

// AtMost chooses the newest n; 0 is no bound.
func AtMost(n int) JournalOption { return func(o *JournalOptions) { o.Limit = n } }

// GatherJournalOptions applies options, the later ones over the earlier ones.
func GatherJournalOptions(opts ...JournalOption) JournalOptions { return gather(opts) }

// ReplayQuery chooses recorded conflicts, and what is to judge them.
type ReplayQuery struct {
	// ID is one conflict, or an unambiguous beginning of its ID. Table is, without an ID, the table
	// whose conflicts are meant.
	ID    string
	Table string
	// Limit bounds the number of conflicts, the newest first; 0 for none.
	Limit int
	// Plugin names a module as Activate takes it, an installed or a built-in one; empty means the
	// handler in force for the conflict's table.
	Plugin string
}

// Replayed is what a module makes of a recorded conflict.
type Replayed struct {
	ID    string
	Table string
	Key   string
	// Before is what was recorded, After how the conflict would end now.
	Before Outcome
	After  Outcome
	// Changed says that a verdict was recorded and After is another.
	Changed bool
	Fuel    uint64
	Took    time.Duration
}

// Explainer is a Store that tells how a key stands in the whole cluster.
type Explainer interface {
	// Explain asks the connected members what they have of a key, for a second at most. An absent key
	// is no error.
	Explain(ctx context.Context, table, key string) (Explanation, error)
}

// Explanation is how a key stands.
type Explanation struct {
	// Entry is what readers see at the node that was asked.
	Entry Entry
	// Options are the table's, and Handler is the one in force; nil when the policy decides.
	Options TableOptions
	Handler *Handler
	// Members are the known nodes by name; of a local table, the one that was asked.
	Members []MemberVersions
}

// MemberVersions is what one member has of a key. Versions are named by their Dot.
type MemberVersions struct {
	Name string `json:"name"`
	// Incarnation is what the dots begin with that the member writes now.
	Incarnation string `json:"incarnation"`
	Self        bool   `json:"self"`
	Connected   bool   `json:"connected"`
	// Answered says that the member has told what it has. Otherwise Has is what it has confirmed
	// earlier, and Lacks what it has not.
	Answered bool     `json:"answered"`
	Has      []string `json:"has"`
	// Lacks are the versions that stand at other members, and that nobody has replaced.
	Lacks []string `json:"lacks"`
	// Outdated are those of Has that another member has replaced or deleted.
	Outdated []string `json:"outdated"`
}

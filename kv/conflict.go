package kv

import (
	"bytes"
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

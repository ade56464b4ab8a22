package httpwire

import (
	"cmp"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// ConflictJSON is a kv.Conflict in JSON.
type ConflictJSON struct {
	ID    string `json:"id"`
	Table string `json:"table"`
	KeyJSON
	ValueJSON

	Versions []VersionJSON `json:"versions"`
	// Base is the common ancestor of the versions, if known.
	Base *VersionJSON `json:"base,omitempty"`
	// New reports that there never was a base: each side created the key independently.
	New       bool          `json:"new,omitempty"`
	State     kv.State      `json:"state"`
	Verdict   string        `json:"verdict"`
	Reason    string        `json:"reason,omitempty"`
	Recorded  *OutcomeJSON  `json:"recorded,omitempty"`
	Plugin    string        `json:"plugin,omitempty"`
	SHA256    string        `json:"sha256,omitempty"`
	Fuel      uint64        `json:"fuel,omitempty"`
	Took      time.Duration `json:"took_ns,omitempty"`
	Merger    string        `json:"merger,omitempty"`
	Restarted string        `json:"restarted,omitempty"`
	Time      time.Time     `json:"time"`
	Open      bool          `json:"open"`
	// Content is present in a content table, where it may take the place of the value.
	Content *kv.Content `json:"content,omitempty"`
	// Type is present in a Redis table.
	Type kv.ValueType `json:"type,omitempty"`
	// Calls lists the calls of the handler in a three-way table, or the last of NumCalls.
	Calls    []MergeCallJSON `json:"calls,omitempty"`
	NumCalls int             `json:"num_calls,omitempty"`
	// ThreeWay reports that the table is three-way.
	ThreeWay bool `json:"three_way,omitempty"`
	// The remaining fields are as in kv.Conflict.
	Config          string        `json:"config,omitempty"`
	Overlaps        []string      `json:"overlaps,omitempty"`
	NumOverlaps     int           `json:"num_overlaps,omitempty"`
	EarlierOverlaps bool          `json:"earlier_overlaps,omitempty"`
	Discarded       bool          `json:"discarded,omitempty"`
	MergedAt        string        `json:"merged_at,omitempty"`
	Details         []OverlapJSON `json:"details,omitempty"`
	Edits           []VersionJSON `json:"edits,omitempty"`
	Brief           bool          `json:"brief,omitempty"`
	NumVersions     int           `json:"num_versions,omitempty"`
	Rules           string        `json:"rules,omitempty"`
	Decisions       []kv.Decision `json:"decisions,omitempty"`
}

// OverlapJSON is a kv.Overlap in JSON.
type OverlapJSON struct {
	Place  string        `json:"place"`
	Call   int           `json:"call"`
	Sides  []ExcerptJSON `json:"sides"`
	Base   ExcerptJSON   `json:"base"`
	Result ExcerptJSON   `json:"result"`
}

// ExcerptJSON is a kv.Excerpt in JSON. The base and the result have only the value, At, Absent and Cut.
type ExcerptJSON struct {
	ValueJSON

	At     string `json:"at"`
	Absent bool   `json:"absent,omitempty"`
	Cut    bool   `json:"cut,omitempty"`
	Merged bool   `json:"merged,omitempty"`
	// Version is the one that the excerpt is from, without its value.
	Version *VersionJSON `json:"version,omitempty"`
}

func newOverlapJSON(o kv.Overlap) OverlapJSON {
	j := OverlapJSON{Place: o.Place, Call: o.Call, Base: newExcerptJSON(o.Base), Result: newExcerptJSON(o.Result)}
	for _, side := range o.Sides {
		x := newExcerptJSON(side)
		side.Value = nil
		x.Version = new(newVersionJSON(side.Version))
		j.Sides = append(j.Sides, x)
	}
	return j
}

func (j OverlapJSON) overlap() (kv.Overlap, error) {
	sides, sidesErr := DecodeEach("sides", j.Sides, ExcerptJSON.excerpt)
	base, baseErr := j.Base.excerpt()
	result, resultErr := j.Result.excerpt()
	return kv.Overlap{Place: j.Place, Call: j.Call, Sides: sides, Base: base, Result: result}, cmp.Or(sidesErr, baseErr, resultErr)
}

func newExcerptJSON(x kv.Excerpt) ExcerptJSON {
	return ExcerptJSON{ValueJSON: NewValueJSON(x.Value), At: x.At, Absent: x.Absent, Cut: x.Cut, Merged: x.Merged}
}

func (j ExcerptJSON) excerpt() (x kv.Excerpt, err error) {
	x = kv.Excerpt{At: j.At, Absent: j.Absent, Cut: j.Cut, Merged: j.Merged}
	var versionErr error
	if j.Version != nil {
		x.Version, versionErr = j.Version.version()
	}
	x.Value, err = j.DecodeValue()
	return x, cmp.Or(versionErr, err)
}

// MergeCallJSON is a kv.MergeCall in JSON. Its value is the result of the call.
type MergeCallJSON struct {
	Versions []VersionJSON `json:"versions"`
	Base     *VersionJSON  `json:"base,omitempty"`
	New      bool          `json:"new,omitempty"`
	Verdict  string        `json:"verdict"`
	ValueJSON

	Merged      int      `json:"merged,omitempty"`
	Overlaps    []string `json:"overlaps,omitempty"`
	NumOverlaps int      `json:"num_overlaps,omitempty"`
	Stamps      []byte   `json:"stamps,omitempty"`
	Edit        int      `json:"edit,omitempty"`
}

func newMergeCallJSON(c kv.MergeCall) MergeCallJSON {
	j := MergeCallJSON{Versions: newVersionsJSON(c.Versions), New: c.New, Verdict: c.Verdict, ValueJSON: NewValueJSON(c.Value)}
	j.Merged, j.Overlaps, j.NumOverlaps = c.Merged, c.Overlaps, c.NumOverlaps
	j.Stamps, j.Edit = c.Stamps, c.Edit
	if c.Base != nil {
		j.Base = new(newVersionJSON(*c.Base))
	}
	return j
}

func (j MergeCallJSON) call() (kv.MergeCall, error) {
	sides, sidesErr := versions(j.Versions)
	value, valueErr := j.DecodeValue()
	c := kv.MergeCall{Versions: sides, New: j.New, Verdict: j.Verdict, Value: value, Merged: j.Merged, Overlaps: j.Overlaps, NumOverlaps: j.NumOverlaps}
	c.Stamps, c.Edit = j.Stamps, j.Edit
	var baseErr error
	if j.Base != nil {
		c.Base = new(kv.Version)
		*c.Base, baseErr = j.Base.version()
	}
	return c, cmp.Or(sidesErr, valueErr, baseErr)
}

// ConflictsJSON is the journal of conflicts.
type ConflictsJSON struct {
	Conflicts []ConflictJSON `json:"conflicts"`
}

// NewConflictJSON encodes a conflict. It shares the conflict's bytes.
func NewConflictJSON(c kv.Conflict) ConflictJSON {
	j := ConflictJSON{
		ID: c.ID, Table: c.Table, KeyJSON: NewKeyJSON(c.Key), ValueJSON: NewValueJSON(c.Value), Versions: newVersionsJSON(c.Versions),
		State: c.State, Verdict: c.Verdict, Reason: c.Reason, Plugin: c.Plugin, SHA256: c.SHA256, Fuel: c.Fuel, Took: c.Took, Merger: c.Merger,
		Restarted: c.Restarted, Time: c.Time, Open: c.Open, New: c.New, Content: c.Content, Type: c.Type, NumCalls: c.NumCalls, ThreeWay: c.ThreeWay,
		Config: c.Config, Overlaps: c.Overlaps, NumOverlaps: c.NumOverlaps, EarlierOverlaps: c.EarlierOverlaps, MergedAt: c.MergedAt,
		Edits: newVersionsJSON(c.Edits), Brief: c.Brief, NumVersions: c.NumVersions, Discarded: c.Discarded,
		Rules: c.Rules, Decisions: c.Decisions,
	}
	for _, o := range c.Details {
		j.Details = append(j.Details, newOverlapJSON(o))
	}
	for _, call := range c.Calls {
		j.Calls = append(j.Calls, newMergeCallJSON(call))
	}
	if c.Base != nil {
		base := newVersionJSON(*c.Base)
		j.Base = &base
	}
	if c.Recorded != nil {
		recorded := newOutcomeJSON(*c.Recorded)
		j.Recorded = &recorded
	}
	return j
}

// Conflict decodes a conflict; the error wraps ErrBadRequest.
func (j ConflictJSON) Conflict() (kv.Conflict, error) {
	key, err := j.DecodeKey()
	if err != nil {
		return kv.Conflict{}, err
	}
	value, err := j.DecodeValue()
	if err != nil {
		return kv.Conflict{}, err
	}
	siblings, err := versions(j.Versions)
	if err != nil {
		return kv.Conflict{}, err
	}
	c := kv.Conflict{
		ID: j.ID, Table: j.Table, Key: key, Value: value, Versions: siblings, State: j.State, Verdict: j.Verdict, Reason: j.Reason,
		Plugin: j.Plugin, SHA256: j.SHA256, Fuel: j.Fuel, Took: j.Took, Merger: j.Merger, Restarted: j.Restarted, Time: j.Time, Open: j.Open, New: j.New,
		Content: j.Content, Type: j.Type, NumCalls: j.NumCalls, ThreeWay: j.ThreeWay,
		Config: j.Config, Overlaps: j.Overlaps, NumOverlaps: j.NumOverlaps, EarlierOverlaps: j.EarlierOverlaps, MergedAt: j.MergedAt,
		Brief: j.Brief, NumVersions: j.NumVersions, Discarded: j.Discarded, Rules: j.Rules, Decisions: j.Decisions,
	}
	if c.Details, err = DecodeEach("details", j.Details, OverlapJSON.overlap); err != nil {
		return kv.Conflict{}, err
	}
	if c.Edits, err = versions(j.Edits); err != nil {
		return kv.Conflict{}, err
	}
	if c.Calls, err = DecodeEach("calls", j.Calls, MergeCallJSON.call); err != nil {
		return kv.Conflict{}, err
	}
	if j.Base != nil {
		base, err := j.Base.version()
		if err != nil {
			return kv.Conflict{}, err
		}
		c.Base = &base
	}
	if j.Recorded != nil {
		recorded, err := j.Recorded.outcome()
		if err != nil {
			return kv.Conflict{}, err
		}
		c.Recorded = &recorded
	}
	return c, nil
}

// ResolutionJSON is a kv.Resolution in JSON.
type ResolutionJSON struct {
	ValueJSON

	// Pick is the number of a version, counted from 1.
	Pick   int  `json:"pick,omitempty"`
	Delete bool `json:"delete,omitempty"`
}

// SettleJSON is the body of a request to settle the conflicts of some keys, or of all.
type SettleJSON struct {
	Keys []KeyJSON `json:"keys,omitempty"`
	All  bool      `json:"all,omitempty"`
}

// OutcomeJSON is a kv.Outcome in JSON.
type OutcomeJSON struct {
	ValueJSON

	State   kv.State `json:"state"`
	Verdict string   `json:"verdict"`
	Reason  string   `json:"reason,omitempty"`
}

func newOutcomeJSON(o kv.Outcome) OutcomeJSON {
	return OutcomeJSON{ValueJSON: NewValueJSON(o.Value), State: o.State, Verdict: o.Verdict, Reason: o.Reason}
}

func (j OutcomeJSON) outcome() (kv.Outcome, error) {
	value, err := j.DecodeValue()
	return kv.Outcome{State: j.State, Verdict: j.Verdict, Value: value, Reason: j.Reason}, err
}

// ReplayJSON is a kv.ReplayQuery in JSON.
type ReplayJSON struct {
	ID     string `json:"id,omitempty"`
	Table  string `json:"table,omitempty"`
	Limit  int    `json:"limit,omitempty"`
	Plugin string `json:"plugin,omitempty"`
	// HandlerConfig is absent for the configuration that the plugin would get anyway, and empty for none.
	HandlerConfig *string `json:"handler_config,omitempty"`
}

// ReplayedJSON is a kv.Replayed in JSON.
type ReplayedJSON struct {
	ID    string `json:"id"`
	Table string `json:"table"`
	KeyJSON

	Before  OutcomeJSON   `json:"before"`
	After   OutcomeJSON   `json:"after"`
	Changed bool          `json:"changed"`
	Fuel    uint64        `json:"fuel,omitempty"`
	Took    time.Duration `json:"took_ns,omitempty"`
}

// ReplaysJSON is the response of a replay.
type ReplaysJSON struct {
	Replayed []ReplayedJSON `json:"replayed"`
}

// NewReplaysJSON encodes the results of a replay. The result shares their bytes.
func NewReplaysJSON(all []kv.Replayed) ReplaysJSON {
	j := ReplaysJSON{Replayed: make([]ReplayedJSON, len(all))}
	for i, r := range all {
		j.Replayed[i] = ReplayedJSON{
			ID: r.ID, Table: r.Table, KeyJSON: NewKeyJSON(r.Key), Before: newOutcomeJSON(r.Before), After: newOutcomeJSON(r.After),
			Changed: r.Changed, Fuel: r.Fuel, Took: r.Took,
		}
	}
	return j
}

// Replayed converts j to a kv.Replayed.
func (j ReplayedJSON) Replayed() (kv.Replayed, error) {
	key, err := j.DecodeKey()
	if err != nil {
		return kv.Replayed{}, err
	}
	before, err := j.Before.outcome()
	if err != nil {
		return kv.Replayed{}, err
	}
	after, err := j.After.outcome()
	return kv.Replayed{ID: j.ID, Table: j.Table, Key: key, Before: before, After: after, Changed: j.Changed, Fuel: j.Fuel, Took: j.Took}, err
}

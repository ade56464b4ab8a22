package httpwire

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// KeyJSON is a key in JSON.
type KeyJSON struct {
	Key       *text  `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"`
}

// ValueJSON is a value in JSON. Both fields are absent if there is no value.
type ValueJSON struct {
	Value       *text  `json:"value,omitempty"`
	ValueBase64 []byte `json:"value_base64,omitempty"`
}

// EntryJSON is a kv.Entry in JSON.
type EntryJSON struct {
	KeyJSON
	ValueJSON

	// Values replaces the value for a key of a bag.
	Values []ValueJSON `json:"values,omitempty"`
	// Deleted reports that the handler or the policy resolved the siblings to a delete.
	Deleted bool     `json:"deleted,omitempty"`
	State   kv.State `json:"state,omitempty"`
	// Siblings may be omitted if there is only one.
	Siblings []VersionJSON `json:"siblings,omitempty"`
	// Base is the common ancestor of the siblings. It is present only if requested.
	Base *VersionJSON `json:"base,omitempty"`
	// New reports that there never was a base. It is present under the same condition as Base.
	New     bool   `json:"new,omitempty"`
	Context string `json:"context,omitempty"`
	Reason  string `json:"reason,omitempty"`
	// Conflict is the ID of the siblings in the journal.
	Conflict string `json:"conflict,omitempty"`
	// Expires is the key's expiry time. TTLMillis is the time that remained at the read; it does
	// not set the expiry of a write.
	Expires   time.Time `json:"expires,omitzero"`
	TTLMillis int64     `json:"ttl_ms,omitempty"`
	// Persistent reports that the key does not expire although its table has a time to live.
	Persistent bool `json:"persistent,omitempty"`
	// Absent reports that a key requested by name does not exist.
	Absent bool `json:"absent,omitempty"`
	// Content is present in a content table, where it may take the place of the value.
	Content *kv.Content `json:"content,omitempty"`
	// Type is present in a Redis table.
	Type kv.ValueType `json:"type,omitempty"`
	// Merged reports that the key is resolved in a three-way table; see kv.Entry.
	Merged bool `json:"merged,omitempty"`
	// Overlaps lists the places at which the handler had to choose, or the first of NumOverlaps.
	Overlaps    []string `json:"overlaps,omitempty"`
	NumOverlaps int      `json:"num_overlaps,omitempty"`
	// Pending reports that a device shows a write of its own that its copy does not have yet.
	Pending bool `json:"pending,omitempty"`
	// ValuePatch takes the place of the value, as a patch against one that the client has. It is present only if
	// requested.
	ValuePatch []byte `json:"value_patch,omitempty"`
}

// VersionJSON is a kv.Version in JSON.
type VersionJSON struct {
	ValueJSON

	// Stamp is encoded as a string, because it has more digits than a JavaScript number can hold.
	Stamp clock.Timestamp `json:"stamp,string"`
	Time  time.Time       `json:"time"`
	Actor clock.Actor     `json:"actor"`
	Dot   string          `json:"dot"`
	// Deleted reports that this version is a delete.
	Deleted bool `json:"deleted,omitempty"`
	// Expires is the version's expiry time. TTLMillis is the time remaining, and is present only if
	// the entry as a whole expires.
	Expires   time.Time `json:"expires,omitzero"`
	TTLMillis int64     `json:"ttl_ms,omitempty"`
	// Content is present in a content table, where it may take the place of the value.
	Content *kv.Content `json:"content,omitempty"`
	// Type is present in a Redis table.
	Type kv.ValueType `json:"type,omitempty"`
	// Author is present in the journal of conflicts.
	Author *kv.Author `json:"author,omitempty"`
	// SameValue takes the place of a value that is the entry's own. It is present only if requested.
	SameValue bool `json:"same_value,omitempty"`
	// ValuePatch takes the place of the value, as a patch against the entry's first value. It is present only if
	// requested.
	ValuePatch []byte `json:"value_patch,omitempty"`
}

// ChangeJSON is one line of a watch.
type ChangeJSON struct {
	// Type is "ready" (the first line), "put", "delete", "heartbeat" or "end" (the last line, with
	// Error). In a watch started with a resume token it can also be a kv.WatchMark.
	Type  string     `json:"type"`
	Entry *EntryJSON `json:"entry,omitempty"`
	// Previous is present if the table records what a change replaced.
	Previous *PreviousJSON `json:"previous,omitempty"`
	Error    *ErrorJSON    `json:"error,omitempty"`
	// Token resumes the watch after this line.
	Token string `json:"token,omitempty"`
}

// PreviousJSON is a kv.PreviousValue in JSON. Apart from Type, exactly one field is present.
type PreviousJSON struct {
	ValueJSON

	Values  []ValueJSON `json:"values,omitempty"`
	Absent  bool        `json:"absent,omitempty"`
	Omitted bool        `json:"omitted,omitempty"`
	// Type is present in a Redis table.
	Type kv.ValueType `json:"type,omitempty"`
}

// NewEntryJSON encodes an entry. It shares the entry's bytes.
func NewEntryJSON(e kv.Entry) EntryJSON {
	j := EntryJSON{KeyJSON: NewKeyJSON(e.Key), Deleted: e.Deleted, State: e.State, Context: e.Context, Reason: e.Reason, Conflict: e.Conflict, New: e.New}
	if !e.Deleted {
		j.ValueJSON, j.Values, j.Content, j.Type = NewValueJSON(e.Value), NewValuesJSON(e.Values), e.Content, e.Type
	}
	j.Expires, j.TTLMillis, j.Persistent, j.Merged = e.Expires, e.TTL.Milliseconds(), e.Persistent, e.Merged
	j.Overlaps, j.NumOverlaps, j.Pending = e.Overlaps, e.NumOverlaps, e.Pending
	j.Siblings = newVersionsJSON(e.Siblings)
	for i, v := range e.Siblings {
		j.Siblings[i].TTLMillis = timeLeft(e, v).Milliseconds()
	}
	if e.Base != nil {
		base := newVersionJSON(*e.Base)
		j.Base = &base
	}
	return j
}

// OrAbsent returns j, or only its key and context with Absent set if the key has no versions.
func (j EntryJSON) OrAbsent() EntryJSON {
	if j.Deleted && len(j.Siblings) == 0 {
		return EntryJSON{KeyJSON: j.KeyJSON, Context: j.Context, Absent: true, Pending: j.Pending}
	}
	return j
}

// Entry decodes an entry; the error wraps ErrBadRequest.
func (j EntryJSON) Entry() (kv.Entry, error) {
	key, err := j.DecodeKey()
	if err != nil {
		return kv.Entry{}, err
	}
	value, err := j.DecodeValue()
	if err := cmp.Or(err, j.refusePatches()); err != nil {
		return kv.Entry{}, err
	}
	values, err := decodeValues(j.Values)
	if err != nil {
		return kv.Entry{}, err
	}
	siblings, err := versions(j.Siblings)
	if err != nil {
		return kv.Entry{}, err
	}
	if len(siblings) == 1 && j.Siblings[0].SameValue {
		siblings[0].Value = bytes.Clone(value)
	}
	e := kv.Entry{Key: key, Value: value, Values: values, Deleted: j.Deleted || j.Absent, State: j.State, Siblings: siblings, Context: j.Context, Reason: j.Reason, Conflict: j.Conflict, New: j.New}
	e.Expires, e.TTL, e.Persistent = j.Expires, time.Duration(j.TTLMillis)*time.Millisecond, j.Persistent
	e.Content, e.Type, e.Merged = j.Content, j.Type, j.Merged
	e.Overlaps, e.NumOverlaps, e.Pending = j.Overlaps, j.NumOverlaps, j.Pending
	if j.Base != nil {
		base, err := j.Base.version()
		if err != nil {
			return kv.Entry{}, err
		}
		e.Base = &base
	}
	return e, nil
}

// KV decodes an entry to be written: the key with its value or values or, if there are none, with
// its siblings and their base. The error wraps ErrBadRequest.
func (j EntryJSON) KV() (kv.KV, error) {
	e, err := j.Entry()
	if err == nil {
		err = checkExpiry(e)
	}
	switch {
	case err != nil:
		return kv.KV{}, err
	case j.Values != nil && (len(j.Values) == 0 || e.Value != nil):
		return kv.KV{}, fmt.Errorf("%w: key %.64q: give either a value, or values that are not an empty list", ErrBadRequest, e.Key)
	case e.Value != nil, e.Values != nil:
		return kv.KV{Key: e.Key, Value: e.Value, Values: e.Values, Expires: e.Expires, Persistent: e.Persistent, Type: e.Type, ContentType: e.Content.MediaType()}, nil
	case omitsValue(e):
		return kv.KV{}, fmt.Errorf("%w: key %.64q: %w", ErrBadRequest, e.Key, valueio.ErrOmitted)
	case len(e.Siblings) > 0:
		if i := slices.IndexFunc(e.Siblings, func(v kv.Version) bool { return v.Value == nil && !v.Deleted }); i >= 0 {
			return kv.KV{}, fmt.Errorf("%w: key %.64q: siblings[%d] has neither a value nor \"deleted\": true", ErrBadRequest, e.Key, i)
		}
		inheritExpiry(e)
		return kv.KV{Key: e.Key, Siblings: e.Siblings, Base: e.Base, New: e.New, Persistent: e.Persistent}, nil
	default:
		return kv.KV{}, fmt.Errorf("%w: key %.64q has neither value nor value_base64", ErrBadRequest, e.Key)
	}
}

// omitsValue reports whether an entry to be written has a hash where it needs a value.
func omitsValue(e kv.Entry) bool {
	return len(e.Siblings) == 0 && e.Content != nil || slices.ContainsFunc(e.Siblings, func(v kv.Version) bool { return valueio.IsOmitted(v.Value, v.Content) })
}

// NewKVJSON is the inverse of EntryJSON.KV.
func NewKVJSON(item kv.KV) EntryJSON {
	if len(item.Siblings) == 0 {
		e := kv.Entry{Key: item.Key, Values: item.Values, Expires: item.Expires, Persistent: item.Persistent && item.Expires.IsZero()}
		if len(item.Values) == 0 {
			e.Value = OrEmpty(item.Value)
		}
		if item.ContentType != "" {
			e.Content = &kv.Content{Type: item.ContentType}
		}
		if item.Type.IsCollection() { // no other type has an effect
			e.Type = item.Type
		}
		return NewEntryJSON(e)
	}
	siblings := slices.Clone(item.Siblings)
	for i, v := range siblings {
		if !v.Deleted {
			siblings[i].Value = OrEmpty(v.Value)
		}
		siblings[i].Author = nil // it has no effect
	}
	if item.Base != nil {
		item.Base = new(*item.Base)
		item.Base.Author = nil
	}
	j := NewEntryJSON(kv.Entry{Key: item.Key, Siblings: siblings, Base: item.Base, New: item.New, Persistent: item.Persistent})
	for i := range j.Siblings {
		j.Siblings[i].preferBase64(siblings[i].Value)
	}
	if item.Base != nil && j.Base != nil {
		j.Base.preferBase64(item.Base.Value)
	}
	return j
}

// preferBase64 changes a large value to base64, whose size does not depend on what needs escaping. The
// siblings of a key must fit into one request.
func (j *ValueJSON) preferBase64(value []byte) {
	const largeBytes = 1 << 10
	if len(value) > largeBytes {
		*j = ValueJSON{ValueBase64: value}
	}
}

// NewChangeJSON encodes a change. It shares the entry's bytes.
func NewChangeJSON(c kv.Change) ChangeJSON {
	if c.Mark != "" {
		return ChangeJSON{Type: string(c.Mark), Token: c.Token}
	}
	e := NewEntryJSON(c.Entry)
	e.Base, e.New = nil, false
	j := ChangeJSON{Type: "put", Entry: &e, Token: c.Token}
	if c.Deleted {
		j.Type = "delete"
	}
	if p := c.Previous; p != nil {
		j.Previous = &PreviousJSON{ValueJSON: NewValueJSON(p.Value), Values: NewValuesJSON(p.Values), Absent: p.Absent, Omitted: p.Omitted, Type: p.Type}
	}
	return j
}

// Change decodes a line that has an entry.
func (j ChangeJSON) Change(table string) (kv.Change, error) {
	e, err := j.Entry.Entry()
	c := kv.Change{Table: table, Entry: e, Deleted: j.Type == "delete", Token: j.Token}
	if p := j.Previous; p != nil && err == nil {
		value, valueErr := p.DecodeValue()
		values, valuesErr := decodeValues(p.Values)
		c.Previous, err = &kv.PreviousValue{Value: value, Values: values, Absent: p.Absent, Omitted: p.Omitted, Type: p.Type}, cmp.Or(valueErr, valuesErr)
	}
	return c, err
}

// NewKeyJSON encodes a key.
func NewKeyJSON(key string) KeyJSON {
	t, b64 := splitBytes([]byte(key))
	return KeyJSON{Key: t, KeyBase64: b64}
}

// DecodeKey returns the key, whichever of its fields has it.
func (j KeyJSON) DecodeKey() (string, error) {
	key, err := joinBytes("key", j.Key, j.KeyBase64)
	if err == nil && key == nil {
		err = fmt.Errorf("%w: neither key nor key_base64 is given", ErrBadRequest)
	}
	return string(key), err
}

// NewKeysJSON encodes keys.
func NewKeysJSON(keys []string) []KeyJSON {
	all := make([]KeyJSON, len(keys))
	for i, key := range keys {
		all[i] = NewKeyJSON(key)
	}
	return all
}

// KeysOf decodes the keys of a request.
func KeysOf(all []KeyJSON) ([]string, error) {
	keys := make([]string, len(all))
	for i, j := range all {
		key, err := j.DecodeKey()
		if err != nil {
			return nil, fmt.Errorf("key %d: %w", i, err)
		}
		keys[i] = key
	}
	return keys, nil
}

// NewValueJSON encodes a value.
func NewValueJSON(value []byte) ValueJSON {
	t, b64 := splitBytes(value)
	return ValueJSON{Value: t, ValueBase64: b64}
}

// DecodeValue returns the value, whichever of its fields has it.
func (j ValueJSON) DecodeValue() ([]byte, error) {
	return joinBytes("value", j.Value, j.ValueBase64)
}

// NewValuesJSON encodes values.
func NewValuesJSON(values [][]byte) (all []ValueJSON) {
	for _, value := range values {
		all = append(all, NewValueJSON(OrEmpty(value)))
	}
	return all
}

// decodeValues decodes the values of a key of a bag.
func decodeValues(all []ValueJSON) ([][]byte, error) {
	return DecodeEach("values", all, func(j ValueJSON) ([]byte, error) {
		value, err := j.DecodeValue()
		if err == nil && value == nil {
			err = fmt.Errorf("%w: neither value nor value_base64 is given", ErrBadRequest)
		}
		return value, err
	})
}

func newVersionsJSON(versions []kv.Version) []VersionJSON {
	js := make([]VersionJSON, len(versions))
	for i, v := range versions {
		js[i] = newVersionJSON(v)
	}
	return js
}

func newVersionJSON(v kv.Version) VersionJSON {
	return VersionJSON{ValueJSON: NewValueJSON(v.Value), Stamp: v.Stamp, Time: v.Time, Actor: v.Actor, Dot: v.Dot, Deleted: v.Deleted, Expires: v.Expires, Content: v.Content, Type: v.Type, Author: v.Author}
}

func versions(js []VersionJSON) ([]kv.Version, error) {
	var versions []kv.Version
	for _, j := range js {
		v, err := j.version()
		if err != nil {
			return nil, err
		}
		versions = append(versions, v)
	}
	return versions, nil
}

func (j VersionJSON) version() (kv.Version, error) {
	value, err := j.DecodeValue()
	return kv.Version{Value: value, Stamp: j.Stamp, Time: j.Time, Actor: j.Actor, Dot: j.Dot, Deleted: j.Deleted, Expires: j.Expires, Content: j.Content, Type: j.Type, Author: j.Author}, err
}

// EntriesJSON is the body of a batch of puts, and the response of a match.
type EntriesJSON struct {
	Entries []EntryJSON `json:"entries"`
}

// KeysJSON is the body of a batch of deletes or reads.
type KeysJSON struct {
	Keys []KeyJSON `json:"keys"`
}

// CountJSON is the number of entries that were selected or deleted.
type CountJSON struct {
	Count int `json:"count"`
}

// NextJSON is the last line of a page that is not the last page.
type NextJSON struct {
	// Type is "next".
	Type string `json:"type"`
	Next string `json:"next"`
}

// ExplanationJSON is a kv.Explanation in JSON.
type ExplanationJSON struct {
	Entry   EntryJSON           `json:"entry"`
	Options kv.TableOptions     `json:"options"`
	Handler *kv.Handler         `json:"handler,omitempty"`
	Members []kv.MemberVersions `json:"members"`
}

// NewExplanationJSON encodes an explanation. The result shares the entry's bytes.
func NewExplanationJSON(x kv.Explanation) ExplanationJSON {
	return ExplanationJSON{Entry: NewEntryJSON(x.Entry).OrAbsent(), Options: x.Options, Handler: x.Handler, Members: x.Members}
}

// checkExpiry refuses an entry to be written whose expiry is ambiguous.
func checkExpiry(e kv.Entry) error {
	switch {
	case e.Expires.IsZero() && e.TTL != 0:
		return fmt.Errorf("%w: key %.64q has ttl_ms without expires: it only tells what was left at a read; leave it out, and write with a ttl (?ttl=60 over HTTP, --ttl 60)", ErrBadRequest, e.Key)
	case !e.Expires.IsZero() && e.Persistent:
		return fmt.Errorf("%w: key %.64q: give expires or persistent, not both", ErrBadRequest, e.Key)
	}
	return nil
}

// inheritExpiry copies an entry's expiry time to those of its siblings that have none.
func inheritExpiry(e kv.Entry) {
	for i, v := range e.Siblings {
		if v.Expires.IsZero() && !v.Deleted {
			e.Siblings[i].Expires = e.Expires
		}
	}
}

// timeLeft returns a version's remaining time to live by the cluster's clock. The cluster's time is
// derived from the entry's Expires and TTL, so the result is 0 if the entry does not expire.
func timeLeft(e kv.Entry, v kv.Version) time.Duration {
	if e.Expires.IsZero() || v.Expires.IsZero() {
		return 0
	}
	return max(v.Expires.Sub(e.Expires.Add(-e.TTL)), 0)
}

// WithoutSoleSibling omits the siblings of an entry that has only one, since it repeats the value.
func WithoutSoleSibling(j EntryJSON) EntryJSON {
	if len(j.Siblings) < 2 && !j.Deleted {
		j.Siblings = nil
	}
	return j
}

package rest

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// KeyJSON is a key in JSON.
type KeyJSON struct {
	Key       *text  `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"`
}

// ValueJSON is a value in JSON; both fields are absent when there is none.
type ValueJSON struct {
	Value       *text  `json:"value,omitempty"`
	ValueBase64 []byte `json:"value_base64,omitempty"`
}

// EntryJSON is a kv.Entry in JSON.
type EntryJSON struct {
	KeyJSON
	ValueJSON

	// Deleted says that the handler, or the policy, decided that the key goes.
	Deleted bool     `json:"deleted,omitempty"`
	State   kv.State `json:"state,omitempty"`
	// Siblings are left out where they would only repeat the value.
	Siblings []VersionJSON `json:"siblings,omitempty"`
	// Base is what all siblings have overwritten, where that is asked for.
	Base *VersionJSON `json:"base,omitempty"`
	// New says that there never was a base; it is shown where the base is.
	New     bool   `json:"new,omitempty"`
	Context string `json:"context,omitempty"`
	Reason  string `json:"reason,omitempty"`
	// Conflict is the id of the conflict that the siblings are.
	Conflict string `json:"conflict,omitempty"`
	// Expires is when the key ends. TTLMillis is the time that was left at the read, and means nothing to a write.
	Expires   time.Time `json:"expires,omitzero"`
	TTLMillis int64     `json:"ttl_ms,omitempty"`
	// Persistent says that the key stays although its table has a time to live.
	Persistent bool `json:"persistent,omitempty"`
	// Absent says that a key which was asked for by name has no version.
	Absent bool `json:"absent,omitempty"`
}

// VersionJSON is a kv.Version in JSON; without a value it is a delete.
type VersionJSON struct {
	ValueJSON

	// Stamp is a string: it has more digits than a number in JavaScript keeps.
	Stamp clock.Timestamp `json:"stamp,string"`
	Time  time.Time       `json:"time"`
	Actor clock.Actor     `json:"actor"`
	Dot   string          `json:"dot"`
	// Deleted says that this version is a delete.
	Deleted bool `json:"deleted,omitempty"`
	// Expires is when this version ends. TTLMillis is the time until then, in an entry that ends.
	Expires   time.Time `json:"expires,omitzero"`
	TTLMillis int64     `json:"ttl_ms,omitempty"`
}

// ChangeJSON is one line of a watch.
type ChangeJSON struct {
	// Type is ready (once, first), put, delete, heartbeat, or end (the last line, with the reason). A watch
	// that was given a token has the kv.WatchMark too.
	Type  string     `json:"type"`
	Entry *EntryJSON `json:"entry,omitempty"`
	Error *ErrorJSON `json:"error,omitempty"`
	// Token lets a watch go on after this line.
	Token string `json:"token,omitempty"`
}

// ErrorJSON is the body of every answer that is an error.
type ErrorJSON struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	// Cause is "disk_full" for a no_quorum that is a kv.ErrDiskFull, and otherwise empty.
	Cause string `json:"cause,omitempty"`
	// Refused is there when a batch was written in part.
	Refused *RefusedJSON `json:"refused,omitempty"`
}

// WrittenJSON is a kv.Written in JSON.
type WrittenJSON struct {
	Acked   int                `json:"acked"`
	Entries []WrittenEntryJSON `json:"entries"`
}

// WrittenEntryJSON is what a write did to one key.
type WrittenEntryJSON struct {
	KeyJSON

	Context string `json:"context"`
	// Replaced counts the siblings that the write has replaced.
	Replaced int `json:"replaced,omitempty"`
	// Previous is there only when asked for, and when the key was there.
	Previous *EntryJSON `json:"previous,omitempty"`
}

// ConflictJSON is a kv.Conflict in JSON.
type ConflictJSON struct {
	ID    string `json:"id"`
	Table string `json:"table"`
	KeyJSON
	ValueJSON

	Versions []VersionJSON `json:"versions"`
	// Base is what all versions have overwritten, if it is known.
	Base *VersionJSON `json:"base,omitempty"`
	// New says that there never was a base: every side has made the key anew.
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
}

// NewEntryJSON encodes an entry. It shares the entry's bytes.
func NewEntryJSON(e kv.Entry) EntryJSON {
	j := EntryJSON{KeyJSON: newKeyJSON(e.Key), Deleted: e.Deleted, State: e.State, Context: e.Context, Reason: e.Reason, Conflict: e.Conflict, New: e.New}
	if !e.Deleted {
		j.ValueJSON = newValueJSON(e.Value)
	}
	j.Expires, j.TTLMillis, j.Persistent = e.Expires, e.TTL.Milliseconds(), e.Persistent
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

// OrAbsent returns the entry, or what is left to say of a key that has no version.
func (j EntryJSON) OrAbsent() EntryJSON {
	if j.Deleted && len(j.Siblings) == 0 {
		return EntryJSON{KeyJSON: j.KeyJSON, Context: j.Context, Absent: true}
	}
	return j
}

// Entry decodes an entry; the error wraps ErrBadRequest.
func (j EntryJSON) Entry() (kv.Entry, error) {
	key, err := j.key()
	if err != nil {
		return kv.Entry{}, err
	}
	value, err := j.value()
	if err != nil {
		return kv.Entry{}, err
	}
	siblings, err := versions(j.Siblings)
	if err != nil {
		return kv.Entry{}, err
	}
	e := kv.Entry{Key: key, Value: value, Deleted: j.Deleted || j.Absent, State: j.State, Siblings: siblings, Context: j.Context, Reason: j.Reason, Conflict: j.Conflict, New: j.New}
	e.Expires, e.TTL, e.Persistent = j.Expires, time.Duration(j.TTLMillis)*time.Millisecond, j.Persistent
	if j.Base != nil {
		base, err := j.Base.version()
		if err != nil {
			return kv.Entry{}, err
		}
		e.Base = &base
	}
	return e, nil
}

// KV decodes what a write stores: the key with its value or, where that is left out, with its siblings and their base. The error wraps ErrBadRequest.
func (j EntryJSON) KV() (kv.KV, error) {
	e, err := j.Entry()
	if err == nil {
		err = checkExpiry(e)
	}
	switch {
	case err != nil:
		return kv.KV{}, err
	case e.Value != nil:
		return kv.KV{Key: e.Key, Value: e.Value, Expires: e.Expires, Persistent: e.Persistent}, nil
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

// newKVJSON is the inverse of EntryJSON.KV.
func newKVJSON(item kv.KV) EntryJSON {
	if len(item.Siblings) == 0 {
		return NewEntryJSON(kv.Entry{Key: item.Key, Value: orEmpty(item.Value), Expires: item.Expires, Persistent: item.Persistent && item.Expires.IsZero()})
	}
	siblings := slices.Clone(item.Siblings)
	for i, v := range siblings {
		if !v.Deleted {
			siblings[i].Value = orEmpty(v.Value)
		}
	}
	return NewEntryJSON(kv.Entry{Key: item.Key, Siblings: siblings, Base: item.Base, New: item.New, Persistent: item.Persistent})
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
	return j
}

// NewWrittenJSON encodes the outcome of writing the keys; previous says whether to show what was replaced.
func NewWrittenJSON(keys []string, w kv.Written, previous bool) WrittenJSON {
	j := WrittenJSON{Acked: w.Acked, Entries: make([]WrittenEntryJSON, len(keys))}
	for i, key := range keys {
		j.Entries[i].KeyJSON = newKeyJSON(key)
		if i < len(w.Contexts) {
			j.Entries[i].Context = w.Contexts[i]
		}
		if i < len(w.Replaced) {
			j.Entries[i].Replaced = w.Replaced[i]
		}
		if previous && i < len(w.Previous) && len(w.Previous[i].Siblings) > 0 {
			e := NewEntryJSON(w.Previous[i])
			j.Entries[i].Previous = &e
		}
	}
	return j
}

// Written decodes the outcome of a write; Previous is empty when the answer has none.
func (j WrittenJSON) Written() (kv.Written, error) {
	w := kv.Written{Acked: j.Acked}
	for i, e := range j.Entries {
		w.Contexts = append(w.Contexts, e.Context)
		if e.Replaced > 0 {
			if w.Replaced == nil {
				w.Replaced = make([]int, len(j.Entries))
			}
			w.Replaced[i] = e.Replaced
		}
		previous := EntryJSON{KeyJSON: e.KeyJSON}
		if e.Previous != nil {
			previous = *e.Previous
		}
		entry, err := previous.Entry()
		if err != nil {
			return kv.Written{}, err
		}
		w.Previous = append(w.Previous, entry)
	}
	return w, nil
}

// NewConflictJSON encodes a conflict. It shares the conflict's bytes.
func NewConflictJSON(c kv.Conflict) ConflictJSON {
	j := ConflictJSON{
		ID: c.ID, Table: c.Table, KeyJSON: newKeyJSON(c.Key), ValueJSON: newValueJSON(c.Value), Versions: newVersionsJSON(c.Versions),
		State: c.State, Verdict: c.Verdict, Reason: c.Reason, Plugin: c.Plugin, SHA256: c.SHA256, Fuel: c.Fuel, Took: c.Took, Merger: c.Merger,
		Restarted: c.Restarted, Time: c.Time, Open: c.Open, New: c.New,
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
	key, err := j.key()
	if err != nil {
		return kv.Conflict{}, err
	}
	value, err := j.value()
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

func newKeyJSON(key string) KeyJSON {
	t, b64 := splitBytes([]byte(key))
	return KeyJSON{Key: t, KeyBase64: b64}
}

func (j KeyJSON) key() (string, error) {
	key, err := joinBytes("key", j.Key, j.KeyBase64)
	if err == nil && key == nil {
		err = fmt.Errorf("%w: neither key nor key_base64 is given", ErrBadRequest)
	}
	return string(key), err
}

func newKeysJSON(keys []string) []KeyJSON {
	all := make([]KeyJSON, len(keys))
	for i, key := range keys {
		all[i] = newKeyJSON(key)
	}
	return all
}

// keysOf decodes the keys of a request.
func keysOf(all []KeyJSON) ([]string, error) {
	keys := make([]string, len(all))
	for i, j := range all {
		key, err := j.key()
		if err != nil {
			return nil, fmt.Errorf("key %d: %w", i, err)
		}
		keys[i] = key
	}
	return keys, nil
}

func newValueJSON(value []byte) ValueJSON {
	t, b64 := splitBytes(value)
	return ValueJSON{Value: t, ValueBase64: b64}
}

func (j ValueJSON) value() ([]byte, error) {
	return joinBytes("value", j.Value, j.ValueBase64)
}

func newVersionsJSON(versions []kv.Version) []VersionJSON {
	js := make([]VersionJSON, len(versions))
	for i, v := range versions {
		js[i] = newVersionJSON(v)
	}
	return js
}

func newVersionJSON(v kv.Version) VersionJSON {
	return VersionJSON{ValueJSON: newValueJSON(v.Value), Stamp: v.Stamp, Time: v.Time, Actor: v.Actor, Dot: v.Dot, Deleted: v.Deleted, Expires: v.Expires}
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
	value, err := j.value()
	return kv.Version{Value: value, Stamp: j.Stamp, Time: j.Time, Actor: j.Actor, Dot: j.Dot, Deleted: j.Deleted, Expires: j.Expires}, err
}

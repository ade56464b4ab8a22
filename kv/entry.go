package kv

import (
	"encoding/base64"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/base/pair"
)

// Size limits of requests. MaxBatch is the number of keys in one call, and MaxBatchBytes their
// total size with values. A batch on a strong table is a transaction, and has the lower limit of
// ErrTxnTooLarge.
const (
	MaxKeyBytes    = 1 << 10
	MaxValueBytes  = 8 << 20
	MaxModuleBytes = 16 << 20
	MaxBatch       = 10_000
	MaxBatchBytes  = 64 << 20
)

// State says how an entry's value was determined. Entries of strong tables are always Single.
type State string

// The states of an entry.
const (
	// Single means that the key has one version and no conflict.
	Single State = "single"
	// Resolved means that the key has siblings, and the handler or the Policy has decided the
	// value.
	Resolved State = "resolved"
	// Kept means that the key has siblings and nothing has decided between them. Value is the
	// latest.
	Kept State = "kept"
	// Failed means that the handler returned an error. Value is the latest sibling.
	Failed State = "failed"
	// Quarantined means that the handler trapped on exactly these siblings. Value is the latest.
	Quarantined State = "quarantined"
	// Disabled means that an operator has disabled the handler. Value is the latest sibling.
	Disabled State = "disabled"
	// Unavailable means that the handler cannot run at this node now, and will be retried. Value is
	// the latest sibling.
	Unavailable State = "unavailable"
	// Pending means that this node has not run the handler on the siblings yet. This state and the
	// following ones appear only in the journal.
	Pending State = "pending"
	// ByHand means that the conflict was ended with Store.Resolve.
	ByHand State = "by_hand"
	// Settled means that the conflict was ended with Store.Settle.
	Settled State = "settled"
	// Overwritten means that the conflict was ended by another write or by dropping the table. A
	// node also reports this for a resolution that it was not told about.
	Overwritten State = "overwritten"
)

// ValueType is the data type of a key of a [Redis] table. It is empty in other tables.
type ValueType string

// The value types. A counter is shown as a decimal number, a hash as a JSON object and a set as a JSON
// array. Only Redis clients can write hashes and sets.
const (
	StringValue  ValueType = "string"
	CounterValue ValueType = "counter"
	HashValue    ValueType = "hash"
	SetValue     ValueType = "set"
)

// IsCollection reports whether t is a hash or a set.
func (t ValueType) IsCollection() bool { return t == HashValue || t == SetValue }

// Version is one version of a key: its only one, or one of several siblings.
//
// In an eventual table, Stamp is the hybrid logical timestamp of the write and Time its wall-clock
// part, Actor is the incarnation of the node that made it, and Dot identifies the write uniquely.
// In a strong table Dot is the key's version number, and the other three are zero.
type Version struct {
	Value []byte          `json:"value"`
	Stamp clock.Timestamp `json:"stamp"`
	Time  time.Time       `json:"time"`
	Actor clock.Actor     `json:"actor"`
	Dot   string          `json:"dot"`
	// Deleted reports that this version is a delete and has no value.
	Deleted bool `json:"deleted,omitempty"`
	// Expires is the expiry time of this version, or zero if it does not expire.
	Expires time.Time `json:"expires,omitzero"`
	// Content is set in a content table. Value is then nil if it has more than 128 bytes.
	Content *Content `json:"content,omitempty"`
	// Type is set for a value of a Redis table.
	Type ValueType `json:"type,omitempty"`
	// Author is set in the journal of conflicts, if the node knows who wrote the version.
	Author *Author `json:"author,omitempty"`
}

// Entry is a key as a reader sees it. Its byte slices belong to the store and must not be modified.
// The fields that describe conflicts are set only for eventual tables.
type Entry struct {
	Key   string
	Value []byte
	// Values holds the values of a key of a [Bag], distinct and in byte order. Value is then nil.
	Values [][]byte
	// Deleted reports that readers see the key as absent. For a key with siblings it means that the
	// handler or the Policy resolved them to a delete.
	Deleted bool
	State   State
	// Siblings are the concurrent versions, in an order that is the same on all nodes. A key
	// without a conflict has one, and an absent key none.
	Siblings []Version
	// Base is the common ancestor that all siblings have overwritten. It is nil if there is none or
	// it is unknown. Get and Match set it.
	Base *Version
	// New reports that there never was a Base: each side created the key independently.
	New bool
	// Merged reports that the key is Resolved in a three-way table. Its value then depends on the edits
	// that led to the siblings, and cannot be computed again from Siblings and Base.
	Merged bool
	// Context identifies what this read saw, for use with WithContext and IfUnchanged. It is an
	// opaque causal context for an eventual table. For a strong table it is the key's version in
	// decimal, and "0" for an absent key.
	Context string
	// Reason says why there is no verdict: it is the handler's error message or the cause of its
	// trap.
	Reason string
	// Conflict is the ID of these siblings in the journal. It is empty if there is no conflict.
	Conflict string
	// Expires is when the key expires, which is when the last of its versions does. TTL is the time
	// remaining by the cluster's clock. Both are zero for a key that does not expire.
	Expires time.Time
	TTL     time.Duration
	// Persistent reports that the key does not expire although its table has a default time to
	// live.
	Persistent bool
	// IndexPosition is the entry's place in the index that was read, from which a node makes the
	// cursor of the next page. It is opaque, and empty over HTTP.
	IndexPosition string
	// Content is set for a value of a content table. If that has more than 128 bytes, Value is nil
	// except in the results of Get and GetMany, which load at most MaxValueBytes in one call.
	Content *Content
	// Type is set for a value of a Redis table.
	Type ValueType
	// Overlaps lists the places of a Resolved key at which the handler had to choose between changes:
	// JSON Pointers or line numbers. NumOverlaps is their number, which is greater than len(Overlaps)
	// if the list was cut. The journal has what lost, under the ID in Conflict.
	Overlaps    []string
	NumOverlaps int
	// KeyDeleted is set only in the result of a [Save]. Someone has deleted the key meanwhile, and it stays deleted.
	KeyDeleted bool `json:",omitzero"`
	// Pending reports that a device shows a write of its own, which its copy of the table lacks.
	Pending bool
	// ReadID differs for each read and each new save. By it, the method Save tells two people's forms from a double click.
	ReadID uint64 `json:",string,omitzero"`
}

// KV returns the argument for Put that recreates the entry: its value or, for a conflict, its
// siblings and their base. For a Merged entry it is the value. No put recreates an entry that is both
// Merged and Deleted, so skip those. Put refuses the result if a Content takes the place of a value.
func (e Entry) KV() KV {
	if len(e.Siblings) < 2 && e.Value == nil && e.Content != nil && e.Content.Size > 0 {
		return KV{Key: e.Key, Siblings: []Version{{Content: e.Content}}}
	}
	if len(e.Siblings) < 2 || e.Merged && !e.Deleted {
		return KV{Key: e.Key, Value: e.Value, Values: e.Values, Expires: e.Expires, Persistent: e.Persistent, Type: e.Type, ContentType: e.Content.MediaType()}
	}
	return KV{Key: e.Key, Siblings: e.Siblings, Base: e.Base, New: e.New, Persistent: e.Persistent}
}

// KV is a key and what Put writes to it.
type KV struct {
	Key   string
	Value []byte
	// Values, if not empty, are all added to a key of a [Bag] instead of Value. Other tables refuse
	// them with ErrUnsupported.
	Values [][]byte `json:",omitzero"`
	// Siblings, if not empty, are written instead of Value as concurrent versions, in the order in
	// which the handler is to see them. This is how an import recreates the conflicts of an export.
	// Only Value, Deleted, Expires and Content.Type of each are used. Strong tables have no siblings.
	Siblings []Version
	// Base is the common ancestor of Siblings, if known.
	Base *Version
	// New says that there never was a Base: each side created the key independently.
	New bool
	// Expires is the expiry time of Value. If it is zero, the key gets the write's time to live, or
	// the table's if the write has none. Persistent prevents that, so that the key never expires.
	Expires    time.Time
	Persistent bool
	// Type is that of the entry from which Value comes. A Redis table refuses a hash or a set with
	// ErrUnsupported, because it would become a string. Other tables ignore it.
	Type ValueType `json:",omitzero"`
	// ContentType is the media type of Value in a content table; see WithContentType. Other tables
	// ignore it.
	ContentType string `json:",omitzero"`
}

// Written is the result of a write.
type Written struct {
	// Previous holds the entries that the write replaced, in the order of the keys. A key that was
	// absent has an entry without siblings. See also CallOptions.OmitPrevious.
	Previous []Entry
	// Contexts holds the context of each key after the write, in the order of the keys.
	Contexts []string
	// Acked counts the nodes, including this one, that had applied the write when the call
	// returned. On a strong table a majority always has the write, but Acked is 1 unless the level
	// is AckAll.
	Acked int
	// Replaced holds the number of siblings that the write replaced, in the order of the keys. It
	// is nil if no key had siblings.
	Replaced []int
	// Late is set by a read replica that could not confirm in time that its copy has the write. The
	// write is not affected, but the next reads at that replica may not show it yet.
	Late bool
	// Copies is the lowest number of nodes that have confirmed any chunk of a write to a content
	// table. It is 0 if the write has no chunks.
	Copies int
	// Pending reports that a device has stored the write, and will deliver it to the cluster later.
	Pending bool
	// Conflict, Overlaps and NumOverlaps are set only for a [Save] that has left siblings. They are as in the
	// Entry that a read at the node would have returned just afterwards.
	Conflict    string   `json:",omitzero"`
	Overlaps    []string `json:",omitzero"`
	NumOverlaps int      `json:",omitzero"`
	// KeyDeleted is set for a [Save] after which the key has no value, because a delete has won against it.
	KeyDeleted bool `json:",omitzero"`
}

// Exists reports whether readers see a value at the key.
func (e Entry) Exists() bool { return len(e.Siblings) > 0 && !e.Deleted }

// Number parses the value as a decimal integer or as a counter in the format of package counter. An
// empty or absent value is 0. The error wraps ErrNotNumber.
func (e Entry) Number() (n int64, err error) {
	if len(e.Values) > 0 {
		return 0, fmt.Errorf("key %.64q: %w: it is a key of a bag", e.Key, ErrNotNumber)
	}
	if e.Content != nil && e.Content.Size > int64(len(e.Value)) {
		return 0, fmt.Errorf("key %.64q: %w: it has %d bytes", e.Key, ErrNotNumber, e.Content.Size)
	}
	c, err := counter.Parse(e.Value, 0)
	if err == nil {
		n, err = c.Number()
	}
	if err != nil {
		return 0, fmt.Errorf("key %.64q: %w: %w", e.Key, ErrNotNumber, err)
	}
	return n, nil
}

// Tag returns the part of a context, from an Entry or a Written, that identifies the key's current
// versions. It changes when they change and at no other time, so it can serve as an ETag.
// IfUnchanged accepts it in place of the context.
//
// For a strong table the tag is the whole context. The same is true for an eventual table while
// some member's release predates tags. Such a tag of an eventual table also changes with writes to
// other keys.
func Tag(context string) string {
	b, err := base64.RawURLEncoding.AppendDecode(make([]byte, 0, 192), []byte(context))
	if err != nil {
		return context
	}
	if tag, _, ok := pair.Split(b); ok {
		return string(base64.RawURLEncoding.AppendEncode(make([]byte, 0, 64), tag))
	}
	return context
}

package kv

import (
	"encoding/base64"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv/counter"
	"github.com/kvnode/kvnode/kv/internal/pair"
)

// Limits of what a client may send.
const (
	MaxKeyBytes    = 1 << 10
	MaxValueBytes  = 8 << 20
	MaxModuleBytes = 16 << 20
	MaxBatch       = 10_000
	MaxBatchBytes  = 64 << 20
)

// State says how an entry's value came about.
type State string

// The states of an entry.
const (
	// Single: one value, no conflict.
	Single State = "single"
	// Resolved: siblings exist, and the handler or the policy decided.
	Resolved State = "resolved"
	// Kept: siblings exist, nobody decided; Value is the latest.
	Kept State = "kept"
	// Failed: the handler answered with an error; Value is the latest.
	Failed State = "failed"
	// Quarantined: the handler trapped on exactly these siblings; Value is the latest.
	Quarantined State = "quarantined"
	// Disabled: the handler is out of service, by hand or because it trapped too often; Value is
	// the latest.
	Disabled State = "disabled"
	// Unavailable: the handler cannot run here now, it is tried again; Value is the latest.
	Unavailable State = "unavailable"
	// Pending: siblings exist, and this node has not judged them yet. Only in the journal, as are
	// those that follow.
	Pending State = "pending"
	// ByHand: the conflict is over, somebody has resolved it.
	ByHand State = "by_hand"
	// Settled: the conflict is over, somebody has made what readers saw the only version.
	Settled State = "settled"
	// Overwritten: the conflict is over, because of another write or the end of its table. So are,
	// for a node, resolutions that it was not told of.
	Overwritten State = "overwritten"
)

// Version is one sibling of a key.
type Version struct {
	Value []byte          `json:"value"`
	Stamp clock.Timestamp `json:"stamp"`
	Time  time.Time       `json:"time"`
	Actor clock.Actor     `json:"actor"`
	Dot   string          `json:"dot"`
	// Deleted says that this version is a delete; it has no value then.
	Deleted bool `json:"deleted,omitempty"`
	// Expires is when this version ends; zero for never.
	Expires time.Time `json:"expires,omitzero"`
}

// Entry is what a reader sees of a key. The byte slices belong to the store and must not be
// changed.
type Entry struct {
	Key   string
	Value []byte
	// Deleted says that siblings exist and the handler, or the policy, decided that the key goes:
	// readers see it as absent.
	Deleted bool
	State   State
	// Siblings are the concurrent versions in canonical order; one when there is no conflict.
	Siblings []Version
	// Base is what all siblings of a conflict have overwritten, in what Get and Match return; nil
	// when there is none or it is not known.
	Base *Version
	// New says that there is no Base because there never was one: every side has made the key anew.
	New bool
	// Context is the opaque token of what this read has seen, for WithContext and IfUnchanged.
	Context string
	// Reason says why the handler's verdict is missing: its own error text, or the trap.
	Reason string
	// Conflict is the ID in the journal of what these siblings are; empty when there is one, or
	// none.
	Conflict string
	// Expires is when the key ends, with the last of its versions, and TTL the time that is left by
	// the cluster's clock. Both are zero for a key that stays.
	Expires time.Time
	TTL     time.Duration
	// Persistent says that the key stays although its table has a time to live.
	Persistent bool
}

// KV returns what Put takes to bring the entry back as it was read: its value, or the siblings of a
// conflict with their base.
func (e Entry) KV() KV {
	if len(e.Siblings) < 2 {
		return KV{Key: e.Key, Value: e.Value, Expires: e.Expires, Persistent: e.Persistent}
	}
	return KV{Key: e.Key, Siblings: e.Siblings, Base: e.Base, New: e.New, Persistent: e.Persistent}
}

// KV is a key with its new value, or with several.
type KV struct {
	Key   string
	Value []byte
	// Siblings, when there are any, are what the key gets instead of Value: versions that have not
	// seen each other, for the handler to judge, in the order in which it is to see them. So the
	// conflicts of an export come back. Only Value, Deleted and Expires of a Version count.
	Siblings []Version
	// Base is what all Siblings have overwritten, if that is known.
	Base *Version
	// New says that there never was a Base: every side has made the key anew.
	New bool
	// Expires is when Value ends. What has no such moment gets the time to live of the write or the
	// table, unless it is Persistent.
	Expires    time.Time
	Persistent bool
}

// Written is the outcome of a write.
type Written struct {
	// Previous are the entries that the write replaced, in the order of the keys; a key that was
	// absent has an entry without siblings.
	Previous []Entry
	// Contexts are the keys' contexts after the write, in the order of the keys.
	Contexts []string
	// Acked counts the nodes, this one included, that had applied the write when it returned.
	Acked int
	// Replaced counts the siblings that the write has replaced, in the order of the keys; nil when
	// no key had siblings.
	Replaced []int
}

// Exists says whether readers see a value at the key.
func (e Entry) Exists() bool { return len(e.Siblings) > 0 && !e.Deleted }

// Number reads the value as a decimal number, or as the lines of a counter. Without a value it is
// 0. The error is ErrNotNumber.
func (e Entry) Number() (n int64, err error) {
	c, err := counter.Parse(e.Value, 0)
	if err == nil {
		n, err = c.Number()
	}
	if err != nil {
		return 0, fmt.Errorf("key %.64q: %w: %w", e.Key, ErrNotNumber, err)
	}
	return n, nil
}

// Tag returns what of an Entry's or a Written's context names the versions that stand at the key:
// it changes with them, and with nothing else. IfUnchanged takes it too. While the cluster has
// members that do not know tags it is the whole context, which also changes with other keys.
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

// Package lost defines how a device keeps the entries that its cluster has lost, as in a restore.
//
// When a comparison replaces an entry of the copy, the device cannot tell whether the cluster has moved on or gone
// back. So it sets the old entry aside, and asks a node, which answers with a [Verdict]:
//
//   - After a start from disk snapshots, the table's ID is the same. An entry is lost if its context names a version
//     that no member has received.
//   - After the restore of a backup, old contexts mean nothing. The node compares the entry's times with the backup's.
//
// The device lists a lost entry until a person recovers or discards it, since the restore may be meant to undo it.
//
// Many devices may have the same entry, so recovering it is a conditional write whose repetition changes nothing. If
// the key is still as it was restored, it gets the entry's value. If it has changed, the edits in its history are replayed
// on the entry (replay.go). Where that is not possible, the handler merges the two values, and the result
// is written only if there is no overlap, if it does not depend on which side is newer, and if merging the entry once
// more would leave it as it is. Files have rules of their own (files.go).
//
// A day after an entry was recovered, or sooner in a table in memory, another device may list it again. Sending it
// then changes nothing, or fails with conflict.
//
// # What a device does
//
// When you publish the result of a comparison, set aside the writable entries whose values it replaces or removes, in
// the same transaction. That includes an equal value with another time, and the entries of a table that has become
// absent. A delivered write that is not confirmed takes the place of its key's entry, unless that has merged it. If
// the table's ID is the same, you can leave out an entry whose actors have all written its key again. Then post up to
// 256 of them to /v1/push/lost. The body is a Request.
//
// When the announced "spaces_epoch" changes or "spaces" falls, also set aside the removed entries that were writable
// before. In a table of spaces, append "!" and an epoch to the context: the last in which your copy could read the key,
// or "ended" if "spaces" has fallen. Add ":" and the value of the space's prefix in "spaces_proofs", without which no
// node says that the space is erased. If that epoch has ended, an entry that is no longer readable is Lost, not Gone.
//
// Ask again about a lost entry from time to time, since its key may be erased.
//
// To ask about a kept write (package push), set IsDelivered, and give the TableID and the Context of its answer. Present then
// means that a majority has it, and Gone that it is erased or its table was replaced. Drop it in both cases. After Lost, send it
// again. After Replaced the node cannot tell, so send it again as a repeated write. Do not ask about the entries of its key
// meanwhile, and drop the one with its value once it is delivered again.
//
// For a key of a content table, Gone means that it was erased after EditedAt. Ask that before you repeat an
// upload.
//
// To recover an entry, post it alone with its Value, Base and Siblings, and set Recovers. The result is Present, Gone
// or an error. The request can be repeated. It first tries to recover the user's membership of a lost space. To keep
// that space's name and members, use POST /v1/spaces/ID/lost before it.
//
// To ask about a cached file, leave out TableID, give its Kvnode-Context, and give its Kvnode-Uploaded-Ms as both
// EditedAt and SeenAt. With the verdict Lost, [Found] says whether the key has nothing or an older file. Set IsLost
// only after an answer with Found. To recover the file, read its key's ETag, ask again, and upload it on that
// condition. Then post the entry with Recovers and no value, and delete your upload if the result is Gone.
package lost

import (
	"fmt"

	"github.com/zeebo/xxh3"
)

// Limits of a request and its response.
const (
	MaxEntries = 256
	// MaxRequestBytes has room for a value and a base of the largest size, in base64.
	MaxRequestBytes = 24 << 20
	// MaxBaseBytes is the size of the bases after which a response leaves out the remaining answers.
	MaxBaseBytes = 256 << 10
)

// Entry is what a device's copy had for a key. Times are the cluster's, in Unix milliseconds.
type Entry struct {
	Table   string `json:"table"`
	TableID uint64 `json:"table_id,string"`
	Key     []byte `json:"key_base64"`
	Context string `json:"context"`
	// Hash is the XXH3 of the value.
	Hash uint64 `json:"hash,string"`
	// EditedAt is the time of the newest version, and SeenAt the last time at which the copy was updated.
	EditedAt int64 `json:"edited_at_ms"`
	SeenAt   int64 `json:"seen_at_ms"`
	Expires  int64 `json:"expires_at_ms,omitempty"`
	// IsLost is set once a node has answered with Lost. Later answers then have no base.
	IsLost bool `json:"lost,omitempty"`
	// IsDelivered asks about a kept write. A node of version 0.4.0 refuses the field, and lets no device keep a write.
	IsDelivered bool `json:"delivered,omitempty"`
	// Value and Base are sent only to recover the entry. Base is that of the first answer.
	Value []byte `json:"value_base64,omitzero"`
	Base  []byte `json:"base_base64,omitzero"`
	// Siblings is also sent only then, and may be missing.
	Siblings []Sibling `json:"siblings,omitempty"`
}

// RecoveryID returns the ID of the write that recovers the entry. It is the same at all devices that have it.
func (e *Entry) RecoveryID() [16]byte {
	return xxh3.Hash128(fmt.Appendf(nil, "recovery %d %d %d %s", e.TableID, e.Hash, e.EditedAt, e.Key)).Bytes()
}

// Request asks about entries, or recovers them.
type Request struct {
	Entries  []Entry `json:"entries"`
	Recovers bool    `json:"recover,omitempty"`
}

// Response answers the first entries of a request, and at least one.
type Response struct {
	Answers []Answer `json:"answers"`
}

// Answer says what has become of an entry.
type Answer struct {
	Verdict Verdict `json:"verdict"`
	// Base is the value to which a lost entry's key has gone back, if it had one and the node still knows it.
	Base []byte `json:"base_base64,omitzero"`
	// Found is set for a lost file, unless its space or its table is missing.
	Found Found `json:"found,omitempty"`
}

// Verdict says what a device has to do with an entry.
type Verdict string

// The verdicts.
const (
	// Lost means that the cluster lacks the entry's edits.
	Lost Verdict = "lost"
	// Replaced means that nothing suggests a loss. It does not overrule an earlier Lost, whose evidence may be gone.
	Replaced Verdict = "replaced"
	// Present means that the key has kept the entry's value, or has got its edits back.
	Present Verdict = "present"
	// Gone means that the entry must not be kept: it is erased or expired, its table is dropped, or the user may no longer read it.
	Gone Verdict = "gone"
	// Undecided means that a member may still have the entry, or that its table is being restored, so the device asks again.
	Undecided Verdict = "undecided"
)

// After returns the entry to keep after an answer: e itself, a changed copy, or nil.
func (e *Entry) After(a Answer) *Entry {
	switch {
	case a.Verdict == Present, a.Verdict == Gone:
		return nil
	case e.IsLost:
		return e
	case a.Verdict == Replaced:
		return nil
	case a.Verdict == Lost:
		next := *e
		next.IsLost = true
		next.Base = a.Base
		return &next
	}
	return e
}

// Recovery is the write that recovers an entry. There is none unless the verdict is Lost.
type Recovery struct {
	Verdict Verdict
	Value   []byte
	// Context is that of the key's present value, on which the write must be conditional. It is empty if there is none.
	Context string
}

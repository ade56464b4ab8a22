package history

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// ID identifies an edit among those of its key. It is the edit's write ID, if it has one.
type ID [16]byte

// undoStep is odd, so a chain of undos never returns to an ID, and large, so their IDs have no common prefix.
const undoStep = 0x9e3779b97f4a7c15

// IDOfDot returns the ID of an edit without a write ID. It ignores the second half of the actor, which changes when
// the edits of a forgotten member return.
func IDOfDot(d clock.Dot, accepted clock.Timestamp) ID {
	actor := d.Actor.Bytes()
	b := binary.BigEndian.AppendUint64(actor[:len(actor)/2], d.Counter)
	return xxh3.Hash128(binary.BigEndian.AppendUint64(b, uint64(accepted))).Bytes()
}

// OfUndo returns the ID of the edit's undo.
func (id ID) OfUndo() ID {
	binary.BigEndian.PutUint64(id[:], binary.BigEndian.Uint64(id[:])+undoStep)
	return id
}

// undone is the inverse of OfUndo.
func (id ID) undone() ID {
	binary.BigEndian.PutUint64(id[:], binary.BigEndian.Uint64(id[:])-undoStep)
	return id
}

// String returns the ID in hexadecimal.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Kind says what an edit has done. The numbers are part of the format.
type Kind uint8

// The kinds.
const (
	Changed Kind = iota
	Created
	Deleted
	// Restored is a creation that takes a delete back.
	Restored
	// Expired is not a client's edit, and gets no entry. It makes the key's older entries obsolete, or becomes a delete.
	Expired
)

// Position is the place of an edit in its key's history.
type Position struct {
	// Time is when the edit was made, and Accepted when a node applied it. They differ for the edit of a device.
	Time     clock.Timestamp `cbor:"20,keyasint"`
	Accepted clock.Timestamp `cbor:"21,keyasint"`
	ID       ID              `cbor:"22,keyasint"`
}

// compare sorts the newest first.
func (p Position) compare(o Position) int {
	return cmp.Or(cmp.Compare(o.Time, p.Time), cmp.Compare(o.Accepted, p.Accepted), bytes.Compare(p.ID[:], o.ID[:]))
}

// compareAcceptance sorts the one first that was accepted first.
func (p Position) compareAcceptance(o Position) int {
	return cmp.Or(cmp.Compare(p.Accepted, o.Accepted), o.compare(p))
}

// Details describes an edit.
type Details struct {
	Kind Kind `cbor:"1,keyasint,omitempty"`
	// Actor and Counter are the dot of the write.
	Actor   [16]byte `cbor:"2,keyasint"`
	Counter uint64   `cbor:"10,keyasint"`
	User    string   `cbor:"3,keyasint,omitempty"`
	Device  string   `cbor:"4,keyasint,omitempty"`
	// Creation is the creation time of the edited value in Unix milliseconds, by which erasures apply. It is 0 for long ago.
	Creation int64 `cbor:"5,keyasint,omitempty"`
	// Read is the time of the newest version that a delete has seen. If it is 0, the store looks for Edit.Parents.
	// A change has it only if it may have met another: see merge.TimeOfBase.
	Read   clock.Timestamp `cbor:"6,keyasint,omitempty"`
	IsUndo bool            `cbor:"7,keyasint,omitempty"`
	// LacksBase is set if the node did not know what the author had read.
	LacksBase bool `cbor:"8,keyasint,omitempty"`
	// Places is set by the store.
	Places []string `cbor:"9,keyasint,omitempty"`
	// Expires is the expiry time that the edit has set, in Unix milliseconds. ShortensLife says that an end user has
	// chosen it; see expiry.go. Otherwise it is not stored.
	Expires      int64 `cbor:"11,keyasint,omitempty"`
	ShortensLife bool  `cbor:"18,keyasint,omitempty"`
	// IsCurrent says that the base was the key's only version. Otherwise it may be outdated, or even invented. Version
	// 0.3.0 never sets it.
	IsCurrent bool `cbor:"26,keyasint,omitempty"`
	// IsBulk is set by the store for an undo of many edits.
	IsBulk bool `cbor:"25,keyasint,omitempty"`
	// Delivery is a lost.Delivery as JSON. Only the node that has accepted the write of a device sets it.
	Delivery string `cbor:"27,keyasint,omitempty"`
	// Sent is set for a rebased write, and is never modified. Version 0.4.0 ignores it.
	Sent *Sent `cbor:"28,keyasint,omitempty"`
	// IsVoid is set by the store if such a write has changed nothing. Its entry is only for people, and no replay has it.
	IsVoid bool `cbor:"29,keyasint,omitempty"`
}

// Head is an edit without its key and values.
type Head struct {
	Position
	Details

	// IsUndone and BulkUndo are set only in the answer to a query. BulkUndo is the undo whose span has the edit.
	IsUndone bool `cbor:"23,keyasint,omitempty"`
	BulkUndo ID   `cbor:"24,keyasint,omitzero"`
}

// Dot returns the dot of the write.
func (d Details) Dot() clock.Dot {
	return clock.Dot{Actor: clock.ActorFrom(d.Actor), Counter: d.Counter}
}

// HasBase reports whether the author has seen a value, and that is known.
func (d Details) HasBase() bool { return (d.Kind == Changed || d.Kind == Deleted) && !d.LacksBase }

// HasValue reports whether the author has saved a value.
func (d Details) HasValue() bool { return d.Kind != Deleted }

func (h Head) public() kv.Edit {
	h = h.asSent()
	e := kv.Edit{ID: h.ID.String(), User: h.User, Device: h.Device, Time: h.Time.Time(), Places: append([]string{}, h.Places...)}
	switch h.Kind {
	case Changed:
		e.Kind = kv.EditChange
	case Created, Restored:
		e.Kind = kv.EditCreate
	case Deleted, Expired:
		e.Kind = kv.EditDelete
	}
	if h.IsUndo && !h.IsBulk {
		e.Undoes = h.ID.undone().String()
	}
	if h.BulkUndo != (ID{}) {
		e.UndoneBy = h.BulkUndo.String()
	}
	if h.IsUndone {
		e.UndoneBy = h.ID.OfUndo().String()
	}
	return e
}

func (h Head) attempt() attempt {
	return attempt{Delay: h.Accepted - h.Time, Accepted: h.Accepted, LacksBase: h.LacksBase || h.IsVoid}
}

// attempt tells apart the entries that nodes may have for one ID, after a client has repeated its write.
type attempt struct {
	_ struct{} `cbor:",toarray"`
	// Delay is Accepted minus the time of the edit, and usually 0.
	Accepted, Delay clock.Timestamp
	// LacksBase is also set for a void entry, which must not hide an attempt that has changed the key.
	LacksBase bool
}

func (a attempt) position(id ID) Position {
	return Position{Time: a.Accepted - a.Delay, Accepted: a.Accepted, ID: id}
}

// isBetter reports whether a replaces o. All nodes end with the first attempt that has its base.
func (a attempt) isBetter(o attempt) bool {
	if a.LacksBase != o.LacksBase {
		return o.LacksBase
	}
	return a.Accepted < o.Accepted
}

// Edit is one write of a client. Its slices are immutable.
type Edit struct {
	Head

	Key         string
	Base, Value []byte
	// SentBase and SentValue belong to Sent.
	SentBase, SentValue []byte
	// Parents are the versions that a delete has seen. They are not stored.
	Parents []clock.Dot
	// Previous describes the version that has expired, or the one that a late edit has met. It may be nil, and is not stored.
	Previous *Edit

	// action is what a refusal says cannot be done, if that is not an undo.
	action string
}

func (e *Edit) revision() kv.Revision {
	sent := e.asSent()
	return kv.Revision{Edit: e.public(), Base: sent.Base, Value: sent.Value}
}

// Table says which entries of a table are kept at present.
type Table struct {
	Name string
	ID   TableID
	// Now is the cluster time. While IsTimeUnchecked, no entry is removed for its age.
	Now             time.Time
	IsTimeUnchecked bool
	// Earliest, if set, replaces Now in the ages of entries. It is behind Now after the clock has jumped.
	Earliest     time.Time
	Period       time.Duration
	IsReplicated bool
	// RemovalsWin is the option of the table. It is set only in a result of Engine.Table.
	RemovalsWin bool
	// MergedAt is when a backup was last merged into the table, in Unix milliseconds, or 0. It too is set only there.
	MergedAt int64
	// HasTTL is set if the table has a time to live.
	HasTTL bool
	// IsErased reports whether an erasure applies to an edit. If it does, it also applies with earlier times.
	IsErased func(key string, creation int64, accepted clock.Timestamp) bool
}

func (t *Table) isTooOld(accepted clock.Timestamp) bool {
	return !t.IsTimeUnchecked && cmp.Or(t.Earliest, t.Now).Sub(accepted.Time()) > t.Period
}

// numberAfter returns a higher number. Numbers follow the time, so that they keep growing for members and consumers even if
// this node loses its disk.
func (t *Table) numberAfter(last uint64) uint64 {
	return max(last+1, uint64(max(t.Now.UnixMicro(), 0)))
}

// isInFuture reports whether a timestamp is from a clock that was ahead.
func (t *Table) isInFuture(at clock.Timestamp) bool {
	return !t.IsTimeUnchecked && at.Time().Sub(t.Now) > clock.MaxDrift
}

// keeps reports whether an entry is not obsolete. expired is the time of the key's latest expiry.
func (t *Table) keeps(key string, h *Head, expired clock.Timestamp) bool {
	return h.Accepted >= expired && !t.isTooOld(h.Accepted) && !t.IsErased(key, h.Creation, h.Accepted)
}

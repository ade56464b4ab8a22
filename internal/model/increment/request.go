// Package increment defines what a continuous backup asks of a node, and the node's answer, which package continuous
// stores as it is.
//
// The follower sends the [Position] from its last answer. The node answers with an increment, a stream of [Record]s:
//
//	Head                           as in a backup
//	Plugin ...                     all of them, if any has changed
//	Table                          each table that has changed, followed by its
//	  Entry, History, Erasures ... keys that have changed, new edits and new marks
//	Erasures ...                   the new marks of tables that have been dropped
//	Summary                        the next position
//
// An entry is the key's whole present state, so only its latest occurrence counts, and sending a key again does no harm.
// If the node cannot tell which keys have changed, it sends all, and sets [Table.IsWhole]. The answer to the zero Position
// is thus a full backup. A position is valid at every member.
//
// Without [Request.OmitsIdle], and from a node of release 0.4.0, an increment has all tables that exist.
//
// Values of content tables only name their chunks. The follower asks for those that it lacks, one by one.
package increment

import (
	"bytes"
	"maps"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"github.com/kvnode/kvnode/internal/model/ref"
)

// MaxRequestBytes bounds an encoded Request.
const MaxRequestBytes = 16 << 20

// Operation says what a Request asks for. The numbers are part of the protocol.
type Operation uint8

const (
	// Changes asks for an increment. The node then keeps its change logs from that position on, within their bounds.
	Changes Operation = iota + 1
	// Full is like Changes, but leaves the logs to the increments that are taken meanwhile.
	Full
	// Erasures asks for an increment that has only marks.
	Erasures
	// Chunk asks for the bytes of Request.Chunk.
	Chunk
)

// Request is what a follower asks.
type Request struct {
	Operation Operation `cbor:"1,keyasint"`
	Since     Position  `cbor:"2,keyasint"`
	Chunk     ref.Chunk `cbor:"3,keyasint"`
	// OmitsIdle leaves out the tables that have not changed, and makes the Summary relative to Since.
	OmitsIdle bool `cbor:"4,keyasint,omitempty"`
}

// Encode returns the body of the request.
func (r Request) Encode() []byte { return Encode(r) }

// DecodeRequest is the inverse of Request.Encode.
func DecodeRequest(body []byte) (r Request, _ error) {
	err := cbor.Unmarshal(body, &r)
	return r, err
}

// Position says what a follower has.
type Position struct {
	// Origins identifies the cluster. Another cluster answers with only a Head and a Summary.
	Origins []uint64                 `cbor:"1,keyasint,omitempty"`
	Tables  map[string]TablePosition `cbor:"2,keyasint,omitempty"`
	// Plugins and Definitions are hashes of all plugins and of the definitions of all tables.
	Plugins     uint64 `cbor:"3,keyasint,omitempty"`
	Definitions uint64 `cbor:"4,keyasint,omitempty"`
	// StrongOrigin identifies the Raft group that has StrongVersion.
	StrongVersion uint64 `cbor:"5,keyasint,omitempty"`
	StrongOrigin  uint64 `cbor:"7,keyasint,omitempty"`
	// Marks is by member, since each counts the marks in the order in which it has learned of them.
	Marks map[string]MarksPosition `cbor:"6,keyasint,omitempty"`
}

// IsOf reports whether the position is from a cluster with one of these origins.
func (p Position) IsOf(origins []uint64) bool {
	return slices.ContainsFunc(origins, func(o uint64) bool { return o != 0 && slices.Contains(p.Origins, o) })
}

// IsBefore reports whether a cluster at this position has lost transactions that it had at another.
func (p Position) IsBefore(earlier Position) bool {
	return p.StrongOrigin == earlier.StrongOrigin && p.StrongVersion < earlier.StrongVersion
}

// TablePosition says what a follower has of one table. A strong table needs only the ID.
type TablePosition struct {
	ID string `cbor:"1,keyasint"`
	// Log is a position in the change log, and Rules a hash of how conflicts were resolved.
	Log       []byte `cbor:"2,keyasint,omitempty"`
	Rules     uint64 `cbor:"3,keyasint,omitempty"`
	HistoryID string `cbor:"4,keyasint,omitempty"`
	// History has a number in each member's log of edits.
	History map[string]uint64 `cbor:"5,keyasint,omitempty"`
	// Definition is a hash of the table's definition, and Horizon its Record.Horizon. Release 0.4.0 sets neither.
	Definition uint64 `cbor:"6,keyasint,omitempty"`
	Horizon    int64  `cbor:"7,keyasint,omitempty"`
	// IsDefinitionNew makes the next increment repeat the definition, so that one bad file does not lose it.
	IsDefinitionNew bool `cbor:"8,keyasint,omitempty"`
}

func (p TablePosition) equals(q TablePosition) bool {
	isSameTable := p.ID == q.ID && p.HistoryID == q.HistoryID && p.Definition == q.Definition && p.IsDefinitionNew == q.IsDefinitionNew
	hasSameKeys := bytes.Equal(p.Log, q.Log) && p.Rules == q.Rules && p.Horizon == q.Horizon
	return isSameTable && hasSameKeys && maps.Equal(p.History, q.History)
}

// WithNewDefinitionsOf is for the position after an increment that is not stored. The definitions that it has repeated must
// be repeated again.
func (p Position) WithNewDefinitionsOf(before Position) Position {
	p.Tables = maps.Clone(p.Tables)
	for name, t := range p.Tables {
		t.IsDefinitionNew = t.IsDefinitionNew || before.Tables[name].IsDefinitionNew
		p.Tables[name] = t
	}
	return p
}

// MarksPosition counts the marks that one incarnation of a node has learned of.
type MarksPosition struct {
	Actor   [16]byte `cbor:"1,keyasint"`
	Version uint64   `cbor:"2,keyasint"`
}

package engine

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/bufpool"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

// Every frame begins with the protocol version and its kind. The rest is one deterministic CBOR
// array (RFC 8949, section 4.2), so the order of a frame's fields is part of the format. Earlier
// releases refuse unknown kinds and additional fields; see member_protocol_level.go.
const protocolVersion = 1

type frameKind byte

const (
	frameHello frameKind = iota + 1
	frameBye
	frameMutations
	frameAck
	frameProbe
	frameClocks
	framePull
	frameChunk
	frameVerdict
	frameBeat
	frameRetire
	frameRetireReply
	frameAskRetirements
	frameRetirements
	frameSurvey
	frameSurveyed
	frameInspect
	frameInspected
	frameDisputed
	frameShadow
	frameAskObjects
	frameObjects
	frameEnded
	frameRefused
	frameApplied
	frameRequest
	frameAnswer
	frameHomeShutdown
	frameHandoff
	frameHandoffReply
	frameQuery
	frameReply
	frameBatch
	frameBatchAnswer
	frameTableHandoff
	frameTableHandoffReply
	frameEditRequest
	frameEditAnswer
	frameAskHistory
	frameHistory
	frameOverlaps
	frameUserRequest
	frameCache
	framePing
	frameAskAttempt
	frameAttempt
	frameNotedRequest
	framePrefixQuery
	frameAskPatches
	framePatches
	frameRefusal
	frameReports
	frameProgress
)

// frames gives each kind of frame its name in traces, and its receiver. No receiver may call
// FrameName, which would be an initialization cycle.
//
//nolint:gochecknoglobals // a table that nobody changes.
var frames = [...]struct {
	name        string
	newReceiver func(c *Core) receiver
}{
	frameHello:          {"hello", func(c *Core) receiver { return on(c, c.members.onHello) }},
	frameBye:            {"bye", func(c *Core) receiver { return on(c, c.members.onBye) }},
	frameMutations:      {"mutations", func(c *Core) receiver { return onFast(c, readMutations, c.outgoing.onMutations) }},
	frameAck:            {"ack", func(c *Core) receiver { return onFast(c, readAcks, c.outgoing.onAck) }},
	frameProbe:          {"probe", func(c *Core) receiver { return on(c, c.repair.onProbe) }},
	frameClocks:         {"clocks", func(c *Core) receiver { return on(c, c.repair.onClocks) }},
	framePull:           {"pull", func(c *Core) receiver { return on(c, c.repair.onPull) }},
	frameChunk:          {"chunk", func(c *Core) receiver { return onFast(c, readChunk, c.repair.onChunk) }},
	frameVerdict:        {"verdict", func(c *Core) receiver { return on(c, c.conflicts.onVerdict) }},
	frameBeat:           {"beat", func(c *Core) receiver { return on(c, c.heartbeats.onBeat) }},
	frameRetire:         {"closing", func(c *Core) receiver { return on(c, c.retirement.onRetire) }},
	frameRetireReply:    {"closing reply", func(c *Core) receiver { return on(c, c.retirement.onRetireReply) }},
	frameAskRetirements: {"ask seals", func(c *Core) receiver { return on(c, c.retirement.onAskRetirements) }},
	frameRetirements:    {"seals", func(c *Core) receiver { return on(c, c.retirement.onRetirements) }},
	frameSurvey:         {"survey", func(c *Core) receiver { return on(c, c.audit.onSurvey) }},
	frameSurveyed:       {"surveyed", func(c *Core) receiver { return on(c, c.audit.onSurveyed) }},
	frameInspect:        {"inspect", func(c *Core) receiver { return on(c, c.audit.onInspect) }},
	frameInspected:      {"inspected", func(c *Core) receiver { return on(c, c.audit.onInspected) }},
	frameDisputed:       {"disputed", func(c *Core) receiver { return on(c, c.audit.onDisputed) }},
	frameShadow:         {"shadow", func(c *Core) receiver { return on(c, c.conflicts.onShadow) }},
	frameAskObjects:     {"ask objects", func(c *Core) receiver { return on(c, c.conflicts.onAskObjects) }},
	frameObjects:        {"objects", func(c *Core) receiver { return on(c, c.conflicts.onObjects) }},
	frameEnded:          {"ended", func(c *Core) receiver { return on(c, c.conflicts.onEnded) }},
	frameRefused:        {"refused", func(c *Core) receiver { return on(c, c.members.onRefused) }},
	frameApplied:        {"applied", func(c *Core) receiver { return onFast(c, readAcks, c.outgoing.onApplied) }},
	frameRequest:        {"request", func(c *Core) receiver { return on(c, c.home.requesters.onRequest) }},
	frameAnswer:         {"answer", func(c *Core) receiver { return on(c, c.forwarder.onAnswer) }},
	frameHomeShutdown:   {"farewell", func(c *Core) receiver { return on(c, c.forwarder.onHomeShutdown) }},
	frameHandoff:        {"canvass", func(c *Core) receiver { return on(c, c.home.handoff.onHandoff) }},
	frameHandoffReply:   {"canvassed", func(c *Core) receiver { return on(c, c.home.handoff.onHandoffReply) }},
	frameQuery:          {"question", func(c *Core) receiver { return on(c, c.queries.onQuery) }},
	frameReply:          {"reply", func(c *Core) receiver { return on(c, c.queries.onReply) }},

	frameBatch:             {"batch", func(c *Core) receiver { return on(c, c.home.requesters.onBatch) }},
	frameBatchAnswer:       {"batch answer", func(c *Core) receiver { return on(c, c.forwarder.onBatchAnswer) }},
	frameTableHandoff:      {"table handoff", func(c *Core) receiver { return on(c, c.home.tables.onHandoff) }},
	frameTableHandoffReply: {"table handoff reply", func(c *Core) receiver { return on(c, c.home.tables.onReply) }},

	frameEditRequest:  {"edit request", func(c *Core) receiver { return on(c, c.home.requesters.onEditRequest) }},
	frameNotedRequest: {"noted request", func(c *Core) receiver { return on(c, c.home.requesters.onNotedRequest) }},
	frameEditAnswer:   {"edit answer", func(c *Core) receiver { return on(c, c.forwarder.onEditAnswer) }},
	frameAskHistory:   {"ask history", func(c *Core) receiver { return on(c, c.conflicts.onAskHistory) }},
	frameHistory:      {"history", func(c *Core) receiver { return on(c, c.conflicts.onHistory) }},
	frameAskPatches:   {"ask patches", func(c *Core) receiver { return on(c, c.conflicts.onAskPatches) }},
	framePatches:      {"patches", func(c *Core) receiver { return on(c, c.conflicts.onPatches) }},
	frameOverlaps:     {"overlaps", func(c *Core) receiver { return on(c, c.conflicts.onOverlaps) }},
	frameUserRequest:  {"user request", func(c *Core) receiver { return on(c, c.home.requesters.onUserRequest) }},

	frameCache: {"cache", func(c *Core) receiver { return on(c, c.evictor.onReport) }},
	framePing:  {"ping", func(c *Core) receiver { return on(c, c.members.onPing) }},

	frameAskAttempt: {"ask attempt", func(c *Core) receiver { return on(c, c.conflicts.onAskAttempt) }},
	frameAttempt:    {"attempt", func(c *Core) receiver { return on(c, c.conflicts.onAttempt) }},

	framePrefixQuery: {"prefix query", func(c *Core) receiver { return on(c, c.queries.onPrefixQuery) }},
	frameRefusal:     {"refusal", func(c *Core) receiver { return on(c, c.conflicts.onRefusal) }},
	frameReports:     {"reports", func(c *Core) receiver { return on(c, c.conflicts.onReports) }},
	frameProgress:    {"progress", func(c *Core) receiver { return on(c, c.members.onProgress) }},
}

// FrameName names the kind of a payload, for traces.
func FrameName(payload []byte) string {
	if len(payload) < 2 || int(payload[1]) >= len(frames) {
		return "unknown"
	}
	return frames[payload[1]].name
}

// tableDigest shows whether two nodes know the same mutations of a table (Clocks) and have the same
// data (Sum). The catalogue has the empty name.
type tableDigest struct {
	_      struct{} `cbor:",toarray"`
	Table  string
	Epoch  uint64
	Clocks uint64
	Sum    uint64
}

// byeFrame announces a graceful shutdown or, if a field is set, tells another incarnation to end.
type byeFrame struct {
	_      struct{}    `cbor:",toarray"`
	Refuse clock.Actor // if set: this incarnation has the sender's name, and must stop
	Closed clock.Actor // if set: this incarnation was fenced while unreachable, and must restart
}

// mutationsFrame carries the mutations of several partitions. Sequence numbers the sender's frames,
// so that receivers detect losses.
type mutationsFrame struct {
	_           struct{} `cbor:",toarray"`
	Sequence    uint64
	Retirements uint64 // digest of the sender's retirement records
	Groups      []mutationGroup
}

type mutationGroup struct {
	_     struct{} `cbor:",toarray"`
	ID    catalogue.PartitionID
	Delta []byte
}

// ackFrame acknowledges mutation frames. Skipped lists the groups that were not applied, such as
// those of unknown tables.
type ackFrame struct {
	_    struct{} `cbor:",toarray"`
	Acks []frameAcked
}

type frameAcked struct {
	_        struct{} `cbor:",toarray"`
	Sequence uint64
	Skipped  []int
}

// probeFrame asks for the clocks of the partitions whose hashes differ from these.
type probeFrame struct {
	_      struct{} `cbor:",toarray"`
	Table  string
	Epoch  uint64
	Hashes []uint64
	Sums   []uint64
}

// clocksFrame answers a probe.
type clocksFrame struct {
	_      struct{} `cbor:",toarray"`
	Table  string
	Epoch  uint64
	Equal  []partitionEqual
	Clocks []partitionClock
}

// partitionEqual says that the sender's clock has the probed hash. SumDiffers triggers the
// self-audit. For a node that has no memory left, it may hold a size instead; see sizeIndex.
type partitionEqual struct {
	_          struct{} `cbor:",toarray"`
	Index      int
	Hash       uint64
	SumDiffers bool
}

type partitionClock struct {
	_     struct{} `cbor:",toarray"`
	Index int
	Clock []byte
}

// pullFrame requests the next chunk of a transfer. Step 1 begins it with the requester's clock, and
// each later step acknowledges the previous chunk.
type pullFrame struct {
	_        struct{} `cbor:",toarray"`
	ID       catalogue.PartitionID
	Xfer     uint64
	Step     uint64
	Full     bool
	Clock    []byte
	Question []byte
}

// verdictFrame carries the merger's verdict on a conflict, for the other members' journals.
type verdictFrame struct {
	_       struct{} `cbor:",toarray"`
	ID      string
	Table   string
	Key     []byte // arbitrary bytes, so not a CBOR text string
	Merger  string
	State   kv.State
	Verdict string
	Value   []byte
	Reason  string
	Plugin  string
	SHA256  string
	Fuel    uint64
	Took    uint64 // nanoseconds
}

// endedFrame says how conflicts have ended, for the other members' journals.
type endedFrame struct {
	_   struct{} `cbor:",toarray"`
	End kv.State
	IDs []string
}

// shadowFrame carries the outcomes of a conflict under a table's handler and under its shadow,
// which Record identifies, for the other members' reports.
type shadowFrame struct {
	_      struct{} `cbor:",toarray"`
	Table  string
	Record string
	ID     string
	Key    []byte // arbitrary bytes, so not a CBOR text string
	Equal  bool
	Live   outcomeFrame
	Shadow outcomeFrame
}

type outcomeFrame struct {
	_       struct{} `cbor:",toarray"`
	State   kv.State
	Verdict string
	Value   []byte
	Reason  string
}

// chunkFrame answers a pull.
type chunkFrame struct {
	_           struct{} `cbor:",toarray"`
	ID          catalogue.PartitionID
	Xfer        uint64
	Step        uint64
	Retirements uint64
	Gone        bool // the sender cannot continue this transfer: start again
	Same        bool // nothing is missing
	Answer      []byte
}

// surveyFrame asks for the receiver's checksums of spans of a partition, for the self-audit.
type surveyFrame struct {
	_             struct{} `cbor:",toarray"`
	ID            catalogue.PartitionID
	Investigation uint64
	Step          uint64
	Spans         []surveySpan
}

type surveySpan struct {
	_     struct{} `cbor:",toarray"`
	First uint64
	Bits  int
}

// surveyedFrame answers a survey, span by span in order.
type surveyedFrame struct {
	_             struct{} `cbor:",toarray"`
	ID            catalogue.PartitionID
	Investigation uint64
	Step          uint64
	Surveys       []surveyed
}

// surveyed holds the checksums of a span's parts or, if Keys is set, of its keys. Keys are
// arbitrary bytes, so they are not CBOR text strings.
type surveyed struct {
	_    struct{} `cbor:",toarray"`
	Sums []uint64
	Keys [][]byte
}

// inspectFrame asks for the receiver's versions of keys, unless they have the fingerprints in Have.
type inspectFrame struct {
	_             struct{} `cbor:",toarray"`
	ID            catalogue.PartitionID
	Investigation uint64
	Keys          [][]byte
	Have          []replica.Fingerprint
}

// inspectedFrame answers for some of the keys. Same lists those with the requested fingerprint, and
// Delta has the objects of the others. Keys that are corrupt at the sender are omitted.
type inspectedFrame struct {
	_             struct{} `cbor:",toarray"`
	ID            catalogue.PartitionID
	Investigation uint64
	Same          [][]byte
	Delta         []byte
}

// disputedFrame announces that the sender has rewritten values as siblings because none had a
// majority.
type disputedFrame struct {
	_      struct{} `cbor:",toarray"`
	ID     catalogue.PartitionID
	Key    []byte
	Values int
}

// askObjectsFrame asks for the objects of keys, including the values that their versions have
// overwritten.
type askObjectsFrame struct {
	_    struct{} `cbor:",toarray"`
	ID   catalogue.PartitionID
	Keys [][]byte
}

// objectsFrame answers an askObjectsFrame.
type objectsFrame struct {
	_           struct{} `cbor:",toarray"`
	ID          catalogue.PartitionID
	Retirements uint64
	Delta       []byte
}

var errFrame = errors.New("bad frame")

// codec encodes and decodes frames and records.
type codec struct{ record.Codec }

// frame encodes a message with its header.
func (c codec) frame(kind frameKind, msg any) []byte {
	if f, is := msg.(fastFrame); is {
		return f.appendTo(append(bufpool.Get(2 + f.sizeHint())[:0], protocolVersion, byte(kind)))
	}
	body := c.Encode(msg)
	out := make([]byte, 0, 2+len(body))
	return append(append(out, protocolVersion, byte(kind)), body...)
}

// open splits a frame into kind and body.
func (c codec) open(b []byte) (frameKind, []byte, error) {
	switch {
	case len(b) < 2:
		return 0, nil, fmt.Errorf("%w: %d bytes", errFrame, len(b))
	case b[0] != protocolVersion:
		return 0, nil, fmt.Errorf("%w: protocol version %d, this node speaks %d", errFrame, b[0], protocolVersion)
	}
	return frameKind(b[1]), b[2:], nil
}

func decode[T any](c codec, body []byte) (T, error) {
	v, err := record.Decode[T](c.Codec, body)
	if err != nil {
		return v, fmt.Errorf("%w: %w", errFrame, err)
	}
	return v, nil
}

// fastFrame is a frame on the hot path of every write. It encodes itself without reflection, to the
// same bytes as the codec.
// A faster format would not be understood by older nodes.
type fastFrame interface {
	// sizeHint estimates the encoded size.
	sizeHint() int
	appendTo(b []byte) []byte
}

// maxFastItems bounds the lists that the fast decoders accept.
const maxFastItems = 256

// onFast is on for frames that have a fast decoder for their common form. The codec decodes or
// refuses all other forms.
func onFast[T any](c *Core, read func([]byte) (T, bool), do func(clock.Actor, T) error) receiver {
	unusual := on(c, do)
	return func(from clock.Actor, body []byte) error {
		if f, ok := read(body); ok {
			return do(from, f)
		}
		return unusual(from, body)
	}
}

func (f mutationsFrame) sizeHint() int {
	n := 3 * record.MaxHead
	for _, g := range f.Groups {
		n += 2*record.MaxHead + len(g.ID.Table) + len(g.Delta)
	}
	return n
}

func (f mutationsFrame) appendTo(b []byte) []byte {
	b = record.Array.AppendHead(b, 3)
	b = record.Number.AppendHead(b, f.Sequence)
	b = record.Number.AppendHead(b, f.Retirements)
	b = record.AppendLength(b, record.Array, f.Groups)
	for _, g := range f.Groups {
		b = record.Array.AppendHead(b, 2)
		b = record.Array.AppendHead(b, 3)
		b = append(record.Text.AppendHead(b, uint64(len(g.ID.Table))), g.ID.Table...)
		b = record.Number.AppendHead(b, g.ID.Epoch)
		b = record.Number.AppendHead(b, uint64(g.ID.Index))
		b = append(record.AppendLength(b, record.Bytes, g.Delta), g.Delta...)
	}
	return b
}

func readMutations(body []byte) (f mutationsFrame, ok bool) {
	r, table := record.ItemsOf(body), ""
	r.Fields(3)
	f.Sequence, f.Retirements = r.Number(), r.Number()
	f.Groups = make([]mutationGroup, r.Head(record.Array, maxFastItems))
	for i := range f.Groups {
		r.Fields(2)
		r.Fields(3)
		if name := r.Content(record.Text); string(name) != table && r.Expect(utf8.Valid(name)) {
			table = string(name)
		}
		g := &f.Groups[i]
		g.ID.Table, g.ID.Epoch, g.ID.Index = table, r.Number(), int(r.Head(record.Number, Partitions))
		g.Delta = r.Content(record.Bytes)
	}
	return f, r.Done()
}

func (f ackFrame) sizeHint() int { return record.MaxHead * (1 + len(f.Acks)) }

func (f ackFrame) appendTo(b []byte) []byte {
	b = record.Array.AppendHead(b, 1)
	b = record.AppendLength(b, record.Array, f.Acks)
	for _, a := range f.Acks {
		b = record.Array.AppendHead(b, 2)
		b = record.Number.AppendHead(b, a.Sequence)
		b = record.AppendLength(b, record.Array, a.Skipped)
		for _, group := range a.Skipped {
			b = record.Number.AppendHead(b, uint64(group))
		}
	}
	return b
}

func readAcks(body []byte) (f ackFrame, ok bool) {
	r := record.ItemsOf(body)
	r.Fields(1)
	f.Acks = make([]frameAcked, r.Head(record.Array, maxFastItems))
	for i := range f.Acks {
		r.Fields(2)
		f.Acks[i].Sequence = r.Number()
		r.Null() // nothing is skipped
	}
	return f, r.Done()
}

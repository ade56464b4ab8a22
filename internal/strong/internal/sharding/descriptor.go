package sharding

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// format is the version of the encoding of this package's rows and summaries.
const format = 1

// The keys of a shard's own rows, in the table system.
const (
	DescriptorKey shard.Key = "\x00\x00\x00\x00\x00\x00\x00\x01descriptor"
	stateKey      shard.Key = "\x00\x00\x00\x00\x00\x00\x00\x01state"
)

// These revisions are final, so they are above those of all alterations.
const (
	Dropped uint64 = math.MaxUint64
	Ceded          = Dropped - 1
)

// Definition is what each shard knows of its table.
type Definition struct {
	// ID is random. Number cannot serve instead, because a recovery of the main shard may reuse it.
	ID        uint64
	Name      string
	Number    shard.Table
	Separator string
	// Record has the table's options, as package tables encodes them. Revision orders its changes.
	Record   string
	Revision uint64
}

func newer(a, b Definition) Definition {
	if b.Revision > a.Revision {
		return b
	}
	return a
}

// Descriptor says which keys a shard serves. Every commit depends on it, so it changes rarely.
type Descriptor struct {
	Table Definition
	// Range applies only if IsServing is set. Its lower bound never changes.
	Range     backend.Range
	IsServing bool
	// Next is the right neighbour, or 0 for the last shard.
	Next shard.ID
	// Epoch rises whenever keys change their shard. Of two shards that claim a key, the one with the
	// higher epoch has got it later.
	Epoch uint64
	// Repair identifies the table's latest repair, or is 0.
	Repair shard.Version
	Change RangeChange
}

// RangeChange tells watchers what the write of a descriptor has done. It is zero unless that write is
// the fence of a split or the activation of a merge.
type RangeChange struct {
	SplitTo, MergedFrom shard.ID
	// Fence is the version of the shard MergedFrom at which it stopped serving.
	Fence shard.Version
}

// FirstVersion is the version at which the new shard of a split starts.
const FirstVersion shard.Version = 1

// Serves reports whether the shard serves a position.
func (d *Descriptor) Serves(p Position) bool { return d.IsServing && p.isIn(d.Range) }

func (d *Descriptor) servedSpans() []shard.Span {
	if !d.IsServing {
		return []shard.Span{system.Span()}
	}
	return append(spansOf(d.Range), system.Span())
}

// unservedSpans returns where the shard may have rows that it does not serve.
func (d *Descriptor) unservedSpans() []shard.Span {
	switch {
	case !d.IsServing:
		return spansOf(backend.Range{})
	case d.Range.To == "":
		return nil
	}
	return spansOf(backend.Range{From: d.Range.To})
}

// Code encodes or decodes the descriptor.
func (d *Descriptor) Code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&d.Table.ID, &d.Table.Revision, &d.Epoch)
	codec.Number(c, &d.Table.Number)
	for _, text := range []*string{&d.Table.Name, &d.Table.Separator, &d.Table.Record, &d.Range.From, &d.Range.To} {
		codec.Bytes(c, text)
	}
	c.Bool(&d.IsServing)
	codec.Number(c, &d.Next)
	codec.Number(c, &d.Repair)
	codec.Number(c, &d.Change.SplitTo)
	codec.Number(c, &d.Change.MergedFrom)
	codec.Number(c, &d.Change.Fence)
}

// phase is a shard's part in a handover; see handover.go.
type phase uint8

// The phases. Their numbers are stored on disk.
const (
	idle      phase = iota
	splitting       // a source that has no destination yet
	offering        // a source whose rows are being copied
	fenced          // a source that no longer serves the range
	receiving       // a destination before its activation
	cleaning        // a shard that deletes the rows that it does not serve
	emptied         // a shard that has nothing left, and will retire
)

// cause says why a handover was started.
type cause uint8

// The causes. Their numbers are stored on disk.
const (
	byOperator cause = iota
	byKeys
	byBytes
	byLoad
	byLowUse
	byMaximum
)

// state is the progress of a shard's handover. It is not part of the descriptor, because each step
// would then conflict with all commits.
type state struct {
	phase phase
	// In an idle shard, a cause other than byOperator says that its last split found only one key group.
	cause cause
	// offer is the handover's random ID, and peer the other shard.
	offer uint64
	peer  shard.ID
	// moving is the range that is handed over, and next its right neighbour. While the phase is
	// splitting, moving.From is only a suggestion, and may be empty.
	moving backend.Range
	next   shard.ID
	// cursor is how far a destination has got. mustClear tells it to delete what it has and start
	// again, which it has done numRestarts times.
	cursor      cursor
	mustClear   bool
	numRestarts int
	// unserved estimates the size of the rows that the shard has and does not serve.
	unserved shard.Size
	// repair, unless it is 0, is the unfinished repair that has stopped the shard's handovers.
	repair shard.Version
}

func (s *state) code(c *codec.Coder) {
	c.Format(format)
	codec.Number(c, &s.phase)
	codec.Number(c, &s.cause)
	c.Require(s.phase <= emptied && s.cause <= byMaximum)
	c.Numbers(&s.offer)
	codec.Number(c, &s.peer)
	codec.Bytes(c, &s.moving.From)
	codec.Bytes(c, &s.moving.To)
	codec.Number(c, &s.next)
	s.cursor.code(c)
	c.Bool(&s.mustClear)
	codec.Number(c, &s.numRestarts)
	codec.Number(c, &s.unserved.Keys)
	codec.Number(c, &s.unserved.Bytes)
	codec.Number(c, &s.repair)
}

// summary describes a shard at one version.
type summary struct {
	Descriptor
	state

	// size is that of the rows that the shard serves.
	size        shard.Size
	isSuspended bool
}

func (s *summary) code(c *codec.Coder) {
	s.Code(c)
	s.state.code(c)
	codec.Number(c, &s.size.Keys)
	codec.Number(c, &s.size.Bytes)
	c.Bool(&s.isSuspended)
}

// claim returns the keys of which the shard may have the latest rows: those that it serves, and those
// that it has fenced and not begun to delete.
func (s *summary) claim() (backend.Range, bool) {
	if s.phase == fenced {
		return backend.Range{From: s.Range.From, To: s.moving.To}, true
	}
	return s.Range, s.IsServing
}

func (s *summary) awaitsRepair() bool { return s.isSuspended || s.repair != 0 }

// mayHandOver reports whether the shard may become the source or the destination of a handover.
func (s *summary) mayHandOver() bool {
	return s.phase == idle && s.IsServing && !s.awaitsRepair() && s.Table.Revision < Ceded
}

// snapshot is a view of a shard together with its summary. The caller must close the view.
type snapshot struct {
	summary

	client strong.Client
	view   *shard.View
	// now estimates the shard's time.
	now                             shard.Time
	descriptorVersion, stateVersion shard.Version
}

func snapshotOf(view *shard.View) (*snapshot, error) {
	s := &snapshot{view: view, isSuspended: view.IsSuspended()}
	var err error
	if s.descriptorVersion, err = readRow(view, DescriptorKey, s.Code); err != nil {
		return nil, err
	}
	if s.stateVersion, err = readRow(view, stateKey, s.state.code); err != nil {
		return nil, err
	}
	stored, err := view.Size(Rows)
	s.size = shard.Size{Keys: max(stored.Keys-s.unserved.Keys, 0), Bytes: max(stored.Bytes-s.unserved.Bytes, 0)}
	return s, err
}

func readRow(view *shard.View, k shard.Key, fields func(*codec.Coder)) (shard.Version, error) {
	e, err := view.Get(k)
	if err := cmp.Or(err, codec.Decode(e.Value, fields)); err != nil {
		return 0, fmt.Errorf("read the shard's %s: %w", k.Name(), err)
	}
	return e.Version, nil
}

// summarize implements multiraft.Config.Summarize. A replica that cannot be read has no summary.
func summarize(view *shard.View) []byte {
	s, err := snapshotOf(view)
	if err != nil {
		return nil
	}
	s.cursor, s.Table.Record = cursor{}, "" // no other node needs them
	return codec.Encode(s.code)
}

// SizeOf returns the size of the rows that a shard serves. During a handover it is an estimate.
func SizeOf(view *shard.View) (shard.Size, error) {
	s, err := snapshotOf(view)
	if err != nil {
		return shard.Size{}, err
	}
	return s.size, nil
}

// inspect calls do with the result of a linearizable read of a shard.
func (c *Cluster) inspect(ctx context.Context, id shard.ID, do func(*snapshot) error) error {
	reply := strong.CallShard(ctx, c.node, strong.Call{Shard: id, Timeout: strong.DefaultTimeout, Read: strong.Read{Prefetch: stateKey}})
	if reply.Err != nil {
		return c.explain(id, reply.Err)
	}
	defer reply.View.Close()
	s, err := snapshotOf(reply.View)
	if err != nil {
		return err
	}
	s.client, s.now = strong.Client{Node: c.node, Shard: id}, reply.Time
	return do(s)
}

// setState replaces the state, and stores or deletes rows that the shard does not serve.
func (s *snapshot) setState(ctx context.Context, next state, rows ...shard.CopiedRow) error {
	return s.control(ctx, &shard.Adjustment{Rows: rows}, next.write())
}

// setRange replaces the descriptor and the state, and makes the shard serve the descriptor's range.
func (s *snapshot) setRange(ctx context.Context, d Descriptor, next state, a shard.Adjustment) error {
	a.Serves = d.servedSpans()
	return s.control(ctx, &a, d.write(), next.write())
}

// control returns kv.ErrConflict if the descriptor or the state has changed since the snapshot. So a
// late step of a former leader changes nothing.
func (s *snapshot) control(ctx context.Context, a *shard.Adjustment, writes ...shard.Write) error {
	unchanged := []shard.Read{{Key: DescriptorKey, Version: s.descriptorVersion}, {Key: stateKey, Version: s.stateVersion}}
	return s.client.Control(ctx, unchanged, a, writes...)
}

func (d *Descriptor) write() shard.Write {
	return shard.Write{Key: DescriptorKey, Value: codec.Encode(d.Code)}
}

func (s *state) write() shard.Write { return shard.Write{Key: stateKey, Value: codec.Encode(s.code)} }

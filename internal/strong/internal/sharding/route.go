package sharding

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

var (
	// ErrMisplaced means that a shard does not serve a key.
	ErrMisplaced = reword.As("the key is not served by this shard", kv.ErrNotReady)
	// ErrDropped means that the table to which a request was routed has been dropped. Another table
	// may have its name by now.
	ErrDropped = reword.As(kv.ErrNoTable.Error(), kv.ErrNoTable)
)

// MustReroute reports whether a request has failed without effect, and may succeed at another shard
// or another copy.
func MustReroute(err error) bool {
	return errors.Is(err, ErrMisplaced) || errors.Is(err, multiraft.ErrViewLost) || errors.Is(err, multiraft.ErrRetired)
}

// Table returns the sharded table that recently had a name, or nil. It never blocks.
func (c *Cluster) Table(name string) *Table { return c.mainState.Load().byName[name] }

// MainVersion returns a recent version of the main shard.
func (c *Cluster) MainVersion() shard.Version { return c.mainState.Load().version }

// Route calls do with the shard that is believed to serve a position, and with that shard's range.
// do must check the descriptor. It is called again for as long as its error satisfies MustReroute.
func (c *Cluster) Route(ctx context.Context, t *Definition, p Position, do func(*Shard, backend.Range) error) error {
	for b := c.newBackoff(ctx, strong.DefaultTimeout); ; {
		s := owner(c.shards.Load().byTable[t.ID], p)
		if s != nil && s.Serves(p) {
			if err := do(c.Shard(s.id), s.Range); !MustReroute(err) {
				return err
			}
		} else if s == nil && c.isReplaced(ctx, t) {
			return ErrDropped
		}
		if !b.wait(ctx) {
			return errors.Join(c.errUnserved(t, p), ctx.Err())
		}
		if err := c.lookAgain(ctx); err != nil {
			return err
		}
	}
}

// lookAgain updates the map, unless another waiting request has just done so.
func (c *Cluster) lookAgain(ctx context.Context) (err error) {
	if now, last := int64(c.node.Now()), c.looked.Load(); now-last >= int64(minPause) && c.looked.CompareAndSwap(last, now) {
		_, err = c.survey(context.WithoutCancel(ctx), 0, multiraft.Command{})
	}
	return err
}

func (c *Cluster) isReplaced(ctx context.Context, t *Definition) bool {
	if c.mainState.Load().has(*t) {
		return false
	}
	view, _, err := c.main.View(ctx, strong.Read{Local: true})
	if err != nil {
		return false
	}
	defer view.Close()
	return c.catalogue.IsReplaced(view, *t)
}

// errUnserved explains why no shard has served a position.
func (c *Cluster) errUnserved(t *Definition, p Position) error {
	m := c.shards.Load()
	at := first(tiles(m.byTable[t.ID]), func(t tile) bool { return p.isIn(t.keys) })
	if at.owner == nil {
		return fmt.Errorf("%w: %s: %s", kv.ErrNoQuorum, at.name(t.Name), m.whyUnavailable(at))
	}
	why := cmp.Or(m.whyUnavailable(at), "it is being split, merged or moved: try again")
	return reword.As(fmt.Sprintf("not ready, nothing was written: %s: %s", at.name(t.Name), why), kv.ErrNotReady)
}

// explain adds the shard's name and condition to a timeout.
func (c *Cluster) explain(id shard.ID, err error) error {
	if !errors.Is(err, kv.ErrNoQuorum) || errors.Is(err, context.Canceled) {
		return err
	}
	m, at := c.shards.Load(), tile{}
	name := "shard " + FormatID(id)
	if s := m.byID[id]; s != nil {
		at = tile{s.Range, s}
		name = at.name(s.Table.Name)
	}
	return fmt.Errorf("%w: %s: %s", err, name, cmp.Or(m.whyUnavailable(at), "its leader has not answered in time: try again"))
}

// Shard is a node's handle on one shard. It implements strong.Caller, and is safe for concurrent use.
type Shard struct {
	ID shard.ID
	// Began estimates the shard's time when the node started.
	Began atomic.Int64

	cluster *Cluster
	decoded atomic.Pointer[decoded]
	// confirmed is when a replica that is in touch with its leader last showed that descriptor.
	confirmed atomic.Int64
	meter     meter
}

type decoded struct {
	Descriptor

	row shard.Entry
}

// Shard returns the handle on a shard.
func (c *Cluster) Shard(id shard.ID) *Shard {
	h, ok := c.handles.Load(id)
	if !ok {
		h, _ = c.handles.LoadOrStore(id, &Shard{ID: id, cluster: c})
	}
	return h.(*Shard)
}

// Now implements strong.Caller.
func (h *Shard) Now() time.Duration { return h.cluster.node.Now() }

// Call implements strong.Caller. It gives no view of a suspended shard.
func (h *Shard) Call(ctx context.Context, call strong.Call) strong.Reply {
	reply := strong.CallShard(ctx, h.cluster.node, call)
	if reply.View != nil && reply.View.IsSuspended() {
		reply.View.Close()
		return strong.Reply{Err: ErrMisplaced}
	}
	if reply.View != nil {
		h.Began.Store(int64(reply.Time) - int64(h.Now()))
	}
	if reply.Answer.Verdict == shard.Stale {
		h.confirmed.Store(0)
	}
	reply.Err = h.cluster.explain(h.ID, reply.Err)
	return reply
}

// Decode returns the descriptor in a row. It must not be modified.
func (h *Shard) Decode(row shard.Entry) (*Descriptor, error) {
	d := h.decoded.Load()
	if d == nil || d.row.Version != row.Version || !bytes.Equal(d.row.Value, row.Value) {
		row.Value = bytes.Clone(row.Value) // it may be part of a large frame
		d = &decoded{row: row}
		if err := codec.Decode(row.Value, d.Code); err != nil {
			return nil, fmt.Errorf("descriptor of shard %s: %w", FormatID(h.ID), err)
		}
		h.decoded.Store(d)
	}
	return &d.Descriptor, nil
}

// RecentDescriptor returns the row of a descriptor on which a write may be made conditional without
// reading anything else. It reads that row at most once per tick.
func (h *Shard) RecentDescriptor(ctx context.Context) (row shard.Entry, ok bool) {
	if at := time.Duration(h.confirmed.Load()); at != 0 && h.Now()-at < shard.TickInterval {
		return h.decoded.Load().row, true
	}
	view := strong.Client{Node: h, Shard: h.ID}.Guess(ctx)
	if view == nil {
		return row, false
	}
	defer view.Close()
	row, _ = view.Get(DescriptorKey) // after an error, the row cannot be decoded
	if _, err := h.Decode(row); err != nil {
		return row, false
	}
	h.confirmed.Store(int64(h.Now()))
	return row, true
}

// CheckSpace returns kv.ErrDiskFull if the shard must not be given new values. A copy cannot refuse a
// log entry, so that is the case once the other voters are not a majority.
func (h *Shard) CheckSpace() error {
	s := h.cluster.shards.Load().byID[h.ID]
	if s == nil {
		return nil
	}
	full, voters := s.fullVoters(h.cluster.mainState.Load()), len(s.config().Voters)
	if voters-len(full) > voters/2 {
		return nil
	}
	return fmt.Errorf("%w (at %s): delete keys, drop a table, free space there, or add a node for each full one", kv.ErrDiskFull, strings.Join(full, ", "))
}

func (s *info) fullVoters(main *mainState) (names []string) {
	for _, m := range s.config().Members {
		if slices.Contains(main.Full, m.Node) && slices.Contains(s.config().Voters, m.ID) {
			names = append(names, m.Node)
		}
	}
	return names
}

// Link is one shard of a chain, with a view that the caller must close.
type Link struct {
	*Descriptor

	Shard *Shard
	View  *shard.View
}

// Chain returns a view of each shard of a table, in key order. It follows the right neighbours from
// the first shard, and starts again if a link does not match. Ranges that merely fit together are not
// enough for a watch, because a merge and a split may lie between their views.
func (c *Cluster) Chain(ctx context.Context, t *Definition, r strong.Read) (chain []Link, err error) {
	err = c.Route(ctx, t, Position{}, func(h *Shard, _ backend.Range) error {
		for from := ""; ; {
			link, err := h.link(ctx, from, r)
			if err != nil {
				CloseChain(chain)
				chain = nil
				return err
			}
			if chain = append(chain, link); link.Range.To == "" {
				return nil
			}
			h, from = c.Shard(link.Next), link.Range.To
		}
	})
	return chain, err
}

func (h *Shard) link(ctx context.Context, from string, r strong.Read) (Link, error) {
	view, _, err := strong.Client{Node: h, Shard: h.ID}.View(ctx, r)
	if err != nil {
		return Link{}, err
	}
	row, err := view.Get(DescriptorKey)
	d, unreadable := h.Decode(row)
	if err = cmp.Or(err, unreadable); err != nil || !d.IsServing || d.Range.From != from {
		view.Close()
		return Link{}, cmp.Or(err, ErrMisplaced)
	}
	return Link{d, h, view}, nil
}

// CloseChain closes the views of a chain.
func CloseChain(chain []Link) {
	for _, link := range chain {
		link.View.Close()
	}
}

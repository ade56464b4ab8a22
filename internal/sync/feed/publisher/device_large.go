package publisher

// The core's side of a device's requests for large entries; see package feed.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/device/parts"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxBatchTime ends a response with several entries. Their patches may be small, and yet slow to compute.
	maxBatchTime = 2 * time.Second
	// entryBlockBytes is the size of a response's blocks. A broken connection loses up to one.
	entryBlockBytes = 8 << 10
	// maxComparedInlineBytes takes the place of feed.MaxInlineBytes in a bucket of which the device has some
	// keys. It has most of those entries already. And a bucket must fit into one connection, since the next
	// comparison would begin it again.
	maxComparedInlineBytes = 1 << 10
)

// errNotInFeed must not become a 404, after which a device of version 0.4.0 stops fetching large entries.
var errNotInFeed = reword.As("the feed has ended, or does not have this key: open a new one", kv.ErrNotReady)

// newEntryCache returns the cache of entries that take several responses. It saves encoding them for each,
// and lets a device finish one whose key changes faster than its link can carry it. An erasure empties it.
func newEntryCache(memory *memlimit.Limit, erasures func() uint64) *parts.Store {
	return parts.NewStore(parts.Limits{
		MaxBytes: func() int64 { return memory.Scale(64 << 20) }, Lifetime: 2 * time.Minute, Erasures: erasures, Memory: memory,
	})
}

// referenceTo returns the encoded reference to an entry whose encoding has the given size.
func referenceTo(e *kv.Entry, size int) []byte {
	return feed.AppendReference(nil, e.Key, feed.Reference{Bytes: size, Sum: feed.HashOf(e)})
}

// fetch is a request for an entry, with what the device has asked for when it opened its feed.
type fetch struct {
	feed.EntryRequest

	hashesSiblings bool
}

func (r fetch) encode(e kv.Entry, source []byte) (feed.EntryHead, []byte) {
	return feed.EncodeFetched(e, feed.FetchEncoding{HashesSiblings: r.hashesSiblings, AllowsPatches: r.ReadsPatches, Source: source})
}

// SendEntry writes the response to a request for entries of a feed. An error after the first write is
// that of w.
func (p *Publisher) SendEntry(ctx context.Context, user, id string, r feed.EntryRequest, w io.Writer) error {
	began, bytes := time.Now(), 0
	for i, one := range append([]feed.EntryRequest{r}, r.More...) {
		response, err := p.responseTo(ctx, user, id, one)
		switch {
		case err != nil && i == 0:
			return err
		case err != nil:
			return nil //nolint:nilerr // the device asks for this entry again, and then gets the error.
		}
		if err := p.sendResponse(response, w); err != nil {
			return err
		}
		bytes += len(response)
		if bytes >= feed.MaxBatchBytes || time.Since(began) >= maxBatchTime {
			break
		}
	}
	return nil
}

func (p *Publisher) responseTo(ctx context.Context, user, id string, r feed.EntryRequest) ([]byte, error) {
	p.mu.Lock()
	c := p.feeds[id]
	p.mu.Unlock()
	t, isInFeed := p.tableInFeed(user, c, r)
	if !isInFeed {
		return nil, errNotInFeed
	}
	return p.encodeResponse(ctx, t, fetch{r, c.device.hashesSiblings})
}

// sendResponse writes the result of encodeResponse, and releases its memory.
func (p *Publisher) sendResponse(response []byte, w io.Writer) error {
	defer p.cfg.Memory.Release(int64(len(response)))
	for contents := range slices.Chunk(response, entryBlockBytes) {
		block := p.compressor.AppendBlocks(nil, contents)
		p.cfg.Metrics.SentBytes.Add(uint64(len(block)))
		if _, err := w.Write(block); err != nil {
			return err
		}
	}
	return nil
}

// tableInFeed returns the table of a request if the user's feed has its key, and the user may still read it.
func (p *Publisher) tableInFeed(user string, c *connection, r feed.EntryRequest) (feed.Table, bool) {
	p.mu.Lock()
	isOwnDevice := c != nil && c.client.User == user && c.device != nil
	if !isOwnDevice || !c.device.readable[r.Table].Has(r.Key) {
		p.mu.Unlock()
		return feed.Table{}, false
	}
	d := c.ring.idle.directory // a table has been announced, so there has been a step
	p.mu.Unlock()
	i, exists := d.find(r.Table)
	if !exists || d.tables[i].ID != r.TableID {
		return feed.Table{}, false
	}
	return d.tables[i], c.client.Keys(access.Read, r.Table, d.tables[i].Options).Has(r.Key)
}

// encodeResponse returns a head and the bytes that follow it, and reserves their memory. It takes a turn like
// a catch-up, so that only one whole entry is being encoded at a time.
func (p *Publisher) encodeResponse(ctx context.Context, t feed.Table, r fetch) ([]byte, error) {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	head, encoded, err := p.findEntry(ctx, t, r)
	if err != nil {
		return nil, err
	}
	if head.Digest == r.Digest && r.Offset < len(encoded) {
		head.Offset = r.Offset
	}
	response := append(head.Append(nil), encoded[head.Offset:][:head.PartBytes()]...)
	return response, p.cfg.Memory.Reserve(ctx, int64(len(response)))
}

// findEntry returns the entry that a request continues if the cache has it, and otherwise the current one.
func (p *Publisher) findEntry(ctx context.Context, t feed.Table, r fetch) (feed.EntryHead, []byte, error) {
	owner := fmt.Sprint(identityOf(t), r.hashesSiblings, r.Key)
	if cached := p.entries.Get(owner, r.Digest); cached != nil && r.Offset > 0 {
		rest := bytes.NewBuffer(cached)
		if head, err := feed.ReadEntryHead(rest); err == nil && r.Offset < head.Bytes {
			return head, rest.Bytes(), nil
		}
	}
	e, err := p.currentEntry(ctx, t, r.Key)
	switch {
	case errors.Is(err, kv.ErrNoTable):
		return feed.EntryHead{}, nil, errNotInFeed
	case err != nil:
		return feed.EntryHead{}, nil, err
	}
	e.Key = r.Key
	head, encoded := p.encodeFetched(ctx, t, e, r)
	if wasInterrupted := r.Offset > 0; wasInterrupted || len(encoded) > feed.MaxPartBytes {
		p.entries.Put(owner, head.Digest, slices.Concat(head.Append(nil), encoded))
	}
	return head, encoded, nil
}

func (p *Publisher) currentEntry(ctx context.Context, t feed.Table, key string) (kv.Entry, error) {
	if !identityOf(t).isStrong {
		table, err := p.cfg.Devices.OpenTable(ctx, t)
		if err != nil {
			return kv.Entry{}, err
		}
		return table.Get(ctx, key)
	}
	view, _ := p.cfg.Source.Strong()
	if view == nil {
		return kv.Entry{}, errNotInFeed
	}
	defer view.Close()
	if !hasTable(view, t) {
		return kv.Entry{}, errNotInFeed
	}
	return view.Get(t, key)
}

func hasTable(view feed.StrongView, t feed.Table) bool {
	return slices.ContainsFunc(view.Tables(), func(other feed.Table) bool { return identityOf(other) == identityOf(t) })
}

package content

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// errMemberFailed is the case of kv.ErrContentUnavailable in which a connected member has failed.
var errMemberFailed = fmt.Errorf("%w", kv.ErrContentUnavailable)

// Fetch returns a verified chunk, which the caller must not modify. It tries the local store, the
// members of this node's site, and then all others. Errors: kv.ErrContentUnavailable if some
// member could not be asked, and otherwise kv.ErrContentLost.
func (n *Node) Fetch(ctx context.Context, c ref.Chunk) ([]byte, error) {
	if data, err := n.store.Read(c.Hash); err == nil && len(data) == int(c.Size) {
		return data, nil
	}
	data, err := n.search(ctx, c)
	if errors.Is(err, kv.ErrContentLost) {
		return n.search(ctx, c) // a handoff may have moved the chunk to a member that was asked earlier
	}
	return data, err
}

func (n *Node) search(ctx context.Context, c ref.Chunk) ([]byte, error) {
	var failure, absence error
	for _, m := range n.layout().readOrder(c) {
		out, err := n.call(ctx, m.Member, Request{Op: OpFetch, Hashes: []ref.Hash{c.Hash}, Size: c.Size})
		switch {
		case err == nil && len(out.Data) == int(c.Size) && ref.Sum(out.Data) == c.Hash:
			return out.Data, nil
		case ctx.Err() != nil:
			return nil, fmt.Errorf("fetch a chunk: %w", ctx.Err())
		case errors.Is(err, ErrDown):
			absence = cmp.Or(absence, err)
		case !errors.Is(err, chunkstore.ErrMissing):
			failure = cmp.Or(failure, err, fmt.Errorf("node %s: it sent wrong bytes", m.Name))
		}
	}
	switch {
	case failure != nil:
		return nil, fmt.Errorf("%w (%s)", errMemberFailed, failure.Error())
	case absence != nil:
		return nil, fmt.Errorf("%w (%s)", kv.ErrContentUnavailable, absence.Error())
	}
	return nil, kv.ErrContentLost
}

// Load returns a whole value. Its memory stays reserved until the response is written, if ctx has a
// memlimit.Account.
func (n *Node) Load(ctx context.Context, r ref.Reference) ([]byte, error) {
	inFlight := min(r.Size, ChunksInFlight*ref.ChunkBytes)
	if err := n.cfg.Memory.Reserve(ctx, r.Size+inFlight); err != nil {
		return nil, err
	}
	defer n.cfg.Memory.Release(inFlight)
	value := make([]byte, r.Size)
	err := n.eachInFlight(r, func(i int) error {
		data, err := n.Fetch(ctx, r.Chunk(i))
		copy(value[i*ref.ChunkBytes:], data)
		return err
	})
	if err != nil {
		n.cfg.Memory.Release(r.Size)
		return nil, err
	}
	n.cfg.Memory.ReleaseAfterResponse(ctx, r.Size)
	return value, nil
}

// eachInFlight calls do with the index of each chunk of a value, for several at a time, until one fails.
func (n *Node) eachInFlight(r ref.Reference, do func(index int) error) error {
	for first := 0; first < r.NumChunks(); first += ChunksInFlight {
		errs := make([]error, min(ChunksInFlight, r.NumChunks()-first))
		n.cfg.Scheduler.Each(len(errs), func(i int) { errs[i] = do(first + i) })
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

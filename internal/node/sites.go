package node

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

// Sites implements the method of kvnode.Node. What cannot be found out counts as a risk and is not an
// error, because operators need the list most while something is wrong.
func (n *Node) Sites(ctx context.Context) ([]kv.SiteStatus, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	sites, p := e.Sites(), health.Placement{IsIncomplete: true}
	if p.Members, err = e.Members(ctx); err != nil {
		return nil, err
	}
	p.Voters, _ = n.Strong.Voters(ctx)
	if e.Ready() {
		p.Tables, err = n.Router.Tables(ctx)
		p.IsIncomplete = err != nil
	}
	if len(sites) > 1 {
		n.locateCopies(ctx, &p)
	}
	for i := range sites {
		p.Assess(&sites[i])
	}
	return sites, ctx.Err()
}

// locateCopies asks the connected members about their shards and chunks.
func (n *Node) locateCopies(ctx context.Context, p *health.Placement) {
	p.Shards = map[string][]kv.Shard{}
	for _, t := range p.Tables {
		if kinds.Has(t.Options, kinds.References) && p.Stores == nil {
			p.Stores, _ = n.Content.StatusOfAll(ctx)
		}
		if !kinds.Has(t.Options, kinds.KeyRanges) {
			continue
		}
		if m, err := n.Router.ShardManager(ctx, t.Name); err == nil {
			p.Shards[t.Name], _ = m.Shards(ctx, t.Name)
		}
	}
}

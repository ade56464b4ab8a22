package gateway

import (
	"context"
	"hash/crc32"
	"strconv"
)

const (
	// turnOfNewAccounts is the name under which all new accounts take turns. That of an end user has a colon.
	turnOfNewAccounts = "new"
	// newWriteQueues is how many writes of new accounts can be in the store at once.
	newWriteQueues = 4
)

// TakeTurn implements caller.EndUser.
func (p *writePlan) TakeTurn(ctx context.Context) (end func(), err error) {
	g := p.view.gateway
	if end, err = g.turns.Take(ctx, p.user.Name); err != nil {
		return nil, err
	}
	if err := g.users.CheckOverdraft(p.user); err != nil {
		end()
		return nil, err
	}
	if !p.user.IsNew {
		return end, nil
	}
	endOwn := end
	endShared, err := g.turns.Take(ctx, turnOfNewAccounts)
	if err != nil {
		endOwn()
		return nil, err
	}
	return func() {
		endShared()
		endOwn()
	}, nil
}

// takeWriteTurn must precede a write whose body has arrived. If the pushes of 200 new accounts waited for a table's lock,
// the engine's step would queue behind them each time it needs that lock. And an established user's write would wait
// for a batch on disk that has the histories of 200 documents.
func (v View) takeWriteTurn(ctx context.Context) (end func(), _ error) {
	if !v.user.IsEndUser() || !v.isLimitedAsNew() {
		return func() {}, nil
	}
	queue := crc32.ChecksumIEEE([]byte(v.user.Name())) % newWriteQueues
	return v.gateway.turns.Take(ctx, turnOfNewAccounts+strconv.Itoa(int(queue)))
}

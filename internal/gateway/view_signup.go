package gateway

// The limits of a table, and the share of new accounts; see package signup.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/internal/device/push"
	"github.com/kvnode/kvnode/internal/quota"
	"github.com/kvnode/kvnode/internal/signup"
	"github.com/kvnode/kvnode/internal/spaces"
	"github.com/kvnode/kvnode/internal/util/private"
	"github.com/kvnode/kvnode/kv"
)

var (
	errNoRoomForNew = fmt.Errorf("%w: the room for new accounts is used up (new_accounts), and nothing was written: "+
		"try again later, or ask the operator to mark the owner's account as established", access.ErrQuotaExceeded)
	errMayNotExpire = fmt.Errorf("%w: this table limits the time to live, and this request cannot set one: put the value instead", access.ErrForbidden)
)

func (v View) tableLimits(table string) signup.TableLimits {
	return private.Of(v.user).Policy().Tables[table]
}

// valueLimitIn lowers a user's limit on values to that of a table.
func (v View) valueLimitIn(table string, own access.Size) access.Size {
	return min(own, cmp.Or(access.Size(v.tableLimits(table).ValueBytes), own))
}

// limitedTTL returns the time to live of a write that has asked for one, or for the table's default if that is nil.
func (v View) limitedTTL(ctx context.Context, table string, asked *time.Duration, limit time.Duration) time.Duration {
	if asked != nil {
		return min(*asked, limit)
	}
	t, _ := v.gateway.store.Table(withLocalReads(ctx), table) // the write reports a missing table
	usual, _ := t.Options.TTL.Duration()
	return min(usual, limit)
}

// limitLifetimes returns the arguments of a put in which no key lives longer than its table allows.
func (v View) limitLifetimes(ctx context.Context, table string, kvs []kv.KV, opts []kv.WriteOption) ([]kv.KV, []kv.WriteOption) {
	limit := v.tableLimits(table).TTL
	if limit == 0 {
		return kvs, opts
	}
	kvs = slices.Clone(kvs)
	for i := range kvs {
		kvs[i].Persistent = false
		if time.Until(kvs[i].Expires) > limit {
			kvs[i].Expires = time.Time{}
		}
	}
	return kvs, append(slices.Clip(opts), kv.WithTTL(v.limitedTTL(ctx, table, kv.GatherOptions(opts...).TTL, limit)))
}

// limitPushedLifetime is limitLifetimes for the write of a device.
func (v View) limitPushedLifetime(ctx context.Context, w *push.Write) {
	limit := v.tableLimits(w.Table).TTL
	if limit == 0 || w.IsDelete {
		return
	}
	w.TTL = new(v.limitedTTL(ctx, w.Table, w.TTL, limit))
	if time.Until(w.Expires) > limit {
		w.Expires = time.Time{}
	}
}

// applyPolicy notes which rules of the issuer concern a write whose quota is known.
func (p *writePlan) applyPolicy(ctx context.Context, w *plannedWrite) {
	s := p.view.ownSpaces()
	w.maxInTable = p.view.tableLimits(w.table).StoredBytes
	// Whoever pays decides, so that a new colleague can work in an established user's space.
	isNew := p.user.IsNew
	if w.space != nil {
		isNew = s.IsNewAccount(w.space.name)
	}
	if !isNew || s == nil || w.counted == nil {
		return
	}
	w.newAccounts = p.view.gateway.newAccountsOf(s.Issuer)
	if w.space != nil {
		return
	}
	// Someone whose keys are older than the rule must begin to age even on a full node.
	if hasKeys := w.counted.Ledger().Size(w.prefix.Prefix).Stored > 0; hasKeys || p.view.hasRoomForNewAccounts() {
		s.NoteWrite(ctx, p.user.Name)
	}
}

func (g *Gateway) newAccountsOf(issuer string) *signup.Total {
	stored, _ := g.newAccounts.LoadOrStore(issuer, new(signup.Total))
	total, _ := stored.(*signup.Total)
	return total
}

// hasRoomForNewAccounts reports whether a new account may add rows to the table of members.
func (v View) hasRoomForNewAccounts() bool {
	rule := private.Of(v.user).Policy().NewAccounts
	return v.gateway.counter == nil || rule.Allowance(v.gateway.counter.MemoryRoom(), 0) > 0
}

// checkPolicy is the last part of reserveCounted. used includes the write's reservation.
func (p *writePlan) checkPolicy(w *plannedWrite, used quota.Size, size, growth int64) error {
	if growth > 0 && w.exceedsTableLimit() {
		w.shortage = nil
		return tableLimitError(w)
	}
	if !p.exceedsNewShare(w, used) {
		return nil
	}
	w.shortage = errNoRoomForNew
	w.isOverfull = true
	// Deleting an absent key frees nothing, and a device leaves a receipt for it.
	if w.before.stored > 0 && w.freesMemory(size) {
		return nil
	}
	if s := p.view.ownSpaces(); s != nil && s.NoteFullShare() {
		p.view.gateway.log.Warn("the room for new accounts is used up, so their writes are refused: see 'kvnode user top'", "issuer", s.Issuer)
	}
	return errNoRoomForNew
}

// exceedsNewShare reports whether a write is charged to a new account that may not have what it then uses.
func (p *writePlan) exceedsNewShare(w *plannedWrite, used quota.Size) bool {
	if w.newAccounts == nil {
		return false
	}
	node, rule := p.view.gateway.counter, private.Of(p.view.user).Policy().NewAccounts
	taken := w.newAccounts.Size(func() quota.Size { return p.view.measureNewAccounts(p.view.ownSpaces()) })
	if w.isContent && used.Chunks >= rule.Allowance(node.ChunkRoom(), taken.Chunks) {
		return true
	}
	return used.Memory() >= rule.Allowance(node.MemoryRoom(), taken.Memory())
}

// fitsNewShare reports whether a new account may receive a space of some size.
func (v View) fitsNewShare(s *spaces.Service, size quota.Size) bool {
	node, rule := v.gateway.counter, signup.NewAccounts{Percent: s.NewPercent}
	if node == nil || rule.Percent == 0 {
		return true
	}
	taken := v.gateway.newAccountsOf(s.Issuer).Size(func() quota.Size { return v.measureNewAccounts(s) }).Plus(size)
	return size.Memory() < rule.Allowance(node.MemoryRoom(), taken.Memory()) && size.Chunks <= rule.Allowance(node.ChunkRoom(), taken.Chunks)
}

func (v View) measureNewAccounts(s *spaces.Service) (total quota.Size) {
	for account, u := range v.usageByAccount() {
		if s.IsNewAccount(account) {
			total = total.Plus(u.size)
		}
	}
	return total
}

// exceedsTableLimit reports whether the prefix or the account of a write would store more than its table allows.
func (w *plannedWrite) exceedsTableLimit() bool {
	if w.maxInTable == 0 {
		return false
	}
	q := spaceQuota{tables: []quota.Table{w.counted}, prefixes: []string{w.prefix.Prefix}}
	if w.space != nil {
		q.prefixes = w.space.prefixes
	}
	return q.used().Stored+w.pendingInTable.Stored > w.maxInTable
}

func tableLimitError(w *plannedWrite) error {
	return fmt.Errorf("%w: the table %s keeps at most %s for one account (stored_bytes): delete some keys, or make them smaller",
		access.ErrQuotaExceeded, w.table, access.Size(w.maxInTable))
}

// reserveUnderPolicy passes a change of a write's reservation to the rules that concern it.
func (p *writePlan) reserveUnderPolicy(w *plannedWrite, change quota.Size) {
	if w.newAccounts != nil {
		w.newAccounts.Reserve(change)
	}
	if w.maxInTable > 0 {
		name := w.prefix.Prefix
		if w.space != nil {
			name = w.space.name
		}
		w.pendingInTable, _ = p.view.gateway.pendingByTable.Add(w.table, name, change)
	}
}

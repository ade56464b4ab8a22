package gateway

// The limits of a table, and the share of new accounts; see package signup.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/signup"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

var (
	errNoRoomForNew = fmt.Errorf("%w: the room for new accounts is used up (new_accounts), and nothing was written: "+
		"try again later, or ask the operator to mark the owner's account as established", access.ErrQuotaExceeded)
	errMayNotExpire = fmt.Errorf("%w: this table limits the time to live, and this request cannot set one: put the value instead", access.ErrForbidden)
)

func (v View) tableLimits(table string) signup.TableLimits {
	return v.user.Policy().Tables[table]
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
func (v View) limitLifetimes(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) ([]kv.KV, kv.WriteOptions) {
	limit := v.tableLimits(table).TTL
	if limit == 0 {
		return kvs, o
	}
	kvs = slices.Clone(kvs)
	for i := range kvs {
		kvs[i].Persistent = false
		if time.Until(kvs[i].Expires) > limit {
			kvs[i].Expires = time.Time{}
		}
	}
	o.TTL = new(v.limitedTTL(ctx, table, o.TTL, limit))
	return kvs, o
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

func (v View) newAccountsRule() signup.NewAccounts { return v.user.Policy().NewAccounts }

// limitsNewAccounts is false during a launch, when there is nobody to protect from them.
func (v View) limitsNewAccounts() bool {
	rule := v.newAccountsRule()
	return rule.HasFixedShare() || slices.ContainsFunc(v.gateway.spaces.Services(), (*spaces.Service).HasEstablished)
}

func (v View) isLimitedAsNew() bool {
	return v.ownSpaces().IsNewUser(v.user.Name()) && v.limitsNewAccounts()
}

// applyPolicy notes which rules of the issuer concern a write whose quota is known.
func (p *writePlan) applyPolicy(ctx context.Context, w *plannedWrite) {
	v, s, rule := p.view, p.view.ownSpaces(), p.view.newAccountsRule()
	w.maxInTable = v.tableLimits(w.table).StoredBytes
	switch {
	case w.counted == nil:
		return
	case s == nil:
		w.isOfNewAccount = v.isNewPrefix(w)
	case w.space != nil:
		// Whoever pays decides, so that a new colleague can work in an established user's space.
		w.isOfNewAccount = s.IsNewAccount(w.space.name) && v.limitsNewAccounts()
	case s.IsNewUser(p.user.Name):
		v.noteWrite(ctx, w)
		w.isOfNewAccount = v.isLimitedAsNew()
	}
	if w.isOfNewAccount && rule.HasFixedShare() {
		w.newAccounts = v.gateway.newAccountsOf(s.Issuer)
	}
}

// noteWrite records the age of an account that writes outside spaces.
func (v View) noteWrite(ctx context.Context, w *plannedWrite) {
	rule := v.newAccountsRule()
	hasOldKeys := func() bool {
		isPersonal := v.user.PrefixOwners(w.table)(w.prefix.Prefix) == v.user.Name()
		return !rule.HasFixedShare() && isPersonal && v.hasOldKeys(w.prefix.Prefix)
	}
	// Someone whose keys are older than the rule must begin to age even on a full node.
	hasKeys := w.counted.Ledger().Size(w.prefix.Prefix).Stored > 0
	if hasKeys || !v.limitsNewAccounts() || v.hasRoomForNewAccounts() {
		v.ownSpaces().NoteWrite(ctx, v.user.Name(), hasOldKeys)
	}
}

// isNewPrefix stands in for the age of an account if its issuer has no spaces, and thus no table for ages. A node then knows
// only since when it has had keys with a prefix, and takes those that it had at its start for established.
func (v View) isNewPrefix(w *plannedWrite) bool {
	rule := v.newAccountsRule()
	if w.counted.Ledger().IsOlder(w.prefix.Prefix, rule.Period()) || v.hasOldKeys(w.prefix.Prefix) {
		return false
	}
	return v.limitsNewAccounts() || v.anyLedger(func(l *quota.Ledger) bool { return l.MayHaveOlder(rule.Period()) })
}

func (v View) hasOldKeys(prefix string) bool {
	rule := v.newAccountsRule()
	return v.anyLedger(func(l *quota.Ledger) bool { return l.IsOlder(prefix, rule.Period()) })
}

func (v View) anyLedger(matches func(*quota.Ledger) bool) bool {
	if node, ok := v.gateway.counter.(ledgerLister); ok {
		for _, ledger := range node.Ledgers() {
			if matches(ledger) {
				return true
			}
		}
	}
	return false
}

func (g *Gateway) newAccountsOf(issuer string) *signup.Total {
	stored, _ := g.newAccounts.LoadOrStore(issuer, new(signup.Total))
	total, _ := stored.(*signup.Total)
	return total
}

// hasRoomForNewAccounts reports whether a new account may add rows to the table of members.
func (v View) hasRoomForNewAccounts() bool {
	switch node, rule := v.gateway.counter, v.newAccountsRule(); {
	case node == nil:
		return true
	case rule.HasFixedShare():
		return rule.Allowance(node.MemoryRoom(), 0) > 0
	}
	return v.memoryForNewAccount(0) > 0
}

// memoryForNewAccount returns the size to which a new account may grow without a fixed share, once pending more bytes are used.
func (v View) memoryForNewAccount(pending int64) int64 {
	rule, room := v.newAccountsRule(), v.gateway.counter.MemoryRoom()
	room.Used += pending
	return v.gateway.memoryBaseline.Allowance(room, time.Now(), rule.Period(), func() int64 { return v.measureNewAccounts(v.ownSpaces()).Memory() })
}

// chunksForNewAccount is memoryForNewAccount for the chunk store, which already has the chunks of uploads in progress.
func (v View) chunksForNewAccount() int64 {
	rule, room := v.newAccountsRule(), v.gateway.counter.ChunkRoom()
	return v.gateway.chunkBaseline.Allowance(room, time.Now(), rule.Period(), func() int64 { return v.measureNewAccounts(v.ownSpaces()).Chunks })
}

// checkPolicy is the last part of reserveCounted. used includes the write's reservation, and pending has all reservations.
func (p *writePlan) checkPolicy(w *plannedWrite, used, pending quota.Size, size, growth int64) error {
	if growth > 0 && w.exceedsTableLimit() {
		w.shortage = nil
		return tableLimitError(w)
	}
	// Without spaces, the age of an account is an estimate. That is no reason to refuse an edit which needs no more room.
	isSpared := growth <= 0 && p.view.ownSpaces() == nil
	if isSpared || !p.exceedsNewShare(w, used, pending) {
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
func (p *writePlan) exceedsNewShare(w *plannedWrite, used, pending quota.Size) bool {
	switch {
	case !w.isOfNewAccount:
		return false
	case w.newAccounts == nil:
		lacksChunks := w.isContent && used.Chunks >= p.view.chunksForNewAccount()
		return lacksChunks || used.Memory() >= p.view.memoryForNewAccount(pending.Memory())
	}
	node, rule := p.view.gateway.counter, p.view.newAccountsRule()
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

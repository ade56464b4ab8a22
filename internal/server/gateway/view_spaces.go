package gateway

// Spaces; see package spaces. Their rights on keys are checked like all others.

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

const (
	// A reader may fill space_bytes divided by readerShare. The marks of erased keys may take it divided by marksShare.
	readerShare, marksShare = 100, 16
	// bytesPerMark estimates the memory of a mark that has yet to be made.
	bytesPerMark = 400
	// timePerErasure estimates how long the nodes search their journals, and timePerPrefixErasure also their keys.
	timePerErasure, timePerPrefixErasure = 10 * time.Millisecond, 200 * time.Millisecond
)

// errNoSpaces says whose spaces are missing. The issuer is empty if the request has named none.
func (v View) errNoSpaces(issuer string) error {
	cause := "no issuer has spaces"
	switch {
	case issuer != "":
		cause = fmt.Sprintf("there are no spaces for the issuer %.80q", issuer)
	case v.user.IsEndUser():
		cause = "spaces are not turned on for the issuer of this login"
	}
	return fmt.Errorf("%w: %s: add them with 'kvnode user issuer add --spaces'", kv.ErrUnsupported, cause)
}

// Spaces returns the spaces of an issuer as the user sees them. The name may be empty if only one is possible.
func (v View) Spaces(issuer string) (spaces.Caller, error) {
	if err := v.checkSpaces(); err != nil {
		return spaces.Caller{}, err
	}
	switch found := v.spacesOf(issuer); {
	case len(found) == 0:
		return spaces.Caller{}, v.errNoSpaces(issuer)
	case len(found) > 1:
		return spaces.Caller{}, fmt.Errorf("%w: several issuers have spaces: name one with ?issuer= or --issuer", spaces.ErrBadRequest)
	case !v.user.IsEndUser():
		return spaces.Caller{Service: found[0], Measure: v.measureOf(found[0])}, nil
	default:
		charge := func(d time.Duration) { v.gateway.users.ChargeCPU(v.limited(), d) }
		return spaces.Caller{
			Service: found[0], User: v.user.Name(), Name: v.user.Spaces().Name, Charge: charge, Shortage: v.shortage(),
			Measure: v.measureOf(found[0]),
		}, nil
	}
}

// shortage returns an error if the node has no room for end users. That is so well before it is full, when no member of a
// space could be removed any more. The token of an erased user may add nothing either.
func (v View) shortage() error {
	switch node := v.gateway.counter; {
	case node != nil && node.MemoryRoom().Allowance(0) <= 0:
		return errNoRoom
	case v.limited().IsNew && !v.hasRoomForNewAccounts():
		return errNoRoomForNew
	}
	return v.user.CheckNotErased()
}

func (v View) checkSpaces() error {
	if !v.user.IsEndUser() {
		return v.check(Spaces)
	}
	return cmp.Or(v.check(Spaces), v.gateway.users.CheckCPU(v.limited()))
}

func (v View) spacesOf(issuer string) []*spaces.Service {
	return without(v.user.AllSpaces(), func(s *spaces.Service) bool { return issuer != "" && s.Issuer != issuer })
}

// EraseUser ends an end user's memberships, and erases what belongs to that user alone. It can be repeated after any error.
func (v View) EraseUser(ctx context.Context, user string) (spaces.ErasedUser, error) {
	result := spaces.ErasedUser{User: user, Left: []string{}, Deleted: []string{}, Erased: []spaces.ErasedPrefix{}}
	if err := v.checkSpaces(); err != nil {
		return result, err
	}
	issuer, _, _ := strings.Cut(user, ":")
	own, kept, isKnown := v.user.PersonalGrants(user)
	switch {
	case v.user.IsEndUser() && user != v.user.Name():
		return result, fmt.Errorf("%w: only an administrator can erase another user", access.ErrForbidden)
	case v.user.IsEndUser() && len(v.spacesOf(issuer)) == 0:
		return result, v.errNoSpaces(issuer)
	case !isKnown:
		return result, fmt.Errorf("%w: name an end user as ISSUER:SUBJECT, with an issuer of the users file, not as %.80q", spaces.ErrBadRequest, user)
	}
	ctx = withoutCallOptions(ctx)
	result.Kept = append([]string{}, kept...)
	for _, s := range v.spacesOf(issuer) {
		if err := v.endMemberships(ctx, s, &result); err != nil {
			return result, err
		}
	}
	if node := v.gateway.node; node != nil {
		node.EraseReports(user)
	}
	err := v.eraseGrants(ctx, own, &result)
	return result, err
}

// endMemberships also keeps the user's present tokens from adding anything, unless the user has asked for the erasure.
func (v View) endMemberships(ctx context.Context, s *spaces.Service, result *spaces.ErasedUser) error {
	if err := s.EndMemberships(ctx, v.measureOf(s), result); err != nil || v.user.IsEndUser() {
		return err
	}
	return s.ChangeProfile(ctx, result.User, func(p *spaces.Profile) { p.ErasedAt = time.Now().UnixMilli() })
}

func (v View) eraseGrants(ctx context.Context, grants []access.Grant, result *spaces.ErasedUser) error {
	tables, err := v.gateway.store.Tables(ctx)
	for _, t := range tables {
		for _, g := range grants {
			if matches, _ := path.Match(g.Table, t.Name); !matches || !hasPrefixRights(t.Options) {
				continue
			}
			v.chargeEndUser(timePerPrefixErasure)
			n, err := v.gateway.store.ErasePrefix(ctx, t.Name, g.Prefix, kv.WriteOptions{})
			if err != nil {
				return fmt.Errorf("erase %q in the table %s: %w", g.Prefix, t.Name, err)
			}
			result.Erased = append(result.Erased, spaces.ErasedPrefix{Table: t.Name, Prefix: g.Prefix, Keys: n})
		}
	}
	return err
}

func hasPrefixRights(o kv.TableOptions) bool { return kinds.IsPlain(o) || kinds.Of(o) == kinds.Content }

func (v View) chargeEndUser(d time.Duration) {
	if v.user.IsEndUser() {
		v.gateway.users.ChargeCPU(v.limited(), d)
	}
}

// admitErasure applies the limits of a space's owner. Each of the keys or prefixes leaves a mark at every node.
func (v View) admitErasure(table string, marked []string, cost time.Duration) error {
	if !v.user.IsEndUser() {
		return nil
	}
	g, user := v.gateway, v.limited()
	if err := g.users.CheckCPU(user); err != nil {
		return err
	}
	v.countKeys(len(marked))
	v.chargeEndUser(cost)
	s := v.ownSpaces()
	if s == nil || g.countedTable(table) == nil {
		return kv.ErrNotReady
	}
	limit := min(int64(user.Limits.SpaceBytes)/marksShare, g.counter.MemoryRoom().Allowance(0))
	if user.IsNew && !v.hasRoomForNewAccounts() {
		limit = 0
	}
	byAccount := map[string]int64{}
	for _, key := range marked {
		prefix := spaces.PrefixOf(key)
		if key == prefix || prefix == "" { // the mark of the whole space replaces all others
			continue
		}
		account, prefixes := s.Account(prefix)
		if byAccount[account] == 0 {
			byAccount[account] = g.markBytes(s, prefixes)
		}
		byAccount[account] += bytesPerMark
		if byAccount[account] > limit {
			return fmt.Errorf("%w: too many keys would be erased in this space and those that share its quota (space_bytes): "+
				"delete without erasing", access.ErrQuotaExceeded)
		}
	}
	return nil
}

// markBytes returns the memory of the marks in some spaces, in all tables.
func (g *Gateway) markBytes(s *spaces.Service, prefixes []string) int64 {
	q := spaceQuota{prefixes: prefixes}
	for _, table := range slices.Concat(s.Shared, s.Authored) {
		if counted := g.countedTable(table); counted != nil {
			q.tables = append(q.tables, counted)
		}
	}
	return q.markBytes()
}

// countedTable returns nil unless the store counts the bytes of a table.
func (g *Gateway) countedTable(table string) quota.Table {
	if g.counter == nil {
		return nil
	}
	return g.counter.QuotaTable(table)
}

// spaceQuota is a limit on several prefixes in several tables together.
type spaceQuota struct {
	// name identifies it among the reservations, and subject describes it to the user.
	name, subject string
	limit         access.Size
	tables        []quota.Table
	prefixes      []string
}

func (q *spaceQuota) used() (size quota.Size) {
	for _, table := range q.tables {
		for _, prefix := range q.prefixes {
			size = size.Plus(table.Ledger().Size(prefix))
		}
	}
	return size
}

func (q *spaceQuota) markBytes() (bytes int64) {
	for _, table := range q.tables {
		for _, prefix := range q.prefixes {
			bytes += table.MarkBytes(prefix)
		}
	}
	return bytes
}

// assignQuota decides towards what a write counts.
func (p *writePlan) assignQuota(w *plannedWrite) {
	w.prefix.Table = w.table
	w.maxValue = p.view.user.Limits().ValueBytes
	if w.isContent {
		w.maxValue = p.user.Limits.ContentValueBytes
	}
	if prefix := spaces.PrefixOf(w.key); prefix != "" {
		if s := p.view.ownSpaces(); s.Covers(w.table) {
			w.prefix.Prefix = prefix
			p.assignSpaceQuota(w, s)
			return
		}
	}
	if prefix, isHeld := p.view.user.HeldPrefixOf(w.table, w.key); isHeld {
		w.prefix.Prefix = prefix
		w.isHeld = true
		return
	}
	granted := p.view.user.Keys(access.Write, w.table).Prefixes
	if i := slices.IndexFunc(granted, func(prefix string) bool { return strings.HasPrefix(w.key, prefix) }); i >= 0 {
		w.prefix.Prefix = granted[i]
	}
}

func (p *writePlan) assignSpaceQuota(w *plannedWrite, s *spaces.Service) {
	g := p.view.gateway
	w.space = &spaceQuota{subject: "this space and those that share its quota"}
	w.space.name, w.space.prefixes = s.Account(w.prefix.Prefix)
	limits := p.view.user.LimitsOfAccount(w.space.name)
	w.maxValue = p.view.valueLimitOf(w.space.name, w.isContent)
	w.space.limit = limits.SpaceBytes
	if w.isContent {
		w.space.limit = limits.ContentSpaceBytes
	}
	w.space.tables = g.tablesOfSpaces(s, w.isContent)
	if s.RoleOf(p.user.Name, w.key) == spaces.Reader {
		author, share := spaces.AuthorOf(w.key), *w
		share.prefix.Prefix = author
		share.space = &spaceQuota{
			name: author, subject: "a reader's keys in this space", limit: w.space.limit / readerShare, tables: w.space.tables, prefixes: []string{author},
		}
		w.ofReader = &share
	}
}

// valueLimitOf returns the limit on a value that is charged to the account of a space. It is that account's, so that members can
// edit each other's values, unless an operator has lowered the writer's own.
func (v View) valueLimitOf(account string, isContent bool) access.Size {
	pick := func(l access.Limits) access.Size {
		if isContent {
			return l.ContentValueBytes
		}
		return l.ValueBytes
	}
	own, ofSpace := pick(v.user.Limits()), pick(v.user.LimitsOfAccount(account))
	if usual := pick(v.user.LimitsOfAccount("")); own < usual {
		return min(own, ofSpace)
	}
	return ofSpace
}

// highestValueLimit returns the highest valueLimitOf in the user's spaces, or 0.
func (v View) highestValueLimit(isContent bool) (limit access.Size) {
	for _, account := range v.ownSpaces().AccountsUsedBy(v.user.Name()) {
		limit = max(limit, v.valueLimitOf(account, isContent))
	}
	return limit
}

// tablesOfSpaces returns the tables that share one of the two quotas.
func (g *Gateway) tablesOfSpaces(s *spaces.Service, isContent bool) (tables []quota.Table) {
	for _, table := range slices.Concat(s.Shared, s.Authored) {
		if counted := g.countedTable(table); counted != nil && g.IsContentTable(table) == isContent {
			tables = append(tables, counted)
		}
	}
	return tables
}

func (v View) measureOf(s *spaces.Service) spaces.Measure {
	g := v.gateway
	return func(prefixes []string) (bytes, contentBytes int64, fitsNewShare bool) {
		plain := spaceQuota{prefixes: prefixes, tables: g.tablesOfSpaces(s, false)}
		content := spaceQuota{prefixes: prefixes, tables: g.tablesOfSpaces(s, true)}
		return plain.used().Stored, content.used().Stored, v.fitsNewShare(s, plain.used().Plus(content.used()))
	}
}

// reserveForReader is reserveCounted for a write that must fit both the space's quota and the reader's share of it.
func (p *writePlan) reserveForReader(w *plannedWrite, size, growth int64) error {
	err := cmp.Or(p.reserveCounted(w.ofReader, size, growth), p.reserveCounted(w, size, growth))
	w.shortage = cmp.Or(w.ofReader.shortage, w.shortage)
	w.isOverfull = w.isOverfull || w.ofReader.isOverfull
	if err != nil {
		p.setPending(w.ofReader, quota.Size{})
		p.setPending(w, quota.Size{})
	}
	return err
}

// ownSpaces returns the spaces of an end user's issuer, or nil.
func (v View) ownSpaces() *spaces.Service { return v.user.Spaces().Service }

// confirmIfEmpty fails if a table may look empty only because the node has not learned of the user's spaces or records.
func (v View) confirmIfEmpty(ctx context.Context, table string) error {
	if s := v.ownSpaces(); s.Covers(table) && v.user.Keys(access.Read, table).IsEmpty() {
		return s.ConfirmUser(ctx, v.user.Name())
	}
	if len(v.user.HeldPrefixes(table)) > 0 {
		return v.user.HoldersReady()
	}
	return nil
}

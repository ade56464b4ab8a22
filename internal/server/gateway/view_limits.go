package gateway

// The limits of end users, apart from those on writes (view_quota.go). Package userlimit keeps the accounts.
//
// Processor time is measured where a call only computes, as a scan does. Where it also waits for other nodes or
// for the client, it is estimated from the bytes involved.

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/cputime"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/userlimit"
	"github.com/kvnode/kvnode/kv"
)

const (
	// timePerByte estimates encoding or storing a value, and timePerKey visiting a key in a table without an order.
	timePerByte, timePerKey = 10 * time.Nanosecond, 2 * time.Microsecond
	// timePerWatch estimates the start of a watch, which may read the table's log of changes.
	timePerWatch = 5 * time.Millisecond
	// slowScan is the time from which a scan of a prefix is worth a warning.
	slowScan = 50 * time.Millisecond
	// maxWarnedTables bounds the tables that are remembered as having had that warning.
	maxWarnedTables = 1000
)

func (v View) limited() userlimit.User {
	return userlimit.User{Name: v.user.Name(), Limits: v.user.Limits(), IsNew: v.isLimitedAsNew()}
}

// CountRequest charges one request to the user's rate, or refuses it with access.ErrTooManyRequests.
func (v View) CountRequest() error {
	if !v.user.IsEndUser() {
		return v.user.Count()
	}
	return v.gateway.users.Count(v.limited())
}

// countKeys charges the keys of a batch to an end user. The first has been counted as the request.
func (v View) countKeys(n int) {
	if n > 1 && v.user.IsEndUser() {
		v.gateway.users.CountMore(v.limited(), n-1)
	}
}

// Refuse returns what the user is told of an error, and counts it if it is an end user's limit.
func (v View) Refuse(message string) string {
	if !v.user.IsEndUser() || message == "" {
		return message
	}
	v.gateway.refusals.Count(message)
	return userlimit.WithoutOperatorAdvice(message)
}

// EndUserRefusals counts the refusals of end users, by limit.
func (g *Gateway) EndUserRefusals() map[string]uint64 { return g.refusals.ByLimit() }

// MaxBodyBytes returns the limit on the body of an end user's request, and the error for a larger one. An attachment
// is a value for a content table. The user's spaces may allow more, which is looked up only if size needs it or is negative.
func (v View) MaxBodyBytes(size int64, isAttachment bool) (limit int64, tooLarge error) {
	u := v.limited()
	value := &u.Limits.ValueBytes
	if isAttachment {
		value = &u.Limits.ContentValueBytes
	}
	if size < 0 || size > int64(*value) {
		*value = max(*value, v.highestValueLimit(isAttachment))
	}
	if isAttachment {
		return int64(u.Limits.ContentValueBytes), &bodyTooLargeError{"content_value_bytes", u.Limits.ContentValueBytes}
	}
	return u.MaxBodyBytes(), &bodyTooLargeError{"value_bytes", u.Limits.ValueBytes}
}

// bodyTooLargeError is formatted only if it occurs.
type bodyTooLargeError struct {
	setting string
	limit   access.Size
}

func (e *bodyTooLargeError) Error() string {
	return fmt.Sprintf("%v: this request is too large for a user who may write values of %s (%s): send smaller values, or fewer at a time", errTooLargeForUser, e.limit, e.setting)
}

func (e *bodyTooLargeError) Unwrap() error { return kv.ErrValueTooLarge }

// errTooLargeForUser is kv.ErrValueTooLarge without the limit that applies to other users.
var errTooLargeForUser = reword.As("value too large", kv.ErrValueTooLarge)

// Begin admits a request or stream of an end user, whose body may take bodyBytes. Other users get the zero Ticket.
func (v View) Begin(isStream bool, bodyBytes int64) (userlimit.Ticket, error) {
	if !v.user.IsEndUser() {
		return userlimit.Ticket{}, nil
	}
	u := v.limited()
	if bodyBytes > int64(u.Limits.ValueBytes) {
		u.Limits.ValueBytes = max(u.Limits.ValueBytes, v.highestValueLimit(false))
	}
	return v.gateway.users.Begin(u, isStream, bodyBytes)
}

// maxGlobTail limits an end user's glob after its first '*'. Matching takes that many steps for each byte of a key.
const maxGlobTail = 32

// checkPattern refuses the patterns of an end user whose cost no limit would catch in time. One glob can take minutes
// on one value, and a watch applies its pattern to the writes of others, for as long as it is open.
func (v View) checkPattern(verb Verb, p kv.Pattern) error {
	if !v.user.IsEndUser() {
		return nil
	}
	_, tail, _ := strings.Cut(p.Key, "*")
	switch {
	case verb == Watch && p.Value+p.JSONKey != "":
		return fmt.Errorf("%w: an end user's watch selects keys only by a prefix or a glob: filter the changes in the client", access.ErrForbidden)
	case p.Value != "" && !strings.HasPrefix(p.Value, "{"):
		return fmt.Errorf(`%w: an end user selects values only by a JSON object, such as {"done":true}, and not by a glob`, access.ErrForbidden)
	case len(tail) > maxGlobTail:
		return fmt.Errorf("%w: an end user's glob has at most %d bytes after its first '*': use a shorter one", access.ErrForbidden, maxGlobTail)
	}
	return nil
}

// meter measures the time that a user's call spends in the store. The zero meter does nothing.
type meter struct {
	view  View
	table string
	watch cputime.Stopwatch
	// timed is the time in the store before since, and estimated that of the work for which no clock has run.
	since            time.Time
	timed, estimated time.Duration
}

// startMeter refuses a user who has used up the share of processor time. It measures end users, and others who
// may read only a part of the table: finding their keys may take as long as a scan of all.
func (v View) startMeter(ctx context.Context, table string) (meter, error) {
	isPartial := table != "" && !v.user.Keys(access.Read, table).All
	if !v.user.IsEndUser() && !isPartial {
		return meter{}, nil
	}
	err := v.gateway.users.CheckCPU(v.limited())
	if err != nil && isPartial && v.gateway.isUnordered(ctx, table) {
		err = fmt.Errorf("%w. To find a prefix, the table %s has to visit all its keys: create it with --type ordered_set", err, table)
	}
	return meter{view: v, table: table, watch: cputime.Start(), since: time.Now()}, err
}

func (m *meter) isOn() bool { return m.view.gateway != nil }

// around returns a callback that is not measured itself, because it waits for the client.
func (m *meter) around(take func(kv.Entry) error) func(kv.Entry) error {
	if !m.isOn() {
		return take
	}
	return func(e kv.Entry) error {
		m.timed += time.Since(m.since)
		m.estimated += time.Duration(len(e.Value)) * timePerByte
		defer func() { m.since = time.Now() }()
		return take(e)
	}
}

func (m *meter) stop(ctx context.Context) {
	if m.isOn() {
		m.view.chargeScan(ctx, m.table, m.estimated+m.watch.Limit(m.timed+time.Since(m.since)))
	}
}

// metered measures a sequence of the store.
func (v View) metered(ctx context.Context, table string, entries iter.Seq2[kv.Entry, error]) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		m, err := v.startMeter(ctx, table)
		if err != nil {
			yield(kv.Entry{}, err)
			return
		}
		defer m.stop(ctx)
		var more bool
		pass := m.around(func(e kv.Entry) error {
			more = yield(e, err)
			return nil
		})
		for e, failure := range entries {
			err = failure
			if _ = pass(e); !more {
				return
			}
		}
	}
}

// chargeScan charges the time of a scan, and tells the operator if the table's type has made it slow.
func (v View) chargeScan(ctx context.Context, table string, d time.Duration) {
	v.gateway.users.ChargeCPU(v.limited(), d)
	v.noteScan(ctx, table, d)
}

func (v View) noteScan(ctx context.Context, table string, d time.Duration) {
	g := v.gateway
	if d < slowScan || table == "" {
		return
	}
	// A user who may read only alice/ has just visited bob/ and everyone else's keys too.
	hasVisitedOthers := !v.user.Keys(access.Read, table).All && g.isUnordered(ctx, table)
	if !hasVisitedOthers {
		return
	}
	if isFirst := g.warned.add(table); !isFirst {
		return
	}
	g.log.Warn("a user with a right on a key prefix had to visit all keys of a table: create such tables with --type ordered_set or --documents",
		"table", table, "took", d)
}

// isUnordered reports whether a table has to visit all its keys to find those with a prefix.
func (g *Gateway) isUnordered(ctx context.Context, table string) bool {
	t, err := g.store.Table(withoutCallOptions(context.WithoutCancel(ctx)), table)
	return err == nil && isUnordered(t.Options)
}

func isUnordered(o kv.TableOptions) bool {
	return o.Type != kv.OrderedSet && !kinds.Has(o, kinds.Linearizable)
}

// chargeWatch charges the start of a watch. One that begins with the present keys scans the table.
func (v View) chargeWatch(ctx context.Context, table, since string) error {
	m, err := v.startMeter(ctx, table)
	if err != nil || !m.isOn() {
		return err
	}
	if m.estimated = timePerWatch; since == kv.SinceStart {
		if t, err := v.gateway.store.Table(withoutCallOptions(ctx), table); err == nil && isUnordered(t.Options) {
			m.estimated += time.Duration(t.Keys) * timePerKey
		}
	}
	m.stop(ctx)
	return nil
}

// withoutCallOptions is for the gateway's own reads, for which the options of the request are not meant.
func withoutCallOptions(ctx context.Context) context.Context {
	return kv.WithCallOptions(ctx, kv.CallOptions{})
}

// tableSet remembers a bounded number of tables. It is safe for concurrent use.
type tableSet struct {
	mu     sync.Mutex
	tables map[string]bool
}

// add reports whether the table is new, and has fitted.
func (s *tableSet) add(table string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tables[table] || len(s.tables) == maxWarnedTables {
		return false
	}
	if s.tables == nil {
		s.tables = map[string]bool{}
	}
	s.tables[table] = true
	return true
}

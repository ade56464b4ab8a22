package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/turns"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// Checks of writes.
//
// A three-way handler may export check_write. The node that accepts a client's write asks it about the change from what the
// key shows to what it will show, on the caller's goroutine and without a lock. A write comes here in one of two ways:
//
//   - One that this node decides is examined (write_examine.go). If it is late, the change that its client has made is checked too.
//   - One that a home node decides is an update (api_update.go), whose condition is that the key still has the checked versions.
//
// Replication, settlements, restores, erasures, repetitions and an administrator's repairs (caller.SkippingCheck) are not
// checked. If the check cannot run, the write is postponed. A shadow's check only reports; see plugin_shadow.go.

// refusalReportInterval bounds the events of one table and kind, since a stranger can make a check trap with every request.
const refusalReportInterval = time.Second

var errCheckNeedsThreeWay = fmt.Errorf("%w: the plugin checks writes, which only a three-way table does: use --merge three-way", kv.ErrBadOption)

// tableChecks is the state of a table's checks.
type tableChecks struct {
	// isActive and isShadowed say that the handler and the shadow export check_write. Writes read them without a lock.
	isActive, isShadowed atomic.Bool
	// listsChanges says that the handler exports list_changes; see noteStamps.
	listsChanges atomic.Bool
	// turns has a lock for each key; see write_examine.go.
	turns turns.ByName
	// These are the times of the last events of reportRefused, in Unix milliseconds.
	lastTrapReport, lastFailureReport atomic.Int64
	warnings                          pluginWarnings
}

// alignChecksLocked tells the tables whether their handler records have checks.
func (s *store) alignChecksLocked(tables []*table) (events []Event) {
	for _, t := range tables {
		handler, hasHandler := s.facts.Handler(t.name, t.epoch, t.options.Handler)
		shadow, hasShadow := s.facts.Shadow(t.name, t.epoch)
		if hasHandler || hasShadow {
			s.noteHandlerLocked(t.name)
		}
		t.checks.isActive.Store(hasHandler && handler.ChecksWrites())
		t.checks.isShadowed.Store(hasShadow && shadow.ChecksWrites() && handler.Merge == kv.MergeThreeWay)
		events = append(events, t.checks.warnings.noteHandler(t.name, handler, s.facts.Handlers[t.name].Earlier)...)
	}
	slices.SortFunc(events, func(a, b Event) int { return cmp.Compare(a.Table, b.Table) })
	return events
}

func (t *table) hasAnyCheck() bool { return t.checks.isActive.Load() || t.checks.isShadowed.Load() }

// withRepair exempts the operation of an administrator's repair from checks.
func (op operation) withRepair(ctx context.Context, t *table) operation {
	op.skipsCheck = op.skipsCheck || t.hasAnyCheck() && caller.SkipsCheck(ctx)
	return op
}

// checkModeOfCheck refuses a handler record whose check would not see all writes.
func checkModeOfCheck(h catalogue.Handler) error {
	if h.ChecksWrites() && h.Merge != kv.MergeThreeWay && !h.Disabled {
		return errCheckNeedsThreeWay
	}
	return nil
}

// checkModeOfFirstCheck is checkModeOfCheck for the handler of a new table.
func (sh *sharedState) checkModeOfFirstCheck(o kv.TableOptions, asked kv.MergeMode) error {
	p, isInstalled := sh.store.firstPlugin(o.Handler)
	if !isInstalled {
		return nil
	}
	first := p.Handler(0, 0)
	first.Merge = sh.modeFor(o, p, catalogue.Handler{}, asked)
	return checkModeOfCheck(first)
}

// isOfClient reports whether a request is subject to checks. The node's own writes have uncheckedLevel.
func (r *writeRequest) isOfClient() bool {
	return r.level != uncheckedLevel && !r.skipsCheck
}

// isChecked reports whether the table's handler must accept the writes of a request.
func (r *writeRequest) isChecked() bool {
	return r.table.checks.isActive.Load() && r.isOfClient()
}

// writeCheck runs the checks for one request.
type writeCheck struct {
	engine *Engine
	t      *table
	record catalogue.Handler
	// handler is nil if only a shadow checks, or nothing does.
	handler    writecheck.Handler
	isShadowed bool
}

// checkOf returns the checks of a request, or why its writes must wait.
func (e *Engine) checkOf(ctx context.Context, r *writeRequest) (c writeCheck, err error) {
	sh, t := e.shared, r.table
	c = writeCheck{engine: e, t: t, isShadowed: t.checks.isShadowed.Load() && r.isOfClient()}
	if !r.isChecked() {
		return c, nil
	}
	c.record, _ = sh.store.handler(t)
	if t.mergeMode() != kv.MergeThreeWay {
		return c, reword.As(fmt.Sprintf("the plugin of table %s checks writes, which only a three-way table does: "+
			"run 'kvnode table alter %[1]s --merge three-way'", t.name), kv.ErrUnsupported)
	}
	if c.handler, err = sh.loadCheck(ctx, c.record); err != nil {
		sh.store.counters.checks.Of(writecheck.Postponed).Add(1)
		return c, postponed(err)
	}
	return c, nil
}

func (sh *sharedState) loadCheck(ctx context.Context, rec catalogue.Handler) (writecheck.Handler, error) {
	switch {
	case rec.Disabled:
		return nil, errors.New(rec.WhyDisabled())
	case rec.Rewriter != sh.loader.rewriter():
		return nil, errRewriter
	}
	loaded, err := sh.loader.load(ctx, rec)
	handler, canCheck := loaded.(writecheck.Handler)
	if err == nil && !canCheck {
		err = errors.New("the program's resolver cannot run check_write")
	}
	return handler, err
}

// postponed returns the error of a write whose handler this node cannot run now. A device tries again.
func postponed(cause error) error {
	for _, known := range []error{kv.ErrNotReady, kv.ErrOverloaded, kv.ErrClosed, context.Canceled, context.DeadlineExceeded} {
		if errors.Is(cause, known) {
			return cause
		}
	}
	return reword.As(fmt.Sprintf("not ready: nothing was written, because the table's plugin must see each write, and %v", cause), kv.ErrNotReady)
}

// run checks the changes that one write makes.
func (c writeCheck) run(ctx context.Context, changes []writecheck.Write) error {
	if len(changes) == 0 || c.handler == nil && !c.isShadowed {
		return nil
	}
	sh, checker := c.engine.shared, c.engine.shared.checkerOf(ctx, c.t)
	endTurn, err := checker.takeTurn(ctx)
	switch {
	case err != nil && c.handler == nil:
		return nil // a shadow fails no write
	case err != nil:
		return err
	}
	defer endTurn()
	key := string(changes[0].Key)
	user, now := userOfWrite(ctx, c.t, key), uint64(sh.time().UnixMilli())
	for i := range changes {
		changes[i].User, changes[i].Now = user, now
	}
	if c.handler != nil {
		refusal, err := runCheck(ctx, c.handler, checker, changes)
		if err := c.conclude(key, refusal, err); err != nil {
			return err
		}
	}
	if c.isShadowed {
		c.engine.runShadowCheck(ctx, c.t, checker, changes)
	}
	return nil
}

func userOfWrite(ctx context.Context, t *table, key string) writecheck.User {
	name, endUser := caller.Writer(ctx)
	user := writecheck.User{Name: name, IsEndUser: caller.IsEndUser(name)}
	if member, ok := endUser.(caller.Member); ok {
		user.Role, user.Claims = member.RoleIn(t.name, key), member.Claims()
	}
	return user
}

// runCheck returns the first refusal, or "".
func runCheck(ctx context.Context, handler writecheck.Handler, checker valueChecker, changes []writecheck.Write) (refusal string, _ error) {
	for _, change := range changes {
		result, err := handler.CheckWrite(ctx, change)
		checker.charge(time.Duration(result.Fuel / fuelPerNanosecond))
		switch {
		case result.Refusal != "" && change.IsMerged:
			// Ben has only edited a note, and would not understand why his total is wrong.
			return validText(result.Refusal) + " (after a merge with the key's other edits)", err
		case result.Refusal != "", err != nil:
			return validText(result.Refusal), err
		}
	}
	return "", nil
}

// conclude counts the outcome of the handler's check, and returns the client's error.
func (c writeCheck) conclude(key, refusal string, err error) error {
	sh, outcome := c.engine.shared, writecheck.Accepted
	switch trap, isTrap := asTrap(err); {
	case isTrap:
		outcome = writecheck.Trapped
		sh.reportRefused(writecheck.TrapEvent, c.t, c.record, key, trap.Reason)
		err = fmt.Errorf("%w for key %.64q: the table's check has crashed on this write (%.200s): write another value, or correct the plugin",
			kv.ErrInvalidValue, key, validText(trap.Reason))
	case err != nil:
		outcome, err = writecheck.Postponed, postponed(err)
	case refusal != "":
		outcome, err = writecheck.Refused, fmt.Errorf("%w for key %.64q: %s", kv.ErrInvalidValue, key, refusal)
	}
	sh.store.counters.checks.Of(outcome).Add(1)
	return err
}

// reportRefused tells the operator that a write was refused because the plugin has failed on it. A trap restarts nothing then.
func (sh *sharedState) reportRefused(kind EventKind, t *table, rec catalogue.Handler, key, reason string) {
	if !isManualOverlap(kind, reason) {
		t.checks.warnings.noteFailure(key, validText(reason), sh.cfg.Now())
	}
	lastReport := &t.checks.lastTrapReport
	if kind == writecheck.FailureEvent {
		lastReport = &t.checks.lastFailureReport
	}
	now, last := sh.cfg.Now().UnixMilli(), lastReport.Load()
	isTooSoon := last <= now && now < last+refusalReportInterval.Milliseconds()
	if isTooSoon || !lastReport.CompareAndSwap(last, now) {
		return
	}
	sh.report(Event{Kind: kind, Table: t.name, Key: key, Attrs: []slog.Attr{
		slog.String("reason", validText(reason)), slog.String("plugin", rec.Plugin), slog.String("module", rec.SHA256),
	}})
}

// NumChecked returns how many checked writes have had an outcome at this node.
func (e *Engine) NumChecked(o writecheck.Outcome) uint64 {
	return e.shared.store.counters.checks.Of(o).Load()
}

// TablesAwaitingCheck returns kv.Status.WritesPostponed.
func (e *Engine) TablesAwaitingCheck() (names []string) {
	s := e.shared.store
	for _, t := range s.tablesWhere(func(t *table) bool { return t.checks.isActive.Load() }) {
		if h, _ := s.handler(t); h.Disabled || !s.hasModule(h.SHA256) {
			names = append(names, t.name)
		}
	}
	return names
}

// changes returns what the checks are asked about an examined write.
func (x *examination) changes() []writecheck.Write {
	sh, stored := x.engine.shared, x.stored
	if x.request.keepsExpiry && x.shown.Exists() {
		stored.Ends = instantAt(x.shown.Expires)
	}
	stored.BringsBack = stored.BringsBack || x.isLate
	changes := sh.changesOfReplacement(x.t, &x.shown, &stored)
	if hasLostToDelete := x.isLate && stored.Delete && !x.shown.Exists(); hasLostToDelete {
		changes = nil // the key stays absent, and a check would take a change without a value before it for a creation
	}
	if edit := stored.Edit; x.isLate && edit.IsBaseBorrowed && edit.Base.Kind == merge.Present {
		// The write brings a deleted key back, and merges count it as an edit of the deleted value.
		changes = append(changes, writecheck.Write{Key: []byte(stored.Key), Before: valueOrNil(edit.Base.Bytes, false), After: valueOrNil(stored.Value, false)})
	}
	isOwnEditKnown := x.base.Kind == merge.Present || x.base.Kind == merge.Absent && !x.sent.Delete
	if !x.isLate || !isOwnEditKnown {
		return changes
	}
	for i := range changes {
		changes[i].IsMerged = true
	}
	own := kv.Entry{State: kv.Single, Deleted: x.base.Kind == merge.Absent, Value: x.base.Bytes, Siblings: []kv.Version{{Value: x.base.Bytes}}, Expires: x.shown.Expires}
	sent := x.sent
	sent.Ends = stored.Ends
	return append(sh.changesOfReplacement(x.t, &own, &sent), changes...)
}

// changesOfReplacement returns the changes from an entry to the values of a write. Of an unresolved key, each sibling is
// a value before, or a customer could end the conflict by dropping the one in which the order is paid.
func (sh *sharedState) changesOfReplacement(t *table, shown *kv.Entry, w *replica.Write) (changes []writecheck.Write) {
	before := [][]byte{valueOrNil(shown.Value, !shown.Exists())}
	if !isDecided(*shown) {
		before = nil
		for _, v := range shown.Siblings {
			before = append(before, valueOrNil(v.Value, v.Deleted))
		}
	} else if !shown.Exists() {
		before[0] = sh.valueBeforeReturn(t, w)
	}
	after := []replica.Version{{Value: w.Value, Deleted: w.Delete, Ends: w.Ends}}
	if w.Fork != nil {
		after = w.Fork.Siblings
	}
	expiry := writecheck.Expiry{
		Before: uint64(instantAt(shown.Expires).UnixMilli()), Default: uint64(sh.expiryAfter(ttlOf(t, kv.WriteOptions{})).UnixMilli()), IsNew: !shown.Exists(),
	}
	for _, b := range before {
		for _, a := range after {
			change := writecheck.Write{Key: []byte(w.Key), Before: b, After: valueOrNil(a.Value, a.Deleted)}
			if expiry.After = uint64(a.Ends.UnixMilli()); !a.Deleted {
				change.Expires = expiry.Chosen()
			}
			if change.Before != nil || change.After != nil {
				changes = append(changes, change)
			}
		}
	}
	return changes
}

func valueOrNil(value []byte, isAbsent bool) []byte {
	switch {
	case isAbsent:
		return nil
	case value == nil:
		return []byte{}
	}
	return value
}

// checkUpdate checks the write with which an update replaces an entry.
func (e *Engine) checkUpdate(ctx context.Context, r writeRequest, there *kv.Entry, w *replica.Write) error {
	ws := []replica.Write{*w}
	if !r.table.hasAnyCheck() && !r.isOfHolder(ws) {
		return nil
	}
	e.shared.keepHeldExpiry(&r, there, w)
	changes := e.shared.changesOfReplacement(r.table, there, w)
	if err := cmp.Or(r.checkModeForHolder(ws), r.checkHeld(w.Key, there, changes)); err != nil {
		return err
	}
	check, err := e.checkOf(ctx, &r)
	if err != nil {
		return err
	}
	return check.run(ctx, changes)
}

// errRepeated interrupts an update whose write an earlier attempt has applied.
var errRepeated = errors.New("an earlier attempt has applied the write")

// updateChecked makes a write that needs the home node as an update. The home cannot run a check, and this node may lack
// the versions that the write would replace there.
func (e *Engine) updateChecked(ctx context.Context, t *table, ws []replica.Write, op operation) (kv.Written, error) {
	if len(ws) > 1 {
		return kv.Written{}, &backend.BatchTooLargeError{Size: len(ws), Limit: 1, Unit: "keys in a table with order home and a check"}
	}
	w := ws[0]
	out, err := e.updateRead(ctx, t, w.Key, op, func(read *updateRead) (replica.Write, error) {
		counts, err := e.alreadyCounts(ctx, t, w)
		switch {
		case counts:
			return w, errRepeated
		case err != nil:
			return w, err
		case read.entry.State == kv.Unavailable:
			return w, errUnavailable
		}
		return withoutRead(w), e.shared.checkCondition(t, w, read.stored)
	})
	if errors.Is(err, errRepeated) {
		return e.writeHere(ctx, op.request(ctx, t), ws)
	}
	if err != nil && len(out.Contexts) == 0 {
		out = unknownOutcome(len(ws), err)
	}
	return out, err
}

// checkCondition refuses a write unless it replaces exactly these versions. It returns errKeyChanged if the key has others.
func (sh *sharedState) checkCondition(t *table, w replica.Write, versions []replica.Version) (err error) {
	t.partition(w.Key).view(func(r *replica.Replica) {
		if err = sh.checkReadLocked(t, w); !r.IsCurrent(w.Key, versions) {
			err = errKeyChanged
		}
	})
	isFalse := errors.Is(err, kv.ErrConflict) || errors.Is(err, replica.ErrBehind) || errors.Is(err, merge.ErrParentsMissing)
	switch {
	case isFalse, err == nil && !replacesAll(&w, versions):
		return refusal(w.Key, kv.ErrConflict)
	case err != nil:
		return refusal(w.Key, err)
	}
	return nil
}

// withoutRead returns a write that says nothing of what its client has read.
func withoutRead(w replica.Write) replica.Write {
	edit := *cmp.Or(w.Edit, &merge.Edit{})
	edit.Read, edit.Parents, edit.Base, edit.IsMerged = merge.NoRead, nil, merge.Value{}, false
	w.Edit = &edit
	return w
}

// mergeCheckedImports replaces each import of siblings by their merged value, if the table has a check. Otherwise siblings of 5
// and 6 with a base of -1000 would show a sum of 1011, which the check has never seen. Siblings that the handler leaves
// unresolved are kept.
func (e *Engine) mergeCheckedImports(ctx context.Context, t *table, ws []replica.Write) error {
	if !t.checks.isActive.Load() || caller.SkipsCheck(ctx) {
		return nil
	}
	for i := range ws {
		if ws[i].Fork == nil {
			continue
		}
		if err := e.mergeImport(ctx, t, &ws[i]); err != nil {
			return err
		}
	}
	return nil
}

func (e *Engine) mergeImport(ctx context.Context, t *table, w *replica.Write) error {
	sh := e.shared
	handler, _ := sh.store.handler(t) // a table with a check has one
	if handler.Disabled {
		return fmt.Errorf("%w: %s", kv.ErrNotReady, handler.WhyDisabled())
	}
	siblings, now := slices.Clone(w.Fork.Siblings), sh.stamp()
	for i := range siblings {
		siblings[i].Stamp = now + clock.Timestamp(i) // they are given oldest first
	}
	from := origin{isNew: w.Fork.New}
	if w.Fork.Base != nil && !w.Fork.New {
		from.base = &replica.Ancestor{Version: *w.Fork.Base}
	}
	result, err := sh.loader.run(ctx, Job{
		shared: sh, t: t, key: w.Key, versions: siblings, handler: handler, rules: sh.planRules(t), origin: from,
		isShadow: true, // these are not the key's siblings, so the result must not be cached
	})
	switch trap, isTrap := asTrap(err); {
	case isTrap:
		sh.reportRefused(writecheck.TrapEvent, t, handler, w.Key, trap.Reason)
		return errUnmergeable(w.Key, trap.Reason)
	case err != nil:
		return postponed(err)
	case result.state != kv.Resolved:
		return nil
	}
	w.Fork, w.Value, w.Delete, w.Ends = nil, result.value, result.absent, t.expiryRule().ExpiryOf(siblings)
	return checkValue(w.Key, w.Value)
}

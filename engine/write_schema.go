package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

// Tables with a schema; package schema has the rules.
//
// The node that accepts a client's value checks it, on the caller's goroutine and without a lock. A home node does
// not check it again. Replication, restores and settlements are not checked, and merged results only in the cases of
// write_trial.go. A late write whose own value is invalid is rebased, and accepted if the result is valid (write_examine.go).

var errCounterWithSchema = reword.As("invalid value: the values of the handler counter are not JSON: remove the table's schema with --schema none", kv.ErrInvalidValue)

// valueChecker checks the values of one client's writes to a table.
type valueChecker struct {
	table   string
	schema  *schema.Schema
	endUser caller.EndUser // nil for other users
	memory  *memlimit.Limit
	// needsUTF8 is set if an end user writes what others read as text.
	needsUTF8 bool
	// maxValueBytes is the largest value of the table's handler, or 0 if no write exceeds it.
	maxValueBytes int
	// mergeRules say which members are runs. They are set only for a schema that has rules.
	mergeRules string
	// loadMergeRules is set instead while the table's plugin, which has them, has not been compiled.
	loadMergeRules func(context.Context) (string, error)
	// shape is nil unless an end user writes documents that a plugin upgrades.
	shape shapeCheck
}

func (c valueChecker) isNeeded() bool {
	return c.schema != nil || c.endUser != nil || c.maxValueBytes > 0
}

// checkerOf gives an end user's values the schema true in a table that json-merge would fail to merge otherwise.
// One such value would leave a key that others share without a result.
func (sh *sharedState) checkerOf(ctx context.Context, t *table) valueChecker {
	_, endUser := caller.Writer(ctx)
	c := sh.schemaCheckerOf(t)
	c.endUser = endUser
	if endUser == nil {
		return c
	}
	rec, hasHandler := sh.store.handler(t)
	mergesJSON := rec.Plugin == kinds.DocumentHandler || hasHandler && sh.loader.sectionsOf(rec.SHA256).hasRules
	if c.schema == nil && mergesJSON {
		c.schema = schema.New(kv.AnyJSON)
	}
	if hasHandler {
		c.shape = sh.shapeCheckOf(t, rec)
	}
	c.needsUTF8 = c.schema != nil || rec.Plugin == kinds.TextHandler
	return c
}

// schemaCheckerOf is checkerOf for a user who is trusted.
func (sh *sharedState) schemaCheckerOf(t *table) valueChecker {
	c := valueChecker{table: t.name, schema: t.schema, memory: sh.cfg.Memory}
	if !t.schema.HasRules() {
		return c
	}
	handler, _ := sh.store.handler(t)
	rules, isKnown := sh.loader.jsonMergeRules(handler)
	c.mergeRules = rules
	if !isKnown {
		c.loadMergeRules = sh.loader.rulesLoader(handler)
	}
	return c
}

// forValue waits for the table's plugin if a value may have runs, and only that can tell. If it does not load, the
// checker is unchanged.
func (c valueChecker) forValue(ctx context.Context, value []byte) valueChecker {
	if !c.lacksRulesFor(value) {
		return c
	}
	if rules, err := c.loadMergeRules(ctx); err == nil {
		c.mergeRules = rules
		c.loadMergeRules = nil
	}
	return c
}

func (c valueChecker) lacksRulesFor(value []byte) bool {
	return c.loadMergeRules != nil && textruns.MayHave(value)
}

func (c valueChecker) options() schema.Options {
	if c.endUser == nil {
		return schema.Options{MergeRules: c.mergeRules}
	}
	return schema.Options{MergeRules: c.mergeRules, NeedsUTF8: c.needsUTF8, Charge: c.endUser.Charge}
}

// takeTurn and charge are those of caller.EndUser, and do nothing for other users.
func (c valueChecker) takeTurn(ctx context.Context) (end func(), _ error) {
	if c.endUser == nil {
		return func() {}, nil
	}
	return c.endUser.TakeTurn(ctx)
}

func (c valueChecker) charge(d time.Duration) {
	if c.endUser != nil {
		c.endUser.Charge(d)
	}
}

// reserve takes the memory for checking an end user's value, which the caller must release. The largest values take
// most of the node's room, and so are checked one at a time.
func (c valueChecker) reserve(ctx context.Context, rules *schema.Schema, value []byte) (bytes int64, _ error) {
	if c.endUser == nil {
		return 0, nil
	}
	bytes = min(rules.MemoryFor(value), c.memory.Room()/4*3)
	if bytes < minReservedBytes {
		return 0, nil
	}
	return bytes, c.memory.Reserve(ctx, bytes)
}

// checkWrites refuses a put whose values, or the base that was sent with them, break the table's schema or an end user's limits.
// A write that already counts passes, since those may have changed since its first attempt.
func (e *Engine) checkWrites(ctx context.Context, t *table, ws []replica.Write, o kv.WriteOptions) error {
	checker := e.shared.checkerOf(ctx, t)
	checker.maxValueBytes = e.shared.loader.maxValueFor(t, ws...)
	if !checker.isNeeded() {
		return nil
	}
	base := o.Base
	for i := range ws {
		w := ws[i] // a copy, so that the writes to other tables stay on the stack
		usesSentBase := w.Edit != nil && w.Edit.IsBaseBorrowed && w.Edit.Base.Kind == merge.Present
		if base != nil && len(*base) == 0 && !usesSentBase {
			base = nil // that of a key that was absent
		}
		refusal := checker.check(ctx, w, base, func() kv.Entry { return e.read(ctx, t, w.Key) })
		if refusal == nil {
			continue
		}
		switch counts, err := e.alreadyCounts(ctx, t, w); {
		case err != nil:
			return err
		case !counts:
			return refusalOfAttempt(t, ws, o, refusal)
		}
	}
	return nil
}

// mayMergeIntoValid reports whether a write that the schema has refused with err has its merged result checked instead. A member is
// added to a document, and then required. A till that has been offline since before then changes only the note.
func mayMergeIntoValid(t *table, w *replica.Write, err error) bool {
	if err == nil || !schema.IsViolation(err) {
		return false
	}
	mayBeLate := w.Context != nil && w.If == nil && w.Fork == nil && t.mergeMode() == kv.MergeThreeWay && !t.ordersAtHome()
	return mayBeLate
}

// alreadyCounts reports whether an earlier attempt at a write was applied. It asks the members if this node cannot
// tell, and returns errUndecidable if they cannot either.
func (e *Engine) alreadyCounts(ctx context.Context, t *table, w replica.Write) (bool, error) {
	if w.Edit == nil || w.Edit.ID == (merge.ID{}) {
		return false, nil
	}
	t.partition(w.Key).use(w.Key)
	var err error
	t.partition(w.Key).view(func(r *replica.Replica) { err = r.Check(w) })
	for searches := 0; errors.Is(err, merge.ErrUndecidable); searches++ {
		if searches == maxSearches {
			return false, errUndecidable
		}
		if e.searchAttempts(ctx, t, &w) {
			break
		}
	}
	return t.hasAttempt(w), nil
}

// checkRevision passes on the result of a revision of an entry, unless its write breaks the schema or is too large
// for the handler.
func (sh *sharedState) checkRevision(ctx context.Context, t *table, there kv.Entry, w replica.Write, err error) (replica.Write, error) {
	if err == nil {
		err = pluginlimits.CheckWrite(there.Key, len(w.Value), 0, sh.loader.maxValueFor(t, w), func() int { return len(there.Value) })
	}
	if t.schema == nil || err != nil {
		return w, err
	}
	w.Key = there.Key
	shown := there // a copy, so that the entries of other tables stay on the stack
	return w, sh.schemaCheckerOf(t).forValue(ctx, w.Value).checkSchema(w, nil, func() kv.Entry { return shown })
}

// checkPushed checks the write of a device. Of one that was rebased, w has the value without the discarded edit,
// which may be just the edit that broke the schema.
func (e *Engine) checkPushed(ctx context.Context, t *table, w replica.Write, pushed *push.Write) error {
	checker := e.shared.checkerOf(ctx, t)
	checker.maxValueBytes = e.shared.loader.maxValueFor(t, w)
	if !checker.isNeeded() {
		return nil
	}
	key, base := w.Key, new(pushed.Base)
	if pushed.IsNew || push.IsRebase(pushed.Context) {
		base = nil
	}
	return checker.check(ctx, w, base, func() kv.Entry { return e.readNow(ctx, t, key) })
}

// check checks the values of one write. It calls read only if one of them is not valid.
func (c valueChecker) check(ctx context.Context, w replica.Write, base *[]byte, read func() kv.Entry) error {
	if err := c.checkSize(w, base, read); err != nil {
		return err
	}
	c = c.forValue(ctx, w.Value)
	if c.endUser == nil {
		return c.checkSchema(w, base, read)
	}
	acceptsAnyBytes := c.schema == nil && !c.needsUTF8
	if err := c.endUser.Refusal(c.table, w.Key); err != nil || acceptsAnyBytes {
		return err
	}
	if c.shape != nil && !w.Delete {
		if err := c.shape(ctx, c, w.Key, w.Value); err != nil {
			return err
		}
	}
	if c.schema.HasRules() { // all users queue for its few validators
		endTurn, err := c.takeTurn(ctx)
		if err != nil {
			return err
		}
		defer endTurn()
		reserved, err := c.reserve(ctx, c.schema, w.Value)
		if err != nil {
			return err
		}
		defer c.memory.Release(reserved)
	}
	return c.checkSchema(w, base, read)
}

func (c valueChecker) checkSchema(w replica.Write, base *[]byte, read func() kv.Entry) error {
	// The handler gets the base of a delete too, if that meets an edit.
	hasDistrustedBase := c.endUser != nil && base != nil && len(*base) > 0
	if w.Delete && !hasDistrustedBase {
		return nil
	}
	isUnavailable := false
	shown := sync.OnceValues(func() ([]byte, bool) {
		entry := read()
		isUnavailable = entry.State == kv.Unavailable
		return entry.Value, entry.Exists()
	})
	err := c.checkValues(w, base, shown)
	if schema.IsViolation(err) && c.lacksRulesFor(w.Value) {
		return postponed(fmt.Errorf("it has not been loaded (%v)", err)) //nolint:errorlint // it may not be a violation
	}
	if err != nil && isUnavailable { // the merged value may have the same violation
		return reword.As(fmt.Sprintf("%v (%v)", errUnavailable, err), kv.ErrNotReady)
	}
	return err
}

func (c valueChecker) checkValues(w replica.Write, base *[]byte, shown schema.Shown) error {
	if isEdit := base != nil && w.Fork == nil && !w.Delete; isEdit {
		return c.schema.CheckEdit(w.Key, w.Value, *base, shown, c.options())
	}
	values := []replica.Version{{Value: w.Value, Deleted: w.Delete}}
	if w.Fork != nil {
		values = w.Fork.Siblings
		if b := w.Fork.Base; b != nil && !b.Deleted {
			base = &b.Value
		}
	}
	var err error
	for i := 0; i < len(values) && err == nil; i++ {
		if !values[i].Deleted {
			err = c.schema.CheckWith(w.Key, values[i].Value, shown, c.options())
		}
	}
	if needsJSONBase := base != nil && c.schema != nil; err == nil && needsJSONBase {
		err = schema.CheckBase(w.Key, *base, shown)
	}
	return err
}

// incrChecked is Incr for a table with a schema or a check. It is an update, because a home node cannot check the sum in its step.
func (e *Engine) incrChecked(ctx context.Context, t *table, key string, op operation) (kv.Counted, error) {
	if e.shared.store.isCounter(t) {
		return kv.Counted{}, errCounterWithSchema
	}
	return e.incrResolved(ctx, t, key, op)
}

package engine

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// A shadow's check_write sees the writes that the active handler's check, if any, accepts. The node tells all members what
// it would have refused.

// maxRefusalBytes bounds the message of a refusal in a report.
const maxRefusalBytes = 1 << 10

// refusalFrame reports a write that the shadow with this Record would have refused.
type refusalFrame struct {
	_       struct{} `cbor:",toarray"`
	Table   string
	Record  string
	ID      []byte // the same for all attempts at the write
	Key     []byte
	User    string
	Message string
}

// showToShadow lets a shadow check writes that are stored without an examination. It never fails them.
func (e *Engine) showToShadow(ctx context.Context, request writeRequest, ws []replica.Write) {
	if !request.table.checks.isShadowed.Load() || !request.isOfClient() {
		return
	}
	t, r := request.table, new(request)         // a copy, so that the requests of other tables stay on the stack
	r.isForShadow, r.policy = true, answerLater // a shadow waits for no missing record
	check := writeCheck{engine: e, t: t, isShadowed: true}
	for _, w := range ws {
		var isNew []bool
		if w.Edit != nil {
			w.Edit = new(*w.Edit)
		}
		one := []replica.Write{w}
		t.partition(w.Key).view(func(*replica.Replica) { isNew, _ = e.shared.findNewLocked(t, one) })
		if !slices.Contains(isNew, true) {
			continue
		}
		if x, err := e.examine(ctx, r, one[0]); err == nil {
			_ = check.run(ctx, x.changes()) // without a handler's check it has no errors
		}
	}
}

// runShadowCheck reports the changes of one write if the table's shadow refuses them, or traps.
func (e *Engine) runShadowCheck(ctx context.Context, t *table, checker valueChecker, changes []writecheck.Write) {
	sh := e.shared
	rec, hasShadow := sh.store.shadow(t)
	if !hasShadow {
		return
	}
	handler, err := sh.loadCheck(ctx, rec)
	if err != nil {
		return // health reports a module that does not load
	}
	refusal, err := runCheck(ctx, handler, checker, changes)
	if trap, isTrap := asTrap(err); isTrap {
		refusal = "the check has crashed: " + trap.Reason
	}
	if refusal == "" {
		return
	}
	first := changes[0]
	var sums []byte
	for _, part := range [][]byte{first.Key, first.Before, first.After, []byte(first.User.Name)} {
		sum := hash128(part)
		sums = append(sums, sum[:]...)
	}
	id := hash128(sums)
	sh.notify(shadowRefused{t, rec, refusalFrame{
		Table: t.name, ID: id[:], Key: first.Key, User: validText(first.User.Name), Message: validText(refusal[:min(len(refusal), maxRefusalBytes)]),
	}})
}

// shadowRefused is the input with which a writer has a refusal reported.
type shadowRefused struct {
	t      *table
	shadow catalogue.Handler
	frame  refusalFrame
}

func (e shadowRefused) apply(c *Core) {
	e.frame.Record = c.conflicts.shadowID(e.shadow)
	_ = c.conflicts.onRefusal(c.shared.cfg.Actor, e.frame) // it has no errors
	if e.t.isReplicated() {
		c.members.broadcast(c.shared.codec.frame(frameRefusal, e.frame))
	}
}

func (c *conflictManager) onRefusal(_ clock.Actor, f refusalFrame) error {
	refusal := kv.Refusal{Key: string(f.Key), User: f.User, Message: f.Message, Time: c.shared.cfg.Now().UTC()}
	c.tallyShadow(f.Table, f.Record, string(f.ID), func(r *kv.ShadowReport) {
		r.Refused++
		r.Refusals = slices.Insert(r.Refusals[:min(len(r.Refusals), maxDifferences-1)], 0, refusal)
	})
	return nil
}

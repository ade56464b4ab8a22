package gateway

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// These are the codes of kv.ErrValueTooLarge and access.ErrQuotaExceeded.
const blockedTooLarge, blockedQuota kv.BlockReason = "value_too_large", "quota_exceeded"

// Push delivers the pending writes of a device, and returns an answer for each. A write that the user
// may not make is blocked without reaching the store, and does not affect the others. Rights on prefixes
// count whatever the table, because the store accepts pushes only to plain eventual ones.
func (v View) Push(ctx context.Context, writes []push.Write) ([]push.Answer, error) {
	endTurn, err := v.takeWriteTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	answers, err := v.push(ctx, writes)
	for i := range answers {
		answers[i].Message = v.Refuse(answers[i].Message)
	}
	return answers, err
}

func (v View) push(ctx context.Context, writes []push.Write) ([]push.Answer, error) {
	store, err := v.checkAtNode(Push)
	if err != nil {
		return nil, err
	}
	plan, err := v.planPush(writes)
	if err != nil {
		return nil, err
	}
	answers, allowed := make([]push.Answer, len(writes)), make([]push.Write, 0, len(writes))
	authorize := v.user.Authorizer(ctx)
	for i, w := range writes {
		if answers[i] = v.refusalOf(ctx, authorize, plan, &w); answers[i] == (push.Answer{}) {
			allowed = append(allowed, w)
		}
	}
	if err := v.check(Push); err != nil || len(allowed) == 0 { // revoked credentials are not a matter of one key
		plan.abandon()
		return answers, err
	}
	writer := v.asWriter(ctx)
	if plan != nil {
		writer = plan.within(ctx)
		defer plan.finish(ctx, nil)
	}
	results, err := store.Push(writer, v.user.Name(), allowed)
	if err != nil {
		return nil, err
	}
	for i := range answers {
		if answers[i] == (push.Answer{}) {
			answers[i], results = plan.postponeIfShort(&writes[i], v.withoutValue(&writes[i], results[0])), results[1:]
		}
	}
	return answers, nil
}

// postponeIfShort keeps a write from being blocked for a lack of room that its user need not remove. The device then
// repeats it by itself. p may be nil.
func (p *writePlan) postponeIfShort(pushed *push.Write, a push.Answer) push.Answer {
	isOverLimit := a.Reason == blockedQuota || a.Reason == blockedTooLarge
	if p == nil || !isOverLimit {
		return a
	}
	for _, w := range p.writes {
		isSameKey := w.table == pushed.Table && w.key == pushed.Key
		if isSameKey && w.shortage != nil {
			return push.Answer{Outcome: push.Later, Message: w.shortage.Error()}
		}
	}
	return a
}

// planPush applies an end user's limits to a whole push, which the device repeats if it is refused. For other users
// it returns nil.
func (v View) planPush(writes []push.Write) (*writePlan, error) {
	if !v.user.IsEndUser() {
		return nil, nil
	}
	plan, err := v.planWrites(len(writes))
	for i := 0; i < len(writes) && err == nil; i++ {
		if w := &writes[i]; !v.gateway.node.KnowsDevice(plan.user.Name, w) {
			err = v.gateway.users.CountDevice(plan.user, w.Device)
		}
	}
	return plan, err
}

// refusalOf returns the zero Answer for a write that may go to the store, and adds it to the plan if there is one.
func (v View) refusalOf(ctx context.Context, authorize func(access.Right) error, plan *writePlan, w *push.Write) push.Answer {
	keys := []string{w.Key}
	_, checks := push.CutChecks(w.Context)
	for _, source := range checks.Sources { // the answer tells whether they were erased
		keys = append(keys, source.Key)
	}
	switch err := authorize(Put.RightForKeys(w.Table, keys...).WithFormerHolders()); {
	case errors.Is(err, kv.ErrNotReady):
		return push.Answer{Outcome: push.Later, Message: err.Error()}
	case err != nil:
		return push.Answer{Outcome: push.Blocked, Reason: kv.BlockedForbidden, Message: err.Error()}
	}
	if limit := push.MaxValueAfter(w.BaseBytes()); len(w.Value) > limit {
		message := fmt.Sprintf("the value has %d bytes, and a device may write %d: make it smaller", len(w.Value), limit)
		return push.Answer{Outcome: push.Blocked, Reason: blockedTooLarge, Message: message}
	}
	if plan == nil {
		return push.Answer{}
	}
	v.limitPushedLifetime(ctx, w)
	planned := plannedWrite{table: w.Table, key: w.Key, size: int64(w.ValueBytes()), baseSize: int64(w.BaseBytes()), hasLimitedTTL: true}
	planned.mayBeRepeated = true
	if w.IsDelete {
		planned.size = -1
	}
	switch _, err := plan.add(ctx, planned); {
	case errors.Is(err, kv.ErrValueTooLarge):
		return push.Answer{Outcome: push.Blocked, Reason: blockedTooLarge, Message: err.Error()}
	case errors.Is(err, access.ErrQuotaExceeded):
		return push.Answer{Outcome: push.Blocked, Reason: blockedQuota, Message: err.Error()}
	case err != nil && !errors.Is(err, kv.ErrNoTable) && !errors.Is(err, kv.ErrBadKey): // the store blocks those
		return push.Answer{Outcome: push.Later, Message: err.Error()}
	}
	return push.Answer{}
}

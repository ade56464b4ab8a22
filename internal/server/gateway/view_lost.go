package gateway

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// recoveryAttempts limits how often a recovery reads its key again, because another write came first.
const recoveryAttempts = 4

// Lost answers a device's request about the entries that it has set aside. It recovers one entry at a time.
func (v View) Lost(ctx context.Context, r lost.Request) ([]lost.Answer, error) {
	store, err := v.checkAtNode(Push)
	if err != nil {
		return nil, err
	}
	if r.Recovers {
		verdict, err := v.recoverLost(ctx, store, &r.Entries[0])
		return []lost.Answer{{Verdict: verdict}}, err
	}
	var answers []lost.Answer
	authorize := v.user.Authorizer(ctx)
	for size := 0; len(answers) < len(r.Entries) && size < lost.MaxBaseBytes; {
		answer, err := v.checkLost(ctx, authorize, store, &r.Entries[len(answers)])
		if err != nil {
			return nil, err
		}
		answers = append(answers, answer)
		size += len(answer.Base)
	}
	v.countKeys(len(answers))
	return answers, v.check(Push) // revoked credentials must not make a device drop its entries
}

func (v View) checkLost(ctx context.Context, authorize func(access.Right) error, store Node, e *lost.Entry) (lost.Answer, error) {
	var epoch, proof string
	e.Context, epoch, proof = feed.CutSpacesEpoch(e.Context)
	err := authorize(Get.RightForKeys(e.Table, string(e.Key)))
	if err == nil {
		err = v.checkKeys(ctx, Get, e.Table, string(e.Key))
	}
	switch {
	case errors.Is(err, kv.ErrNoTable) && v.user.Keys(access.Read, e.Table).Has(string(e.Key)): // it may be being restored
	case errors.Is(err, access.ErrForbidden) && v.isOfFormerMembers(e, epoch):
		return v.checkVanished(ctx, store, *e, proof)
	case errors.Is(err, access.ErrForbidden) && v.isOfReplacedRecord(store, e):
		return v.checkUnreadable(ctx, store, *e)
	case errors.Is(err, kv.ErrNotReady) && epoch != "": // the entries outside spaces must not wait for the members
		return lost.Answer{Verdict: lost.Undecided}, nil
	case errors.Is(err, kv.ErrNoTable), errors.Is(err, access.ErrForbidden):
		return lost.Answer{Verdict: lost.Gone}, nil
	case err != nil:
		return lost.Answer{}, err
	}
	answer, err := store.CheckLost(ctx, e)
	// A device sets aside only the entries that it may write, but it does not know its rights in a content table.
	isLostFile := e.IsFile() && answer.Verdict == lost.Lost
	if isLostFile && errors.Is(authorize(Put.RightForKeys(e.Table, string(e.Key))), access.ErrForbidden) {
		return lost.Answer{Verdict: lost.Gone}, nil
	}
	return answer, err
}

// isOfReplacedRecord reports whether an entry is in a record of a table that has been replaced since. Anna has finished an
// order that was assigned to her after the backup. The restore has ended her right, and only her device has her work.
func (v View) isOfReplacedRecord(store Node, e *lost.Entry) bool {
	_, isInRecord := v.user.HoldingOf(e.Table, string(e.Key))
	return isInRecord && !e.IsFile() && !e.IsDelivered && !store.HasTableID(e.Table, e.TableID)
}

// checkUnreadable answers for such an entry. That the user has held it is only the device's word, so the answer must not
// depend on the key's value. It is that for a key which never existed, unless the record was erased.
func (v View) checkUnreadable(ctx context.Context, store Node, e lost.Entry) (lost.Answer, error) {
	if own, err := store.CheckLost(ctx, &e); own.Verdict == lost.Gone || err != nil {
		return lost.Answer{Verdict: lost.Gone}, err
	}
	holding, _ := v.user.HoldingOf(e.Table, string(e.Key))
	e.Key = []byte(holding.Prefix + noRecord)
	answer, err := store.CheckLost(ctx, &e)
	return lost.Answer{Verdict: answer.Verdict}, err
}

// isOfFormerMembers reports whether an entry is in a space, and the table of members was replaced after its epoch.
func (v View) isOfFormerMembers(e *lost.Entry, epoch string) bool {
	s := v.ownSpaces()
	isInSpace := s.Covers(e.Table) && spaces.PrefixOf(string(e.Key)) != ""
	return isInSpace && epoch != "" && epoch != s.Epoch()
}

// checkVanished answers for an entry of a space that the user has lost without a removal. That is only the device's word,
// so the answer must not depend on the space's keys. It says only whether the whole space was erased, as by its deletion,
// and only to a former member.
func (v View) checkVanished(ctx context.Context, store Node, e lost.Entry, proof string) (lost.Answer, error) {
	if s := v.ownSpaces(); s == nil || !s.WasMember(v.user.Name(), string(e.Key), proof) {
		return lost.Answer{Verdict: lost.Lost}, nil
	}
	e.Key, e.Hash = []byte(spaces.PrefixOf(string(e.Key))), 0
	answer, err := store.CheckLost(ctx, &e)
	if answer.Verdict == lost.Gone {
		return lost.Answer{Verdict: lost.Gone}, err
	}
	return lost.Answer{Verdict: lost.Lost}, err
}

func (v View) recoverLost(ctx context.Context, store Node, e *lost.Entry) (lost.Verdict, error) {
	if verdict, err := v.recoverSpaceOf(ctx, e); verdict == lost.Gone || err != nil {
		return verdict, err
	}
	e.Context, _, _ = feed.CutSpacesEpoch(e.Context)
	put := []kv.KV{{Key: string(e.Key), Persistent: e.Expires == 0}}
	if e.Expires != 0 {
		put[0].Expires = time.UnixMilli(e.Expires)
	}
	if err := v.checkPut(ctx, e.Table, put); err != nil {
		return "", err
	}
	for attempt := 1; ; attempt++ {
		plan, err := v.planRecovery(ctx, store, e)
		if err != nil || plan.Verdict != lost.Lost {
			return plan.Verdict, err
		}
		o := kv.WriteOptions{Exists: new(false)}
		if plan.Context != "" {
			o = kv.WriteOptions{Context: plan.Context, Unchanged: true}
		}
		o.Internal.Recovers = e
		put[0].Value = plan.Value
		_, err = v.Put(ctx, e.Table, put, o)
		if errors.Is(err, kv.ErrErased) {
			return lost.Gone, nil
		}
		if !errors.Is(err, kv.ErrConflict) || attempt == recoveryAttempts {
			return lost.Present, err
		}
	}
}

// recoverSpaceOf brings back the membership that an entry needs, for a device that does not do so itself.
func (v View) recoverSpaceOf(ctx context.Context, e *lost.Entry) (lost.Verdict, error) {
	_, epoch, _ := feed.CutSpacesEpoch(e.Context)
	if !v.isOfFormerMembers(e, epoch) || v.ownSpaces().RoleOf(v.user.Name(), string(e.Key)) != "" {
		return lost.Present, nil
	}
	caller, err := v.Spaces("")
	if err != nil {
		return "", err
	}
	verdict, err := caller.RecoverSpaceOf(withoutCallOptions(ctx), string(e.Key))
	if errors.Is(err, spaces.ErrNoSpace) {
		err = fmt.Errorf("%w: %s", access.ErrForbidden, err.Error())
	}
	return verdict, err
}

// planRecovery applies an end user's limits to an entry, before a handler sees it.
func (v View) planRecovery(ctx context.Context, store Node, e *lost.Entry) (lost.Recovery, error) {
	if !v.user.IsEndUser() || e.IsFile() {
		return store.PlanRecovery(ctx, e)
	}
	plan, err := v.planWrites(1)
	if err != nil {
		return lost.Recovery{}, err
	}
	defer plan.abandon()
	_, err = plan.add(ctx, plannedWrite{table: e.Table, key: string(e.Key), size: int64(len(e.Value)), baseSize: int64(len(e.Base)), hasLimitedTTL: true})
	if err != nil {
		return lost.Recovery{}, err
	}
	return store.PlanRecovery(plan.within(ctx), e)
}

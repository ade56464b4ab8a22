package queue

import (
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
)

// Checks returns those of a write from Next.
func (q *Queue) Checks(sent *push.Write) (checks push.Checks) {
	if w := q.kept.resent(sent); w != nil {
		checks = w.kept.checks
		checks.IsResent = true
		return checks
	}
	if earlier := q.kept.first(Key{sent.Table, sent.Key}); earlier != nil {
		checks.After = earlier.kept.answer.Context
	}
	w := q.awaiting(sent)
	if w == nil {
		return checks
	}
	checks.IsRepeated, checks.Sources = w.attempts == earlierUnknown, q.sourcesOf(w)
	return checks
}

// sourcesOf returns the keys of the cluster from which moves have brought a put's value. If a was moved to b and then to
// c, the source of c is a.
func (q *Queue) sourcesOf(put *write) (all []push.Source) {
	if put.IsDelete {
		return nil
	}
	for del := range q.index.moves.all() {
		isOfPut := del.Table == put.Table && del.movedTo == put.Key && del.position > put.firstPosition()
		if !isOfPut {
			continue
		}
		writes := q.undelivered(del.key())
		isEarlier := func(w *write) bool { return w.firstPosition() < put.firstPosition() }
		if at := slices.IndexFunc(writes, func(w *write) bool { return w.IsNew && isEarlier(w) }); at >= 0 {
			all = append(all, q.sourcesOf(writes[at])...)
		} else {
			all = append(all, push.Source{Key: del.Key, Created: q.creationOfBase(writes[0])})
		}
	}
	return all
}

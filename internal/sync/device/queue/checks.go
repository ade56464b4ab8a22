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
	if w := q.awaiting(sent); w != nil {
		checks = q.ownChecks(w)
	}
	if earlier := q.kept.first(Key{sent.Table, sent.Key}); earlier != nil {
		checks.After = earlier.kept.answer.Context
	}
	return checks
}

// ownChecks returns the checks that do not depend on kept writes.
func (q *Queue) ownChecks(w *write) push.Checks {
	return push.Checks{IsRepeated: w.attempts == earlierUnknown, Sources: q.sourcesOf(w), Seen: q.seenBy(w)}
}

// seenBy returns the newest contexts of what has gone into the base of a write that is sent without one.
func (q *Queue) seenBy(w *write) (contexts []string) {
	if w.link != awaits || !push.NamesVersions(w.Context) {
		return nil
	}
	if w.awaitsFrom == 0 {
		return []string{w.Context}
	}
	// The merge ends with the write that has shown it. Another form may have saved from a newer entry since.
	last := q.versions.positionOf(w.key(), w.Context)
	q.walkAwaited(w, func(position Position, context string) {
		if position < last && push.NamesVersions(context) {
			contexts = append(contexts, context)
		}
	})
	contexts = append(contexts, w.Context)
	return contexts[max(len(contexts)-push.MaxSeen, 0):]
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

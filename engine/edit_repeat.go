package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// Repeated writes to a three-way table.
//
// A write with an idempotency key gets an ID, and each node logs the IDs that it sees; package merge has the rules.
// A node whose log has a gap where an earlier attempt could be asks the members. Each answers with its object of
// the key, as for any fetch (edit_fetch.go), and with what its own log says.

const (
	// idRetention is how long a table in memory keeps an ID. That is a little more than the time within which a
	// repetition must be recognized, so that the IDs which have aged are no gap for it.
	idRetention = merge.RepeatWindow*time.Millisecond + 10*time.Second
	// storedIDRetention is that time for a table on disk.
	storedIDRetention = 24 * time.Hour
	// minIDBytes is the least room for the IDs of all tables. A log that reached back only a moment could not tell
	// whether any late write is a repetition, and would refuse them all.
	minIDBytes = 1 << 20
)

var errUndecidable = reword.As("not acknowledged: no node within reach can tell whether an earlier attempt was applied, so this one was not: "+
	"repeat it at another node or later, with the header Kvnode-Retry if you know when the first was sent", kv.ErrNotAcknowledged)

// identify gives the writes the ID of the call, if it has an idempotency key. It refuses a retry
// that the table could not recognize.
func (sh *sharedState) identify(ctx context.Context, t *table, ws []replica.Write, o kv.WriteOptions) error {
	call := kv.CallOptionsOf(ctx)
	hasIDs := call.IdempotencyKey != "" && t.mergeMode() == kv.MergeThreeWay && !slices.ContainsFunc(ws, func(w replica.Write) bool { return w.Fork != nil })
	recognizesRetry := hasIDs && o.Exists == nil
	if call.Retry > 0 && !recognizesRetry {
		return errUndecidable
	}
	if !hasIDs {
		return nil
	}
	var attempt merge.Attempt
	if call.Retry > 0 {
		attempt.RetryAge = max(call.Retry.Milliseconds(), 1)
	} else {
		attempt.IsUnmarked = o.Internal.Save != caller.FirstSave
	}
	for i := range ws {
		attempt.ID = writeID(call.IdempotencyKey, o.Context, &ws[i])
		editOf(&ws[i]).Attempt = attempt
		// Clients round the age up, so an attempt in this node's first second can seem older than the node.
		if call.Retry > 0 && sh.predatesCluster(t, call.Retry) && !t.hasAttempt(ws[i]) {
			return errUndecidable
		}
	}
	return nil
}

// predatesCluster reports whether a first attempt of that age is older than the cluster that this node has begun for
// lack of its peers. For example, a member applies a save, loses its memory, and starts again during a network split.
// If it applied the retry, it would later replay that into the cluster that has the first attempt.
func (sh *sharedState) predatesCluster(t *table, age time.Duration) bool {
	missesPeers := sh.cfg.ExpectPeers && sh.published.Load().isOnlyMember()
	if !missesPeers || !t.isReplicated() {
		return false
	}
	return len(sh.store.secretsAt(unixMilliOf(sh.cfg.Now().Add(-age)))) == 0
}

// writeID depends on the whole request, so that an idempotency key that is used again by mistake
// does not suppress a different write.
func writeID(idempotencyKey, context string, w *replica.Write) merge.ID {
	b := make([]byte, 0, 4*16+1)
	for _, sum := range [...]xxh3.Uint128{xxh3.HashString128(idempotencyKey), xxh3.HashString128(context), xxh3.HashString128(w.Key), xxh3.Hash128(w.Value)} {
		part := sum.Bytes()
		b = append(b, part[:]...)
	}
	if w.Delete {
		b = append(b, 1)
	}
	return hash128(b)
}

// refusalOfAttempt corrects the error of writes that have IDs. A refusal concerns only this attempt, and an earlier
// one may count. For example, the members that a write's level needs may have gone since it was applied.
func refusalOfAttempt(t *table, ws []replica.Write, o kv.WriteOptions, err error) error {
	hasIDs := ws[0].Edit != nil && ws[0].Edit.ID != merge.ID{}
	if !hasIDs || errors.Is(err, kv.ErrNotAcknowledged) {
		return err
	}
	text := strings.ReplaceAll(err.Error(), "nothing was written", "this attempt was not applied")
	switch {
	case slices.ContainsFunc(ws, t.hasAttempt):
		// The client lost the answer to its first attempt. If it were told that nothing was written, it would make the
		// edit again under a new idempotency key.
		return reword.As("not acknowledged: an earlier attempt was applied, but cannot be confirmed now: "+text, kv.ErrNotAcknowledged)
	case o.Internal.Save == caller.FirstSave:
		return err
	}
	return reword.As(text, err)
}

// hasAttempt reports whether this node knows an attempt at a write that has an ID.
func (t *table) hasAttempt(w replica.Write) (has bool) {
	t.partition(w.Key).view(func(r *replica.Replica) { has = !r.Edits().FindAttempt(w.Key, w.Edit.ID).IsZero() })
	return has
}

// searchAttempts asks the members for the earlier attempts at a write, and reports whether the write can now be
// recognized or applied.
func (e *Engine) searchAttempts(ctx context.Context, t *table, w *replica.Write) bool {
	if w.Edit == nil {
		return false
	}
	p, question := t.partition(w.Key), attemptQuestion{ID: w.Edit.ID}
	p.update(func(r *replica.Replica) { question.Age = r.BeginSearch(w) })
	isDecided := func(*[]byte) (is bool) {
		p.view(func(r *replica.Replica) { is = !errors.Is(r.Check(*w), merge.ErrUndecidable) })
		return is
	}
	if isDecided(nil) {
		return true
	}
	if question.Age == 0 || !t.isReplicated() {
		return false
	}
	fetch := newHistoryFetch(t, w.Key, wantedBase{})
	fetch.attempt = &question
	return e.awaitFetch(ctx, fetch, isDecided)
}

// attemptQuestion asks whether a write with an ID has arrived in the last Age milliseconds.
type attemptQuestion struct {
	_   struct{} `cbor:",toarray"`
	ID  merge.ID
	Age int64
}

// askAttemptFrame is an askHistoryFrame with such a question.
type askAttemptFrame struct {
	_        struct{} `cbor:",toarray"`
	History  askHistoryFrame
	Question attemptQuestion
}

// attemptFrame answers an askAttemptFrame with a merge.Report. Found is empty, or has the dot of the attempt. The counter
// of a second dot is merge.CreationIn, which members of earlier releases neither send nor read.
type attemptFrame struct {
	_                         struct{} `cbor:",toarray"`
	History                   historyFrame
	Key                       []byte
	Question                  attemptQuestion
	Found, Checked            []clock.Dot
	IsComplete, CoversRetired bool
}

func (c *conflictManager) onAskAttempt(from clock.Actor, f askAttemptFrame) error {
	history, p, err := c.answerHistory(f.History, (*replica.Replica).PackHistory)
	if p == nil {
		return err
	}
	var report merge.Report
	p.view(func(r *replica.Replica) {
		report = r.ReportAttempts(string(f.History.Key), f.Question.ID, f.Question.Age)
	})
	answer := attemptFrame{
		History: history, Key: f.History.Key, Question: f.Question,
		Checked: report.Checked, IsComplete: report.IsComplete, CoversRetired: report.CoversRetired,
	}
	if !report.Found.IsZero() {
		answer.Found = []clock.Dot{report.Found}
	}
	if created := merge.CreationIn(report); created != 0 {
		answer.Found = append(answer.Found, clock.Dot{Actor: report.Found.Actor, Counter: uint64(created)})
	}
	c.send(from, LaneBulk, c.shared.codec.frame(frameAttempt, answer))
	return nil
}

func (c *conflictManager) onAttempt(from clock.Actor, f attemptFrame) error {
	_, err := c.applyObjects(from, f.History.Objects, fromHistoryFetch)
	report := merge.Report{Age: f.Question.Age, Checked: f.Checked, IsComplete: f.IsComplete, CoversRetired: f.CoversRetired}
	if len(f.Found) > 0 {
		report.Found = f.Found[0]
	}
	if len(f.Found) > 1 {
		merge.SetCreation(&report, erasure.Time(f.Found[1].Counter))
	}
	if p := c.shared.store.find(f.History.Objects.ID); p != nil {
		p.update(func(r *replica.Replica) { r.NoteReport(string(f.Key), f.Question.ID, report) })
	}
	c.noteHistoryAnswer(from, f.History)
	return err
}

// idBytes returns the bound on the ID logs of all tables.
func (c *Core) idBytes() int64 {
	return cmp.Or(c.simulatedIDBytes, max(c.shared.lateBytes(), minIDBytes))
}

// LimitIDs bounds the ID logs to less than a configuration can, so that a short history fills them.
func (d *Driver) LimitIDs(bytes int64) { d.core.simulatedIDBytes = bytes }

// forgetIDs ages the ID logs. Beyond maxBytes, the largest lose their oldest entries.
func forgetIDs(parts []*partition, runTime time.Duration, maxBytes int64) {
	sizes := make([]int64, len(parts))
	for i, p := range parts {
		p.view(func(r *replica.Replica) { sizes[i] = r.Edits().IDBytes() })
	}
	share := shareOf(maxBytes, sizes)
	for _, p := range parts {
		before := runTime - idRetention
		if p.isPersistent() {
			before = runTime - storedIDRetention
		}
		p.update(func(r *replica.Replica) { r.Edits().ForgetIDs(runTime.Milliseconds(), before.Milliseconds(), share) })
	}
}

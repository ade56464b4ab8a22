package tables

// Jobs: index builds and transforms.
//
// A job walks through a table's keys in steps, each of which is one transaction. Its progress is a
// row of its own in runningJobs, because a change of the table's record would conflict with all
// writers. Every step reads that row and the record, and writes the row. So any node may take the
// next step, a step is never applied twice, and one that comes after a cancellation or a drop
// writes nothing. In practice the leader of the data group takes the steps, and its successor
// continues.
//
// A job is identified by the hidden table that it fills. The transaction that finishes it changes
// the layout, and moves the job into the table's history.
//
// Invariant: a row in runningJobs exists exactly for each index that is not ready and for each
// transform in the record of a live table.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// stepKeys and stepBytes bound the keys and values that one step reads.
	stepKeys, stepBytes = 500, 1 << 20
	// historyJobs is how many finished jobs a table remembers, and maxMessageBytes bounds the
	// message of each.
	historyJobs, maxMessageBytes = 16, 1 << 10
)

// JobObserver is optionally implemented by the node passed to [New].
type JobObserver interface {
	// JobFinished is called after [Store.StepJobs] has completed or failed a job. It is not called for
	// a cancellation, or if the outcome of the last step is unknown.
	JobFinished(j kv.Job)
}

// job is the stored state of a job. Its Total is not stored.
type job struct {
	kv.Job
	// cursor is the last key that has been processed, or empty.
	cursor string
}

// newJob returns a running job that fills a hidden table.
func newJob(t record, fills shard.Table, j kv.Job) job {
	j.Table, j.ID, j.State = t.name, uint64(fills-shard.FirstHidden), kv.JobRunning
	return job{Job: j}
}

func (j *job) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&j.ID)
	codec.Bytes(c, &j.Kind)
	codec.Bytes(c, &j.State)
	for _, text := range []*string{&j.Table, &j.Field, &j.Plugin, &j.SHA256, &j.Code, &j.Message, &j.cursor} {
		codec.Bytes(c, text)
	}
	codec.Number(c, &j.Done)
	c.Bool(&j.Existed)
}

// fills returns the hidden table that the job writes.
func (j *job) fills() shard.Table { return shard.FirstHidden + shard.Table(j.ID) }

// rest returns the keys that the job has yet to process.
func (j *job) rest(t record) shard.Span {
	return shard.Span{From: t.rows().Key(j.cursor).Next(), To: t.rows().Span().To}
}

func (j *job) advance(past shard.Key) { j.cursor, j.Done = past.Name(), j.Done+1 }

func (j *job) save(tx *strong.Tx) error {
	return tx.Put(rowFor(runningJobs, j.fills()), codec.Encode(j.code))
}

// finish moves the job into its table's history. The caller updates the layout.
func (j *job) finish(tx *strong.Tx, t record, failure error) error {
	if j.State, j.cursor = kv.JobDone, ""; failure != nil {
		text := failure.Error()
		j.State, j.Code, j.Message = kv.JobFailed, kv.JobCode(failure), strings.ToValidUTF8(text[:min(len(text), maxMessageBytes)], "")
	}
	var h history
	_, err := load(tx, rowFor(jobHistories, t.number), h.code)
	h = append(h[max(len(h)-historyJobs+1, 0):], *j)
	return cmp.Or(err, tx.Put(rowFor(jobHistories, t.number), codec.Encode(h.code)), deleteJob(tx, j.fills()))
}

// history is a table's finished jobs, in the order in which they finished.
type history []job

func (h *history) code(c *codec.Coder) {
	c.Format(format)
	codec.List(c, (*[]job)(h), (*job).code)
}

// rowFor returns the key of the row of an internal table that is about another table. Such keys
// sort by the other table's number.
func rowFor(internal, about shard.Table) shard.Key { return internal.Key(string(about.Key(""))) }

func deleteJob(tx *strong.Tx, fills shard.Table) error {
	return cmp.Or(tx.Delete(rowFor(runningJobs, fills)), tx.Delete(rowFor(jobArgs, fills)))
}

// running returns the hidden tables that the table's jobs are filling.
func (l *layout) running() (all []shard.Table) {
	for _, x := range l.indexes {
		if !x.isReady {
			all = append(all, x.table)
		}
	}
	if l.transform != 0 {
		all = append(all, l.transform)
	}
	return all
}

// forgetJobs deletes the jobs of a table that is being dropped.
func forgetJobs(tx *strong.Tx, t record) error {
	err := tx.Delete(rowFor(jobHistories, t.number))
	for _, fills := range t.running() {
		err = cmp.Or(err, deleteJob(tx, fills))
	}
	return err
}

// failJob stops a running job, and gives up what it has written.
func failJob(tx *strong.Tx, t record, fills shard.Table, cause error) (j job, err error) {
	if _, err = load(tx, rowFor(runningJobs, fills), j.code); err != nil {
		return j, err
	}
	if j.Kind == kv.IndexJob {
		err = removeIndex(tx, t, j.Field)
	} else {
		err = abandonTransform(tx, t)
	}
	err = cmp.Or(err, j.finish(tx, t, cause))
	return j, err
}

// errBusy refuses a change of the layout that has to wait for a job.
func errBusy(t record) error {
	if t.transform != 0 {
		return reword.As("the table is being transformed: wait for that, or stop it with 'kvnode table transform "+t.name+" --cancel'", kv.ErrLocked)
	}
	return reword.As("an index of the table is being built: wait until 'kvnode table info "+t.name+"' shows it as ready", kv.ErrLocked)
}

// jobs describes the running and finished jobs of a table with that many keys.
func (r *record) jobs(view *shard.View, keys int) (all []kv.Job, _ error) {
	var h history
	_, err := load(view, rowFor(jobHistories, r.number), h.code)
	for _, fills := range r.running() {
		var j job
		_, unreadable := load(view, rowFor(runningJobs, fills), j.code)
		h, err = append(h, j), cmp.Or(err, unreadable)
	}
	for _, j := range h {
		if j.Total = j.Done; j.State != kv.JobDone {
			j.Total = max(j.Done, keys)
		}
		all = append(all, j.Job)
	}
	slices.SortFunc(all, func(a, b kv.Job) int { return cmp.Compare(a.ID, b.ID) })
	return all, err
}

// awaitJob is kv.AwaitJob on the node's own clock. It gives up when no majority is reachable.
func (s *Store) awaitJob(ctx context.Context, j kv.Job) error {
	changes := strong.NewWatch(published.Key(j.Table).Span())
	for j.State == kv.JobRunning {
		if _, err := s.awaitRecord(ctx, j.Table, changes, strong.DefaultTimeout); err != nil {
			return err
		}
		info, err := s.Table(ctx, j.Table)
		i := slices.IndexFunc(info.Jobs, func(other kv.Job) bool { return other.ID == j.ID })
		if i < 0 {
			return cmp.Or(err, kv.ErrOutcomeUnknown)
		}
		j = info.Jobs[i]
	}
	return j.Err()
}

// StepJobs takes one step in the oldest running job of each table, and reports whether any has
// succeeded, so that it is worth calling again at once. At least one node must call it regularly.
// When there are no jobs, it contacts no other node. Transforms find their command in source.
func (s *Store) StepJobs(ctx context.Context, source functions.Source) (hasProgressed bool, err error) {
	jobs, err := s.oldestJobs(ctx)
	for _, j := range jobs {
		failure := s.step(ctx, source, j)
		if kv.JobCode(failure) != "" {
			failure = s.fail(ctx, j, failure)
		}
		if failure == nil {
			hasProgressed = true
		} else if err == nil {
			err = fmt.Errorf("job %d (%s) of table %s: %w", j.ID, j.Kind, j.Table, failure)
		}
	}
	return hasProgressed, err
}

// oldestJobs returns the oldest running job of each table in the local replica.
func (s *Store) oldestJobs(ctx context.Context) (jobs []job, err error) {
	seen := map[string]bool{}
	err = s.eachRunningJob(ctx, func(_ *shard.View, j job) error {
		if !seen[j.Table] {
			jobs, seen[j.Table] = append(jobs, j), true
		}
		return nil
	})
	return jobs, err
}

// JobBacklog returns the number of running jobs in the local replica, and an estimate of the keys
// that they have yet to process.
func (s *Store) JobBacklog(ctx context.Context) (jobs, keys int, err error) {
	err = s.eachRunningJob(ctx, func(view *shard.View, j job) error {
		t, err := s.liveRecord(view, j.Table)
		if err != nil {
			return err
		}
		size, err := view.Size(t.rows())
		jobs, keys = jobs+1, keys+max(int(size.Keys)-j.Done, 0)
		return err
	})
	return jobs, keys, err
}

// eachRunningJob visits the running jobs in the local replica, oldest first.
func (s *Store) eachRunningJob(ctx context.Context, visit func(*shard.View, job) error) error {
	view, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer view.Close()
	unreadable := scanTable(view, runningJobs, func(e shard.Entry) bool {
		var j job
		if err = decode(e, j.code); err == nil {
			err = visit(view, j)
		}
		return err == nil
	})
	return cmp.Or(unreadable, err)
}

func (s *Store) step(ctx context.Context, source functions.Source, j job) error {
	if j.Kind == kv.IndexJob {
		return s.continueJob(ctx, j, (*Tx).buildStep)
	}
	return s.transformStep(ctx, source, j)
}

// fail stops a job whose step has failed permanently.
func (s *Store) fail(ctx context.Context, j job, cause error) error {
	undone := "the index was dropped"
	if j.Kind == kv.TransformJob {
		undone = "the table is unchanged"
	}
	return s.continueJob(ctx, j, func(tx *Tx, t record, j *job) (err error) {
		*j, err = failJob(tx.raw, t, j.fills(), fmt.Errorf("%s: %w", undone, cause))
		return err
	})
}

// continueJob runs a transaction for a job, provided that the job is still in the given state.
func (s *Store) continueJob(ctx context.Context, expected job, do func(*Tx, record, *job) error) error {
	var j job
	_, err := s.transactBy(ctx, s.optimistic(), nil, func(tx *Tx, _ *outcome) error {
		j = job{}
		if _, err := load(tx.raw, rowFor(runningJobs, expected.fills()), j.code); err != nil || j != expected {
			return err
		}
		t, err := tx.table(j.Table)
		if err != nil {
			return err
		}
		return do(tx, t, &j)
	})
	if err == nil && s.observer != nil && (j.State == kv.JobDone || j.State == kv.JobFailed) {
		s.observer.JobFinished(j.Job)
	}
	return err
}

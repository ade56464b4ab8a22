package tables

// Transforms.
//
// A transform rewrites all values of a table with a plugin's command, or none of them:
//
//  1. One transaction marks the table as read-only in its layout, and starts a job (job.go) with
//     the argument and the module's hash.
//  2. Each step runs the command on the next keys, and writes the results and their index rows into
//     new hidden tables. Rewriting in place could not be undone after a later failure.
//  3. The last step switches the layout to those tables, which makes the table writable again.
//
// A failure or a cancellation gives up the new tables instead. Readers use the old ones until the
// switch, and never wait. Writers wait for either end. Allowing writes would need a catch-up that
// may never finish, and clients could not know which format to write.
//
// Since the old rows cannot change, the command runs outside of any transaction, and a step does not
// depend on them. They may expire, but the new rows expire no later.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// maxStepTime is how long a step keeps starting on more keys, so that a slow command does not hold
// up the jobs of other tables.
const maxStepTime = 200 * time.Millisecond

// Transform starts a transform; see [kv.Transformer]. The caller must have checked its limits. Some
// node must call [Store.StepJobs] for it to run.
func (s *Store) Transform(ctx context.Context, source functions.Source, table string, tr kv.Transform) (kv.Job, error) {
	if err := awaitRaise(ctx, "transforms", (*shard.View).AllowsHiddenTables, s.data); err != nil {
		return kv.Job{}, err
	}
	// As in CallCommand, this error must not hide a receipt.
	fn, unavailable := source.Find(ctx, tr.Plugin, functions.Command)
	return s.changeLayout(ctx, table, request{"transform", []byte(tr.Plugin), tr.Arg}, func(tx *strong.Tx, t record) (j job, err error) {
		switch {
		case unavailable != nil:
			return j, unavailable
		case len(t.running()) > 0:
			return j, errBusy(t)
		}
		t.transform, err = newHiddenTables(tx, 1+len(t.indexes))
		j = newJob(t, t.transform, kv.Job{Kind: kv.TransformJob, Plugin: tr.Plugin, SHA256: fn.SHA256()})
		return j, cmp.Or(err, t.save(tx), j.save(tx), tx.Put(rowFor(jobArgs, t.transform), tr.Arg))
	})
}

// CancelTransform abandons a transform; see [kv.Transformer].
func (s *Store) CancelTransform(ctx context.Context, table string) error {
	_, err := s.changeLayout(ctx, table, request{"cancel transform"}, func(tx *strong.Tx, t record) (job, error) {
		if t.transform == 0 {
			return job{}, kv.ErrNoTransform
		}
		return failJob(tx, t, t.transform, reword.As("the table is unchanged: the transform was cancelled", kv.ErrCancelled))
	})
	return err
}

func abandonTransform(tx *strong.Tx, t record) error {
	next := t.transformed()
	t.transform = 0
	return cmp.Or(abandon(tx, next.storage()...), t.save(tx))
}

// transformStep transforms the next keys, or completes the transform if there are none.
func (s *Store) transformStep(ctx context.Context, source functions.Source, j job) error {
	results, err := s.nextResults(ctx, source, j)
	if err != nil {
		return err
	}
	var key string
	err = s.continueJob(ctx, j, func(tx *Tx, t record, j *job) error {
		next := t.transformed()
		if len(results) == 0 {
			return cmp.Or(abandon(tx.raw, t.storage()...), next.save(tx.raw), j.finish(tx.raw, t, nil))
		}
		for i := 0; i < len(results) && tx.hasRoom(next); i++ {
			if key = results[i].Key.Name(); !results[i].Delete {
				if err := tx.apply(next, results[i]); err != nil {
					return err
				}
			}
			j.advance(results[i].Key)
		}
		return j.save(tx.raw)
	})
	if errors.Is(err, shard.ErrTooLarge) || errors.Is(err, kv.ErrValueTooLarge) {
		return fmt.Errorf("key %.64q: %w", key, err)
	}
	return err
}

// nextResults runs the command on the next keys in the local replica, and returns the writes to the
// new table. Only the first may take them over stepBytes.
func (s *Store) nextResults(ctx context.Context, source functions.Source, j job) (results []shard.Write, _ error) {
	run, entries, err := s.readStep(ctx, j)
	if err != nil || len(entries) == 0 {
		return nil, err
	}
	if run.fn, err = j.findCommand(ctx, source); err != nil {
		return nil, fmt.Errorf("plugin %.128q: %w", j.Plugin, err)
	}
	began, bytes := s.clock.Now(), 0
	for _, e := range entries {
		w, err := run.transformKey(ctx, e)
		if err != nil {
			return nil, fmt.Errorf("key %.64q: %w", e.Key.Name(), err)
		}
		if bytes += len(w.Value); len(results) > 0 && bytes > stepBytes {
			break
		}
		if results = append(results, w); s.clock.Now()-began >= maxStepTime {
			break
		}
	}
	return results, nil
}

// findCommand returns the command of the module that a transform was started with. It keeps the
// plugin's name, since the same module may be installed under another one with other limits.
//
// A module that this node will never be able to run counts as missing. That fails the job, which
// would otherwise keep the table read-only indefinitely.
func (j *job) findCommand(ctx context.Context, source functions.Source) (functions.Function, error) {
	plugin := j.SHA256
	if name, _, _ := strings.Cut(j.Plugin, "@"); !strings.HasPrefix(j.SHA256, strings.ToLower(name)) {
		plugin = name + "@" + j.SHA256
	}
	ctx, cancel := withDefaultTimeout(ctx) // the jobs of other tables wait meanwhile
	defer cancel()
	fn, err := source.Find(ctx, plugin, functions.Command)
	if errors.Is(err, kv.ErrBadModule) || errors.Is(err, kv.ErrUnsupported) {
		err = reword.As("the leader cannot run it: "+err.Error(), kv.ErrNoPlugin)
	}
	return fn, err
}

// readStep reads what the next step of a transform needs from the local replica.
func (s *Store) readStep(ctx context.Context, j job) (transformer, []shard.Entry, error) {
	run := transformer{store: s, checked: s.clock.Now()}
	view, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return run, nil, err
	}
	defer view.Close()
	if run.table, err = s.usable(view, j.Table); err != nil || run.table.transform != j.fills() {
		return run, nil, cmp.Or(err, kv.ErrNoTransform)
	}
	arg, err := view.Get(rowFor(jobArgs, j.fills()))
	if run.arg = arg.Value; err != nil {
		return run, nil, err
	}
	entries, err := nextEntries(view, j.rest(run.table))
	return run, entries, err
}

// transformer runs the command of a transform.
type transformer struct {
	store *Store
	table record
	fn    functions.Function
	arg   []byte
	// checked is when the transform was last seen to be running.
	checked time.Duration
}

// checkRunning returns kv.ErrNoTransform soon after the transform has ended. A step cannot stop
// within a key, and the values of a bag could keep the command running long after a cancellation.
func (tr *transformer) checkRunning(ctx context.Context) error {
	now := tr.store.clock.Now()
	if now-tr.checked < maxStepTime {
		return nil
	}
	tr.checked = now
	view, _, err := tr.store.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer view.Close()
	if t, err := tr.store.usable(view, tr.table.name); err != nil || t.transform != tr.table.transform {
		return cmp.Or(err, kv.ErrNoTransform)
	}
	return nil
}

// transformKey returns the write of an entry's key in the new table. It is a delete if the command
// has deleted every value.
func (tr *transformer) transformKey(ctx context.Context, e shard.Entry) (shard.Write, error) {
	w := shard.Write{Key: tr.table.transform.Key(e.Key.Name()), Ends: e.Ends, RecordsPrevious: tr.table.options.WatchPrevious}
	var values [][]byte
	bytes := 0
	for value := range tr.table.values(e.Value) {
		result, err := tr.run(ctx, e, value)
		if err != nil {
			return w, err
		}
		if result.Action == functions.SetWithTTL {
			w.TTL, w.Ends = tr.expiry(e.Ends, result.TTL)
		}
		if result.Action != functions.Delete {
			values, bytes = append(values, result.Value), bytes+len(result.Value)
		}
		if bytes > kv.MaxValueBytes {
			return w, kv.ErrValueTooLarge
		}
	}
	switch {
	case len(values) == 0:
		w.Delete = true
	case tr.table.hasManyValues():
		w.Value = bag.Add(nil, values...)
	default:
		w.Value = values[0]
	}
	return w, nil
}

// expiry returns the TTL and Ends of a key whose time to live the command has set to ttl, where 0
// means forever. It never postpones the old expiry time. Otherwise a key that expires during the
// transform would come back at its end, even if a client has cleared the table meanwhile.
func (tr *transformer) expiry(old shard.Time, ttl time.Duration) (time.Duration, shard.Time) {
	if old == 0 || ttl == 0 {
		return ttl, old
	}
	return 0, min(old, tr.store.clock.shardTime()+shard.Time(ttl))
}

// run runs the command on one value of an entry. If the command keeps the value, the result has it.
func (tr *transformer) run(ctx context.Context, e shard.Entry, value []byte) (functions.Write, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	if err := tr.checkRunning(ctx); err != nil {
		return functions.Write{}, err
	}
	e.Value = value
	output, err := tr.fn.Run(ctx, tr.store.input(tr.arg, []row{{Entry: e, exists: true}}))
	switch {
	case err != nil:
		return functions.Write{}, err
	case output.Writes[0].Action == functions.Keep:
		return functions.Write{Value: value}, nil
	}
	return output.Writes[0], nil
}

// readOnlyError aborts a transaction that writes to a table during its transform.
type readOnlyError struct{ table string }

func (e *readOnlyError) Error() string {
	return fmt.Sprintf("locked: table %s is read-only until its transform has finished: try again, or see 'kvnode table info %[1]s'", e.table)
}

func (*readOnlyError) Unwrap() error { return kv.ErrLocked }

// awaitWritable reports whether a transaction that began at the given time and failed with err
// should run again. That is so if it met a transform that ends before its deadline.
func (s *Store) awaitWritable(ctx context.Context, began time.Duration, err error) bool {
	readOnly, ok := errors.AsType[*readOnlyError](err)
	if !ok || s.scope != nil { // a sharded table waits by routing the request again
		return false
	}
	end := began + strong.DefaultTimeout
	if deadline, ok := ctx.Deadline(); ok {
		end = s.clock.Now() + time.Until(deadline)
	}
	for changes := strong.NewWatch(published.Key(readOnly.table).Span()); s.clock.Now() < end; {
		t, err := s.awaitRecord(ctx, readOnly.table, changes, end-s.clock.Now())
		if err != nil || t.transform == 0 {
			return err == nil || errors.Is(err, kv.ErrNoTable)
		}
	}
	return false
}

package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// waitDescription is the part of the help that the commands which start a job share.
const waitDescription = "The command waits for the result, however long that takes; --timeout applies only while no node responds. The " +
	"cluster continues the work if the command is interrupted, and 'kvnode table info' shows its progress."

// reconnectPause is the time between two attempts to reach a node while waiting for a job.
const reconnectPause = 250 * time.Millisecond

func noWaitFlag() cli.Flag {
	return &cli.BoolFlag{Name: "no-wait", Usage: "return as soon as the work has started"}
}

// jobRequest describes an index build or a transform that a command is about to start.
type jobRequest struct {
	table string
	// step names the job in messages, and stop is the command line that stops it.
	step, stop string
	start      func(context.Context, *rest.Client) (kv.Job, error)
}

// runJob starts a job, waits for it unless --no-wait is set, and prints its state.
func (sh *commands) runJob(c *cli.Context, r jobRequest) error {
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		starting, cancel := shell.WithTimeout(ctx, c)
		defer cancel()
		job, err := r.start(starting, client)
		if err != nil {
			return r.startError(err)
		}
		if job.Existed && !sh.JSON {
			sh.Notef("%s already existed", r.step)
		}
		if !c.Bool("no-wait") {
			if job, err = sh.awaitJob(ctx, c, client, job); err != nil {
				return r.waitError(job, err)
			}
		}
		switch {
		case sh.JSON:
			return sh.Show(c, job, nil)
		case job.State == kv.JobRunning:
			sh.Notef("%s is running: %s", r.step, r.followHint())
		case !job.Existed || job.Done > 0:
			sh.Notef("%s: done, %s", r.step, shell.Plural(job.Done, "key"))
			sh.noteEmptyIndexes(ctx, c, client, job)
		}
		return nil
	})
}

// noteEmptyIndexes names the indexes that a finished job has left without rows although the table
// has keys. The field is then probably misspelled or renamed, and a unique index checks nothing.
func (sh *commands) noteEmptyIndexes(ctx context.Context, c *cli.Context, client *rest.Client, job kv.Job) {
	ctx, cancel := shell.WithTimeout(ctx, c)
	defer cancel()
	info, err := client.Table(ctx, job.Table)
	if err != nil || job.Done == 0 { // the job has succeeded even if this request fails
		return
	}
	for _, x := range info.Indexes {
		if x.Ready && x.Rows == 0 && (job.Kind == kv.TransformJob || x.Field == job.Field) {
			sh.Notef("index %s is empty: no value is a JSON object with a string, number, boolean or null in that field; "+
				"if the field has another name, drop this index and add one on that name; %s", shell.Quoted(x.Field), arrayHint(x.Index))
		}
	}
}

// arrayHint says how an array may be the reason why an index is empty.
func arrayHint(x kv.Index) string {
	switch isNested := strings.Contains(x.Field, "."); {
	case isNested && x.Each:
		return "a field cannot lead into an array: store the values in an array of their own, and index that"
	case isNested:
		return "a field cannot lead into an array, and one that ends at an array needs --each"
	case x.Each:
		return "--each skips elements that are objects or arrays"
	default:
		return "an array needs --each"
	}
}

// awaitJob waits for a job, with a progress bar.
func (sh *commands) awaitJob(ctx context.Context, c *cli.Context, client *rest.Client, job kv.Job) (kv.Job, error) {
	what := "transforming"
	if job.Kind == kv.IndexJob {
		what = "indexing"
	}
	bar, hasTotal := sh.NewCounter(what, 0), false
	defer func() { bar.Stop() }()
	return awaitWithRetries(ctx, client, job, c.Duration("timeout"), func(j kv.Job) {
		if !hasTotal && j.Total > 0 { // the response that starts a job has no total
			bar.Stop()
			bar, hasTotal = sh.NewCounter(what, j.Total), true
		}
		bar.Set(j.Done)
	})
}

func (r jobRequest) followHint() string {
	return fmt.Sprintf("see its progress with `kvnode table info %s`, or stop it with `%s`", shell.QuoteArg(r.table), r.stop)
}

// startError explains a failure of the request that starts the job.
func (r jobRequest) startError(err error) error {
	isInDoubt := slices.Contains([]string{"outcome_unknown", "peer_failed", "deadline_exceeded", "canceled"}, rest.ProblemOf(err).Code)
	if isInDoubt || errors.Is(err, rest.ErrNotRepeated) {
		return &shell.KeyError{Step: r.step, Hint: "it may have started: " + r.followHint(), Err: err}
	}
	return shell.StepError(r.step, err)
}

// waitError explains why a job has failed, or why the command has stopped waiting for it.
func (r jobRequest) waitError(job kv.Job, err error) error {
	failed := &shell.KeyError{Step: r.step, Err: err}
	switch {
	case errors.Is(err, kv.ErrNoTable):
		return shell.StepError(r.step, err)
	case errors.Is(err, kv.ErrOutcomeUnknown): // a table lists all its running jobs
		failed.Hint = "the job is no longer running, probably because the table was dropped or replaced: check the table, and repeat the command if needed"
	case job.State == kv.JobRunning:
		if errors.Is(err, context.Canceled) {
			failed.Err = reword.As("stopped waiting", err)
		}
		failed.Hint = "the job continues in the cluster: " + r.followHint()
	case errors.Is(err, kv.ErrCancelled):
	case errors.Is(err, kv.ErrTrapped):
		failed.Hint = "'kvnode plugin logs' at the leader shows what the function printed"
	default:
		failed.Hint = "once the cause is fixed, repeat the command"
	}
	return failed
}

// awaitWithRetries is Client.AwaitJob, but keeps trying for a time while no node responds, so that the
// wait survives the restart of a node. A limit of 0 means forever.
func awaitWithRetries(ctx context.Context, client *rest.Client, job kv.Job, limit time.Duration, progress func(kv.Job)) (_ kv.Job, err error) {
	var failingSince time.Time
	for {
		looks := 0
		job, err = client.AwaitJob(ctx, job, func(j kv.Job) {
			looks++
			progress(j)
		})
		if err == nil || !slices.Contains([]string{"unreachable", "closed", "peer_failed", "deadline_exceeded"}, rest.ProblemOf(err).Code) {
			return job, err
		}
		if looks > 1 || failingSince.IsZero() { // only the last look has failed
			failingSince = time.Now()
		}
		if limit > 0 && time.Since(failingSince) >= limit {
			return job, err
		}
		if !wait.Sleep(ctx, reconnectPause) {
			return job, ctx.Err()
		}
	}
}

func progressOf(j kv.Job) string {
	return fmt.Sprintf("%d of %s", j.Done, shell.Plural(max(j.Total, j.Done), "key"))
}

// fillJobs writes the rows of 'table info' for a running transform, for the last job if it has
// succeeded, and for the last failure.
func fillJobs(w *shell.TableWriter, jobs []kv.Job) {
	var done, failure string
	for _, j := range jobs {
		name := "index " + shell.Cell(j.Field)
		if j.Kind == kv.TransformJob {
			name = "transform with " + shell.Cell(j.Plugin)
		}
		switch j.State {
		case kv.JobRunning:
			if j.Kind == kv.TransformJob {
				w.Row("read-only", name+": running, "+progressOf(j))
			}
		case kv.JobDone:
			done = name + ": done, " + shell.Plural(j.Done, "key")
		case kv.JobFailed:
			done, failure = "", name+": "+j.Message
		}
	}
	w.OptionalRow("last job", done)
	w.OptionalRow("last failure", failure)
}

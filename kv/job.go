package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
)

// Transformer is a Store that can rewrite all values of a strong table atomically. On any other
// kind of table its methods return ErrUnsupported.
type Transformer interface {
	// Transform starts a job that runs a plugin's command on every key, or on every value of a bag,
	// without waiting; see [AwaitJob]. Either all results replace the table's values at once, or
	// nothing changes.
	//
	// The table is read-only until the job has finished: writes wait, and fail with ErrLocked at
	// their deadline. Afterwards all keys have new versions, and watches end with ErrCompacted.
	// Errors: ErrBadCall, ErrNoPlugin, ErrOldMembers, and ErrLocked while the table has another job.
	Transform(ctx context.Context, table string, t Transform) (Job, error)
	// CancelTransform abandons a table's transform, which leaves the table as it was. It returns
	// ErrNoTransform if none is running.
	CancelTransform(ctx context.Context, table string) error
}

// Transform names the command of a transform. Its fields are those of a [FunctionCall].
type Transform struct {
	Plugin string
	Arg    []byte
}

// JobKind says what a job does.
type JobKind string

// The kinds of job.
const (
	IndexJob     JobKind = "index"
	TransformJob JobKind = "transform"
)

// JobState is the state of a job.
type JobState string

// The states of a job.
const (
	// JobRunning includes a build that waits for an earlier one on the same table.
	JobRunning JobState = "running"
	JobDone    JobState = "done"
	// JobFailed means that the table is as it was before the job. A cancelled job has failed.
	JobFailed JobState = "failed"
)

// Job describes an index build or a transform. The cluster runs it in the background, so it
// survives its client and the loss of any minority of the voters. The index of an eventual table is
// built by each node for itself.
type Job struct {
	Table string `json:"table"`
	// ID is greater than that of every earlier job.
	ID    uint64   `json:"id"`
	Kind  JobKind  `json:"kind"`
	State JobState `json:"state"`
	// Field is the index of a build.
	Field string `json:"field,omitempty"`
	// Plugin is the plugin of a transform as it was named, and SHA256 the module that runs.
	Plugin string `json:"plugin,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
	// Done counts the keys that the job has processed. Total estimates how many it will be in all.
	Done  int `json:"done"`
	Total int `json:"total"`
	// Code and Message say why the job has failed; see [Job.Err].
	Code    string `json:"code,omitempty"`
	Message string `json:"message,omitempty"`
	// Existed is set by AddIndex if an equal index was there already.
	Existed bool `json:"existed,omitempty"`
}

type jobCause struct {
	code string
	err  error
}

// jobCauses lists the errors with which a job can fail. Their codes are stored on disk.
func jobCauses() []jobCause {
	return []jobCause{
		{"cancelled", ErrCancelled},
		{"duplicate", ErrDuplicate},
		{"refused", ErrRefused},
		{"trapped", ErrTrapped},
		{"no_plugin", ErrNoPlugin},
		{"txn_too_large", ErrTxnTooLarge},
		{"value_too_large", ErrValueTooLarge},
		{"disk_full", ErrDiskFull},
	}
}

// Err returns the error of a failed job, and otherwise nil. It wraps ErrCancelled, ErrDuplicate,
// ErrRefused, ErrTrapped, ErrNoPlugin, ErrTxnTooLarge, ErrValueTooLarge or ErrDiskFull.
func (j Job) Err() error {
	if j.State != JobFailed {
		return nil
	}
	for _, c := range jobCauses() {
		if c.code == j.Code {
			return reword.As(j.Message, c.err)
		}
	}
	return errors.New(j.Message)
}

// JobCode returns the Code of a job that fails with an error, or "" if the error does not fail jobs.
func JobCode(err error) string {
	for _, c := range jobCauses() {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	return ""
}

// TableDescriber is the part of a [Store] that [AwaitJob] needs.
type TableDescriber interface {
	Table(ctx context.Context, name string) (TableInfo, error)
}

// maxJobPause is the longest time between two looks at a job.
const maxJobPause = 250 * time.Millisecond

// AwaitJob waits until a job has finished, and returns its final state and [Job.Err]. It calls
// progress, unless that is nil, whenever it has looked at the running job. It keeps waiting while
// the cluster elects a leader or lacks a majority. If ctx is done first, the job continues.
func AwaitJob(ctx context.Context, s TableDescriber, job Job, progress func(Job)) (Job, error) {
	ctx = WithCallOptions(ctx, CallOptions{})
	const firstPause = 5 * time.Millisecond
	for pause := firstPause; job.State == JobRunning; pause = wait.NextPause(pause, firstPause, maxJobPause) {
		if progress != nil {
			progress(job)
		}
		if !wait.Sleep(ctx, pause) {
			return job, ctx.Err()
		}
		info, err := s.Table(ctx, job.Table)
		if errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrNotReady) || errors.Is(err, ErrOverloaded) {
			continue
		}
		if err != nil {
			return job, err
		}
		i := findJob(info, job)
		if i < 0 {
			return job, fmt.Errorf("%w (table %s no longer lists job %d: see 'kvnode table info')", ErrOutcomeUnknown, job.Table, job.ID)
		}
		info.Jobs[i].Existed = job.Existed
		job = info.Jobs[i]
	}
	return job, job.Err()
}

// findJob returns the index of a job in its table's list, or -1.
func findJob(info TableInfo, job Job) int {
	if info.Options.Consistency != Strong && job.Kind == IndexJob { // two nodes may have added the index at once
		return slices.IndexFunc(info.Jobs, func(j Job) bool { return j.Field == job.Field })
	}
	return slices.IndexFunc(info.Jobs, func(j Job) bool { return j.ID == job.ID })
}

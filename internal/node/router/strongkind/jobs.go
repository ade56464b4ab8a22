package strongkind

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// statsTimeout bounds the reads of statistics, so that a stalled disk does not hold up a scrape.
const statsTimeout = time.Second

// JobStats describes index builds and transforms.
type JobStats struct {
	// Running counts the cluster's running jobs, and RemainingKeys estimates the keys that they have
	// yet to process. Both are 0 at a node without a working replica.
	Running, RemainingKeys int
	// Done and Failed count the jobs that this node has finished, as the leader.
	Done, Failed uint64
}

// JobStats reads only the local replica.
func (k *Kind) JobStats(ctx context.Context) JobStats {
	s := JobStats{Done: k.jobsDone.Load(), Failed: k.jobsFailed.Load()}
	if m := k.slot.Member(); m != nil {
		ctx, cancel := context.WithTimeout(ctx, statsTimeout)
		defer cancel()
		s.Running, s.RemainingKeys, _ = m.JobBacklog(ctx) // Health reports a replica that cannot be read
	}
	return s
}

// jobFinished counts and logs a job that this node has completed or failed.
func (k *Kind) jobFinished(j kv.Job) {
	log := k.cfg.Logger.With("node", k.cfg.Name, "table", j.Table, "job", j.ID, "kind", string(j.Kind), "keys", j.Done)
	if j.Kind == kv.IndexJob {
		log = log.With("field", j.Field)
	} else {
		log = log.With("plugin", j.Plugin)
	}
	if j.State == kv.JobFailed {
		k.jobsFailed.Add(1)
		log.Warn("job failed", "error", j.Message)
		return
	}
	k.jobsDone.Add(1)
	log.Info("job done")
}

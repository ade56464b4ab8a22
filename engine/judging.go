package engine

import (
	"context"

	"github.com/kvnode/kvnode/engine/replica"
)

// look is what a reader sees of a key's siblings, given as the table shows them. It may run the handler, in the caller's goroutine and with no lock held.
func (g *ground) look(ctx context.Context, t *table, key string, versions []replica.Version) (view, *judged) {
	distinct := collapse(versions)
	switch len(distinct) {
	case 0:
		return view{state: Single, absent: true}, nil
	case 1:
		return view{state: Single, value: distinct[0].Value}, nil
	}
	job, have := g.job(t, key, versions)
	if !have {
		return policyView(distinct, t.options.Unresolved), nil
	}
	if v, ok := g.loader.cached(job); ok {
		return v, nil
	}
	if job.handler.Disabled {
		return latest(distinct, Disabled, job.handler.WhyDisabled()), nil
	}
	if q, ok := g.space.quarantined(job); ok {
		return latest(distinct, Quarantined, q.Reason), nil
	}
	return g.run(ctx, job)
}

// job is the run of the handler in force on siblings, given in canonical order. Without a handler, the job has the zero record.
func (g *ground) job(t *table, key string, versions []replica.Version) (job Job, have bool) {
	rec, have := g.space.handler(t)
	return Job{
		t: t, key: key, versions: collapse(versions), siblings: siblingsHash(versions), origin: g.space.originOf(versions), handler: rec,
		record: t.views.record.of(rec, func() string { return rec.ID(g.codec.Codec) }),
	}, have
}

// run judges in the caller's goroutine. What has to reach the step comes back too: a trap at a reader quarantines without a restart.
func (g *ground) run(ctx context.Context, job Job) (view, *judged) {
	g.space.runs.byReaders.Add(1)
	v, err := g.runCounted(ctx, job)
	if trap, ok := asTrap(err); ok {
		return latest(job.versions, Quarantined, trap.Reason), &judged{job: job, err: err, reader: true}
	}
	if err != nil {
		return latest(job.versions, Unavailable, err.Error()), nil
	}
	g.noteVerdict(job, v)
	return v, nil
}

// runCounted runs a handler, in the caller's goroutine, and counts what came of it.
func (g *ground) runCounted(ctx context.Context, job Job) (view, error) {
	v, err := g.loader.run(ctx, job)
	g.space.runs.add(job.handler.SHA256, runOf(v, err))
	return v, err
}

// noteVerdict puts a verdict into the journal.
func (g *ground) noteVerdict(job Job, v view) {
	g.journal.noteOf(job.versions, withOrigin(Conflict{
		ID: job.conflict(), Table: job.t.name, Key: job.key,
		State: v.state, Verdict: v.verdict, Value: v.value, Reason: v.reason, Plugin: job.handler.Plugin, SHA256: job.handler.SHA256, Fuel: v.fuel,
		Took: v.took, Time: g.cfg.Now().UTC(),
	}, job.origin))
}

func publicVersions(versions []replica.Version) []Version {
	out := make([]Version, len(versions))
	for i, v := range versions {
		out[i] = publicVersion(v)
	}
	return out
}

func publicVersion(v replica.Version) Version {
	return Version{Value: v.Value, Stamp: v.Stamp, Time: v.Stamp.Time().UTC(), Actor: v.Dot.Actor, Dot: v.Dot.String(), Deleted: v.Deleted, Expires: timeOf(v.Ends)}
}

package engine

import (
	"bytes"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

// A rebased write leaves no conflict for the merger to find, and in a table with a check, that is every late write. So the
// node that has stored such a write runs the shadow on its merge, in the background.

const (
	// maxShadowedBytes bounds shadowedBytes, the size of the runs in progress.
	// Further rebases are not compared, so a slow shadow delays nobody.
	maxShadowedBytes = 16 << 20
	// shadowedRunBytes is what a run counts for besides its values.
	shadowedRunBytes = 256 << 10
)

// prepareShadow notes the table's shadow, if it has one. Its run outlasts the request, so the caller's values are copied.
func (x *examination) prepareShadow() {
	rec, hasShadow := x.engine.shared.store.shadow(x.t)
	if !hasShadow || x.request.isForShadow {
		return
	}
	x.shadow = &rec
	x.sent.Value = bytes.Clone(x.sent.Value)
	x.base.Bytes = bytes.Clone(x.base.Bytes)
}

// showMergeToShadow is called after the commit, since a refused write is merged with nothing.
func (x *examination) showMergeToShadow() {
	if x.shadow != nil && !x.shadow.DecidesAlike(x.job.handler) {
		x.engine.shared.notify(rebaseCommitted{job: x.job, live: x.result, shadow: *x.shadow})
	}
}

// rebaseCommitted is the input that starts such a run.
type rebaseCommitted struct {
	job    Job
	live   view
	shadow catalogue.Handler
}

func (e rebaseCommitted) apply(core *Core) {
	c, job := &core.conflicts, e.job
	if c.shadowedBytes >= maxShadowedBytes {
		return
	}
	c.shadowedBytes += shadowedSize(job)
	job.handler, job.record = e.shadow, c.shadowID(e.shadow)
	c.do(ShadowConflict{Job: job, live: e.live})
}

// shadowedSize counts the two sides twice, which allows for the base and the result.
func shadowedSize(job Job) int {
	return shadowedRunBytes + 2*(len(job.versions[0].Value)+len(job.versions[1].Value))
}

func (c *conflictManager) onShadowOfRebaseFinished(e shadowFinished) {
	c.shadowedBytes -= shadowedSize(e.job)
	if _, isTrap := asTrap(e.err); e.err == nil || isTrap { // health reports a module that does not load
		c.reportComparison(e)
	}
}

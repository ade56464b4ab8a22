package sim

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
)

// A device keeps the writes that are delivered without a majority. With each sync it asks its core about them, and it
// pushes those again that are lost. Inside the fault model, each must count at the end even if its only disk was lost.

const (
	countKept   = "delivered write that a device keeps"
	countResent = "lost write that a device sends again"
)

// askAboutKept sends the device's questions to a node, and the verdicts back.
func (d *device) askAboutKept(n *node) {
	asking := d.queue
	for _, question := range asking.Kept(lost.MaxEntries) {
		d.s.transmit(func() {
			n.checkDelivered(&question, func(verdict lost.Verdict) {
				d.s.transmit(func() {
					if hasRestarted := d.queue != asking; !hasRestarted {
						d.store(d.queue.DecideKept([]lost.Entry{question}, []lost.Answer{{Verdict: verdict}}))
					}
				})
			})
		})
	}
}

// checkDelivered calls tell unless the node cannot decide.
func (n *node) checkDelivered(question *lost.Entry, tell func(lost.Verdict)) {
	if !n.isServing() {
		return
	}
	var verdict lost.Verdict
	finish := func(_ int, err error) {
		if err == nil && verdict != lost.Undecided {
			n.w.note("%s says that a kept write of %s/%s is %s", n.name, question.Table, question.Key, verdict)
			tell(verdict)
		}
	}
	waits, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		verdict, err = e.CheckDelivered(ctx, question)
		return err
	}, finish)
	if n.wake(0); !waits {
		finish(1, err)
	}
}

// keptChecks returns the checks of a request's writes, as far as they concern kept writes.
func (d *device) keptChecks(r push.Request) []push.Checks {
	all := make([]push.Checks, len(r.Writes))
	for i := range r.Writes {
		if checks := d.queue.Checks(&r.Writes[i]); checks.IsResent {
			all[i] = checks
		} else {
			all[i].After = checks.After
		}
	}
	return all
}

// noteKept records the changes of a write that the device keeps.
func (d *device) noteKept(w push.Write, changes []*change) {
	d.w.counts[countKept]++
	d.kept[w.ID()] = slices.Clip(changes)
}

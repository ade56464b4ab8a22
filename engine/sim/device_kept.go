package sim

import (
	"context"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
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

// noteKept records the changes of a write that the device keeps.
func (d *device) noteKept(w push.Write, changes []*change) {
	d.w.counts[countKept]++
	d.kept[w.ID()] = slices.Clip(changes)
}

// isBlockedAsContained reports whether a message says that somebody's edit may have brought an earlier attempt back.
func isBlockedAsContained(message string) bool {
	return strings.Contains(message, "may have brought it back")
}

// checkMayBeContained checks that a write is blocked for that reason only if the cluster has lost something.
func (s *devices) checkMayBeContained(d *device, c *change) {
	s.w.counts[countMayBeContained]++
	isTableReplaced := c.at.Table == stockTable && s.w.counts[countStockReplaced] > 0
	// A write of a separate cluster is lost to the other one until the two have met.
	if !isTableReplaced && !s.w.hasLostData() && !s.x.hasSeveralClusters() {
		s.w.fail("%s is told that %v may have been lost and brought back, although nothing was lost", d.name, c)
	}
}

// retryIfMissing follows the advice for such a write. The person waits until the cluster is whole, and looks at the key.
func (d *device) retryIfMissing(key queue.Key) {
	if !d.s.isDraining || d.core == nil {
		return
	}
	entry, err := d.s.read(d.core, key)
	switch {
	case err != nil: // the person looks again later
	case key.Table != notesTable && shown(entry).contribution(d.sent[key].changes[0].index).times > 0:
		d.discard(key)
	default:
		d.retry(key)
	}
}

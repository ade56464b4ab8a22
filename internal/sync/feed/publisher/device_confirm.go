package publisher

// A device shows its own write until the feed confirms that the copy has it. It can ask for that in a sync, but only
// once it has the answer to its push. A confirmation that follows the push by itself saves that round trip.

import (
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// maxConfirmationBytes limits the confirmations that wait for one device. It asks for any others in a sync.
const maxConfirmationBytes = 64 << 10

// confirmation has encoded Delivered sections, which are sent with the first batch that is complete up to step.
type confirmation struct {
	step     uint64
	sections []byte
	// subjects has the key of each section.
	subjects []feed.Subject
}

// Confirm sends a Delivered section in a device's feed for each of its writes that the core has. It returns without
// waiting for that, and does nothing if the user has no such feed.
func (p *Publisher) Confirm(user, id string, deliveries []push.Delivery) {
	p.mu.Lock()
	c := p.feeds[id]
	p.mu.Unlock()
	isOwnDevice := c != nil && c.client.User == user && c.device != nil
	if !isOwnDevice {
		return
	}
	var sections []byte
	var subjects []feed.Subject
	for i, isConfirmed := range p.confirm(c.client, deliveries) { // before the step is chosen
		if d := deliveries[i]; isConfirmed {
			section := feed.Section{Kind: feed.Delivered, Table: d.Table, Key: d.Key, Token: d.Context}
			sections, subjects = section.Append(sections), append(subjects, feed.Subject{Table: d.Table, Key: d.Key})
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(sections) == 0 || c.device.confirmationBytes+len(sections) > maxConfirmationBytes {
		return
	}
	c.ring.unparkLocked(c)
	c.device.confirmations = append(c.device.confirmations, confirmation{step: c.ring.step + 1, sections: sections, subjects: subjects})
	c.device.confirmationBytes += len(sections)
	signal(c.ring.urgent)
}

// confirm says which of the delivered writes the core has. Steps that begin later will read them.
func (p *Publisher) confirm(client Client, deliveries []push.Delivery) (confirmed []bool) {
	for _, d := range deliveries {
		mayRead := client.Keys(access.Read, d.Table, kv.TableOptions{}).Has(d.Key)
		// The device keeps an older entry of a paused key, which it would show in place of its write.
		isPaused := feed.Access{SpacesPaused: slices.Contains(client.PausedTables, d.Table)}.IsPaused(d.Key)
		isSettled := !mayRead || p.cfg.Devices.HasDelivery(d)
		confirmed = append(confirmed, isSettled && !isPaused)
	}
	return confirmed
}

// hasConfirmationLocked reports whether a confirmation is due with a batch. d may be nil.
func (d *device) hasConfirmationLocked(b *batch) bool {
	return d != nil && len(d.confirmations) > 0 && d.confirmations[0].step <= b.complete
}

// takeConfirmationsLocked removes the confirmations that are due with a batch, and returns their sections and keys. d may be nil.
func (d *device) takeConfirmationsLocked(b *batch) (sections []byte, subjects []feed.Subject) {
	for d.hasConfirmationLocked(b) {
		sections = append(sections, d.confirmations[0].sections...)
		subjects = append(subjects, d.confirmations[0].subjects...)
		d.confirmationBytes -= len(d.confirmations[0].sections)
		d.confirmations = slices.Delete(d.confirmations, 0, 1)
	}
	return sections, subjects
}

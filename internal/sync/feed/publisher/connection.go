package publisher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

const (
	// heartbeatInterval is how often a connection checks its rights and sends a frame in any case. It
	// is longer than the time between a replica's periodic syncs, whose answers take its place.
	heartbeatInterval = 1200 * time.Millisecond
	// waitTimeout is how long a feed waits for the core to catch up, before it is refused.
	waitTimeout = 5 * time.Second
	// notYet is the start step of a connection that is not prepared, and the step of a sync that is held.
	notYet = math.MaxUint64
)

// connection is one feed. The goroutine of Serve owns it, apart from the shared fields.
type connection struct {
	publisher *Publisher
	id        string
	client    Client
	wake      chan struct{}
	ring      *ring
	// device is nil for any other replica.
	device       *device
	heartbeat    time.Duration
	readsPatches bool
	// pausedCopies has the IDs of the device's copies of Client.PausedTables.
	pausedCopies map[string]uint64

	// The shared fields, which Publisher.mu guards.
	next   uint64         // the position in the ring
	wanted feed.Selection // including what a pending sync adds
	sync   *pendingSync
	// lastSync is the ID of the last sync that was accepted.
	lastSync uint64
	// Announcements start with the first batch that is complete up to startStep.
	startStep uint64
	// needsUpTo is the position after the last batch that has keys of a device. It may be too low while
	// isDelivering is set, because the batch that the device has taken may announce a table.
	needsUpTo    uint64
	isDelivering bool
	heartbeatAt  time.Time
	progress     progress

	out      output
	tables   subscriptions
	catchUps catchUps
	// directory and cluster are the last ones that were announced. directory is nil before the start.
	directory *directory
	cluster   *feed.Cluster
	// waitingSince is when a selected table became pending, or zero.
	waitingSince time.Time
	sections     [][]byte // scratch space
}

// pendingSync is a sync that is answered with the first batch that is complete up to step.
type pendingSync struct {
	id, step  uint64
	isUrgent  bool
	selection feed.Selection
	confirmed []bool
	heldUntil time.Time
	// awaitsRules says that only a table's description delays the answer; see device_rules.go.
	awaitsRules bool
}

// delivery is a batch together with what is due for one connection.
type delivery struct {
	*batch
	// isLast says that no batch follows yet, and isStarted that announcements may be made.
	isLast, isStarted, isHeartbeat, shouldMove bool
	// mayAwaitEntries is set for a device that has not reported its catch-ups as complete.
	mayAwaitEntries bool
	// sync is set if the batch is complete enough to answer it.
	sync *pendingSync
	// confirmations has the encoded Delivered sections that the batch covers, and confirmed their keys.
	confirmations []byte
	confirmed     []feed.Subject
	// deviceID is that of the last sync.
	deviceID string
}

func newConnection(p *Publisher, id string, client Client, req feed.Request, sink Sink) *connection {
	c := &connection{
		publisher: p, id: id, client: client, wake: make(chan struct{}, 1),
		wanted: union(req.Tables), startStep: notYet, heartbeat: heartbeatInterval, readsPatches: req.ReadsPatches,
		progress: progress{name: req.Replica, started: req.Started, heardAt: time.Now(), isDevice: req.IsDevice},
		out:      output{publisher: p, sink: sink, sendsAncestors: req.IsDevice, compresses: req.IsDevice, hidesAddresses: client.HidesAddresses},
		tables:   newSubscriptions(req, client.MayRead), catchUps: newCatchUps(p, req),
	}
	if req.IsDevice {
		c.device = &device{fetchesLarge: req.FetchesLarge, hashesSiblings: feed.WantsSiblingHashes(req), charge: client.Charge, tokensAt: time.Now()}
		if req.ReadsDifferences {
			c.out.window = new(feed.Window)
		}
		c.heartbeat = deviceHeartbeatInterval
		c.tables.keysOf, c.catchUps.device = client.Keys, c.device
		c.tables.spacesOf, c.tables.spacesEpoch = client.SpacesVersion, client.SpacesEpoch
		c.pausedCopies = pausedCopiesOf(client, req)
		c.tables.paused = client.PausedTables
		if req.Opening != nil {
			c.acceptOpening(req.Opening)
		}
	}
	c.heartbeatAt = time.Now().Add(c.heartbeat)
	return c
}

// serve writes the feed, and at its end the reason.
func (c *connection) serve(ctx context.Context) {
	refusal := c.refusalFor(c.run(ctx))
	c.catchUps.stop()
	if refusal.Reason == feed.Overrun {
		c.publisher.cfg.Metrics.Overruns.Add(1)
	}
	c.out.write(&feed.Frame{Refusal: refusal})
	_ = c.out.flush() // the replica may have left
}

func (c *connection) refusalFor(cause error) *feed.RefusalError {
	switch err := c.checkLogin(); {
	case errors.Is(err, kv.ErrNotReady):
		cause = err
	case err != nil:
		return &feed.RefusalError{Reason: feed.Unauthorized, Message: err.Error()}
	}
	if refusal, ok := errors.AsType[*feed.RefusalError](cause); ok {
		return refusal
	}
	if errors.Is(cause, context.Canceled) {
		return &feed.RefusalError{Reason: feed.NotReady, Message: "the node is stopping or restarting: follow another"}
	}
	return &feed.RefusalError{Reason: feed.NotReady, Message: cause.Error()}
}

func (c *connection) checkLogin() error {
	if c.client.CheckLogin == nil {
		return nil
	}
	return c.client.CheckLogin()
}

func overrun(format string, args ...any) error {
	return &feed.RefusalError{Reason: feed.Overrun, Message: fmt.Sprintf(format, args...) + ": reconnect with the last tokens"}
}

// run writes frames until an error occurs. Live frames go first, because a large copy would otherwise
// outlast the ring buffer.
func (c *connection) run(ctx context.Context) error {
	c.cluster = new(c.publisher.cfg.Source.Cluster())
	c.out.write(&feed.Frame{Feed: c.id, Replicas: c.numOtherReplicas(), Cluster: c.cluster, AcceptsPatches: c.readsPatches, Sections: c.device.identitySections()})
	c.catchUps.prepare(ctx, &c.tables)
	for {
		if err := c.sendLive(false); err != nil {
			return err
		}
		c.catchUps.advance(ctx, &c.tables)
		if err := c.handleNext(ctx); err != nil {
			return err
		}
	}
}

// handleNext waits for the catch-up or for a step. If several things are ready it does not choose at
// random, so that a simulation can be replayed. Taking a chunk first delays no live frame, because
// sendChunk begins with those.
func (c *connection) handleNext(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case next := <-c.catchUps.chunks:
		return c.sendChunk(next)
	case result := <-c.catchUps.results:
		return c.endCatchUp(result)
	default:
	}
	select {
	case next := <-c.catchUps.chunks:
		return c.sendChunk(next)
	case result := <-c.catchUps.results:
		return c.endCatchUp(result)
	case <-c.wake:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isDueLocked reports whether the connection should be woken after a step.
func (c *connection) isDueLocked(b *batch, isRegular bool, now time.Time) bool {
	canAnswer := c.sync != nil && b.complete >= c.sync.step && !c.sync.awaitsRules
	if canAnswer && (isRegular || c.sync.isUrgent) {
		return true
	}
	isStarting := c.startStep != 0 && b.complete >= c.startStep
	if isStarting || c.device.hasConfirmationLocked(b) || c.sync.isOverdue(now) {
		return true
	}
	return isRegular && (c.next < c.ring.end() || c.progress.mustAsk || !now.Before(c.heartbeatAt))
}

// take returns the next batch, or else the latest state. Its batch is nil before the first step.
func (c *connection) take() (delivery, error) {
	c.publisher.mu.Lock()
	defer c.publisher.mu.Unlock()
	r := c.ring
	r.unparkLocked(c)
	d := delivery{batch: r.idle, isLast: true}
	switch {
	case r.err != nil:
		return d, r.err
	case c.next < r.first:
		return d, overrun("the replica has not kept up with the changes")
	case c.next < r.end():
		d.batch, d.isLast = r.batches[c.next-r.first], false
		c.next++
	case d.batch == nil:
		return d, nil
	}
	if d.isStarted = d.complete >= c.startStep; d.isStarted {
		c.startStep = 0
		d.confirmations, d.confirmed = c.device.takeConfirmationsLocked(d.batch)
	}
	if d.isStarted && c.sync != nil && d.complete >= c.sync.step {
		d.sync = c.sync
	}
	if now := time.Now(); !now.Before(c.heartbeatAt) || d.sync != nil && !d.sync.isUrgent {
		d.isHeartbeat, c.heartbeatAt = true, now.Add(c.heartbeat)
	}
	d.shouldMove, c.progress.mustAsk, c.isDelivering = c.progress.mustAsk, false, c.device != nil
	d.deviceID = c.progress.report.DeviceID
	d.mayAwaitEntries = c.device != nil && !c.progress.report.IsCaughtUp
	return d, nil
}

// sendLive sends the batches up to the end of the ring buffer.
func (c *connection) sendLive(checksRights bool) error {
	for c.out.err == nil {
		d, err := c.take()
		if d.isHeartbeat = d.isHeartbeat || checksRights; err == nil && d.batch != nil {
			err = c.deliver(d)
			c.endDelivery()
		}
		if err != nil {
			return err
		}
		if d.isLast {
			break
		}
	}
	return c.out.flush()
}

// deliver writes the frame of a batch, unless it would tell the replica nothing.
func (c *connection) deliver(d delivery) error {
	f := feed.Frame{Time: d.time, ShouldMove: d.shouldMove}
	if d.isStarted {
		if err := c.announce(d, &f); err != nil {
			return err
		}
		if err := c.answer(d, &f); err != nil {
			return err
		}
		f.Strong = d.strong
	}
	if f.Cluster == nil && c.cluster != d.cluster && d.isHeartbeat {
		f.Cluster, c.cluster = d.cluster, d.cluster
	}
	if c.device != nil {
		c.deliverToDevice(d, &f)
	} else {
		c.deliverToReplica(d, &f)
	}
	return nil
}

// deliverToReplica completes and writes the frame of a replica that is not a device.
func (c *connection) deliverToReplica(d delivery, f *feed.Frame) {
	var changes uint64
	for i := range d.sections {
		switch s := &d.sections[i]; {
		case !c.tables.has(s.table):
		case s.patched != nil && c.tables.active[s.table.name].getsPatches(d, s):
			c.sections, changes = append(c.sections, s.patched), changes+s.changes
		default:
			c.sections, changes = append(c.sections, s.encoded), changes+s.changes
		}
	}
	if d.isHeartbeat || f.ShouldMove || f.Answered != 0 || len(f.Sections)+len(c.sections) > 0 {
		c.noteSent(changes)
		c.out.write(f, c.sections...)
	}
	clear(c.sections)
	c.sections = c.sections[:0]
}

// announce adds the sections that follow from a change of the tables, the selection or the rights.
func (c *connection) announce(d delivery, f *feed.Frame) error {
	if i := slices.IndexFunc(d.lost, func(name string) bool { return c.tables.active[name] != nil }); i >= 0 {
		return overrun("the node has not kept up with the changes of table %s", d.lost[i])
	}
	isForbidden := func(s section) bool {
		return c.tables.has(s.table) && !c.tables.isReadable(c.tables.active[s.table.name])
	}
	isStale := d.isHeartbeat || c.directory != d.directory || slices.ContainsFunc(d.sections, isForbidden)
	isStale = isStale || c.device != nil && d.sync != nil                          // its heartbeats are rare, and its caller may have changed a right
	if d.sync != nil && len(d.sync.selection) != len(c.tables.selector.patterns) { // it can only grow
		c.tables.selector, isStale = newSelector(d.sync.selection), true
	}
	if !isStale {
		return nil
	}
	if f.Sections, c.directory = c.tables.update(&d.state), d.directory; len(f.Sections) > 0 {
		c.noteTables()
	}
	if slices.ContainsFunc(f.Sections, func(s feed.Section) bool { return s.Kind == feed.Absent }) {
		f.Cluster = c.catchUps.peers.clusterOr(d.cluster)
		c.cluster = f.Cluster
	}
	c.catchUps.enqueue(f.Sections, &c.tables)
	return cmp.Or(c.checkLogin(), c.completeSpaces(f.Sections)) // a revoked login must not look like the loss of all rights
}

// answer answers a sync that is due, unless a selected table is pending, or its description is incomplete.
func (c *connection) answer(d delivery, f *feed.Frame) error {
	switch {
	case !c.tables.waitsFor(d.directory):
		c.waitingSince = time.Time{}
	case c.waitingSince.IsZero():
		c.waitingSince = time.Now()
		return nil
	case time.Since(c.waitingSince) < waitTimeout:
		return nil
	default:
		return errNoStrongReplica
	}
	if d.sync != nil && !c.maybeAwaitRules(d) {
		c.publisher.mu.Lock()
		defer c.publisher.mu.Unlock()
		f.Answered, f.Confirmed, c.sync = d.sync.id, d.sync.confirmed, nil
	}
	return nil
}

// sendChunk sends a frame of a catch-up, unless its table has been announced again or withdrawn.
func (c *connection) sendChunk(next chunk) error {
	defer signal(next.written)
	sub := c.catchUps.running
	if err := c.sendLive(!c.tables.isReadable(sub)); err != nil || !c.tables.isCurrent(sub) {
		return err
	}
	c.rescheduleSync(next)
	if c.out.write(&feed.Frame{Cluster: next.cluster}, next.sections); next.cluster != nil {
		c.cluster = next.cluster
	}
	if next.isLast {
		delete(c.tables.copies, sub.table.Name)
		c.schedulePatches(sub)
	}
	return c.out.flush()
}

// endCatchUp handles the result of the preparation or of a table's catch-up.
func (c *connection) endCatchUp(result error) error {
	if sub := c.catchUps.finish(); sub != nil {
		if !c.tables.isCurrent(sub) {
			return nil
		}
		return result
	}
	c.publisher.mu.Lock()
	defer c.publisher.mu.Unlock()
	c.startStep = c.ring.step + 1
	if c.device != nil { // a person is probably waiting
		signal(c.ring.urgent)
	}
	return result
}

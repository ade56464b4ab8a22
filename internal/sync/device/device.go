package device

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/stopwatch"
	"github.com/kvnode/kvnode/internal/base/turns"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// ErrNoDevice is the error of the methods of kv.Device at anything else.
var ErrNoDevice = fmt.Errorf("%w: only a device has pending writes: connect to a replica that was started with --follow and --data", kv.ErrUnsupported)

var errClosed = reword.As("the device is closed: open it again", kv.ErrClosed)

// Transport sends pushes under the device's own login.
type Transport interface {
	// Push returns an answer for each write. After an error, any of them may have been applied.
	Push(ctx context.Context, addr string, r push.Request) ([]push.Answer, error)
	// PushPart returns how many bytes of the upload the core has.
	PushPart(ctx context.Context, addr string, p push.Part) (received int, err error)
	// Lost is push.Sender.SendLost.
	Lost(ctx context.Context, addr string, r lost.Request) ([]lost.Answer, error)
	// Module downloads the plugin that has a SHA-256, in hex.
	Module(ctx context.Context, addr, sha string) ([]byte, error)
}

// Device holds the pending writes of a replica, and delivers them. It is safe for concurrent use.
type Device struct {
	cfg         Config
	running     *stopwatch.Stopwatch
	follower    *follower.Follower
	watchers    watchers
	copyChanges copyChanges
	schemas     schemas
	state       atomic.Pointer[state]

	tasks chan *task
	// needsStep is raised by a snapshot that has news for the queue.
	needsStep signal
	// hasWork and endsBackoff wake the pusher. Only the second ends its pause after a failure.
	hasWork, endsBackoff signal
	// needsLostCheck is raised by a new core, by entries that are newly set aside, and when writes begin or cease to be kept.
	needsLostCheck signal
	// numAside and numLost count the entries of the last snapshot.
	numAside, numLost atomic.Int64
	// downloading admits one download of a module at a time.
	downloading turns.ByName

	stopped chan struct{} // closed when no more tasks are taken
	users   atomic.Pointer[users]

	// mu guards the fields below, and is held while the login changes. It is taken before the follower's lock.
	mu        sync.Mutex
	isClosed  bool
	transport Transport
	stop      context.CancelFunc
	workers   sync.WaitGroup

	// The follower's lock guards lastCore, lastSnapshot, and wasRefused, which is set if OnRefused has been called since.
	lastCore     follower.Core
	lastSnapshot *follower.Snapshot
	wasRefused   bool

	// Only the steps use these fields.

	// queue is nil from a failed commit until it has been loaded again.
	queue *queue.Queue
	// keysToRefresh has the keys of the discarded queue, which readers may still see.
	keysToRefresh []queue.Key
	waiters       []*waiter
	// confirmingCore is the connection to which the queue's confirmations apply.
	confirmingCore follower.Core
}

// state is what the last step has left for those who cannot wait for the next.
type state struct {
	id      string
	summary kv.PendingSummary
	numKept int
	at      time.Duration
	// failure is set while the store fails.
	failure error
}

// signal wakes one goroutine. Several raises count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Open loads the queue. The caller then starts a follower with [Device.FollowerConfig], and passes it
// to [Device.Start].
func Open(cfg Config) (*Device, error) {
	d := &Device{
		cfg: cfg, running: stopwatch.Start(), tasks: make(chan *task), stopped: make(chan struct{}),
		needsStep: newSignal(), hasWork: newSignal(), endsBackoff: newSignal(), needsLostCheck: newSignal(), schemas: schemas{},
	}
	d.watchers.init()
	if err := d.loadUsers(); err != nil {
		return nil, err
	}
	if err := d.load(); err != nil {
		return nil, err
	}
	d.publishState()
	return d, nil
}

// FollowerConfig returns what the device's follower needs.
func (d *Device) FollowerConfig() *follower.DeviceConfig {
	return &follower.DeviceConfig{
		Prefixes:      d.cfg.Prefixes,
		Storage:       d.cfg.Copy,
		ContextSuffix: func(tableID uint64) string { return d.issuer().CopySuffix(tableID) },
		Report:        d.report,
		WhyNoCopy:     d.whyNoCopy,
		BeforeFeed:    d.showRetained,
		OnPublish:     d.noteSnapshot,
	}
}

// whyNoCopy names the login, since each user has a copy of their own.
func (d *Device) whyNoCopy() string {
	const remedy = ", and neither reads nor writes until it has connected with that login"
	switch e := d.users.Load().current; {
	case e == nil:
		return "the device has no copy for its new login" + remedy
	case e.User == "":
		return ""
	default:
		return "the device has no copy for the login of " + e.User + remedy
	}
}

// Start shows the pending writes over the follower's copy, and begins to deliver them.
func (d *Device) Start(f *follower.Follower, transport Transport) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.follower, d.transport = f, transport
	d.show(slices.Collect(d.queue.Keys()))
	d.startWorkersLocked()
}

func (d *Device) startWorkersLocked() {
	d.needsStep.raise()
	ctx, stop := context.WithCancel(context.Background())
	d.stop = stop
	d.workers.Go(func() { d.runSteps(ctx) })
	d.workers.Go(func() { newPusher(d, d.transport).run(ctx) })
	d.workers.Go(func() { d.runLostChecks(ctx) })
	if d.cfg.Modules != nil {
		d.workers.Go(func() { d.runModuleDownloads(ctx) })
	}
}

func (d *Device) stopWorkersLocked() {
	d.stop()
	d.workers.Wait()
}

// Close cancels the push in flight, and waits until the queue's store is no longer used. Call it before
// closing the follower. It is idempotent.
func (d *Device) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isClosed {
		d.isClosed = true
		d.stopWorkersLocked()
		close(d.stopped)
	}
}

// Summary describes the queue and the lost entries. It does not wait for the disk.
func (d *Device) Summary() kv.PendingSummary {
	s := d.state.Load()
	summary := s.summary
	if summary.Writes > 0 {
		summary.Age += d.running.Elapsed() - s.at
	}
	numLost := int(d.numLost.Load())
	summary.Writes += numLost
	summary.Blocked += numLost
	return summary
}

// Problem returns why the device cannot store writes, or nil.
func (d *Device) Problem() error { return d.state.Load().failure }

func (d *Device) now() queue.Time {
	return queue.Time{Wall: time.Now(), Elapsed: d.running.Elapsed()}
}

func (d *Device) load() error {
	records, err := d.cfg.Queue.Load()
	if err == nil {
		d.queue, err = queue.Open(queue.Config{MaxBytes: d.cfg.MaxPendingBytes, StallAfter: stallAfter, Issuer: d.issuer()}, records, d.now())
	}
	if err != nil {
		return fmt.Errorf("load the pending writes: %w", err)
	}
	return nil
}

func (d *Device) publishState() {
	now := d.now()
	s := &state{summary: d.queue.Summary(now), numKept: d.queue.NumKept(), at: now.Elapsed}
	if id := d.queue.ID(); id != (push.DeviceID{}) {
		s.id = id.String()
	}
	before := d.state.Swap(s)
	if before != nil && (before.numKept == 0) != (s.numKept == 0) {
		d.needsLostCheck.raise()
	}
	if before != nil && before.summary.Blocked == 0 && s.summary.Blocked > 0 {
		d.needsStep.raise() // the copy may have changed during the step that has blocked the first write
	}
}

// noteSnapshot runs with the follower's lock held.
func (d *Device) noteSnapshot(s *follower.Snapshot, changes []follower.Change) {
	d.watchers.publish(s, changes)
	d.numLost.Store(int64(len(lostIn(s, kv.PendingKeys{All: true}))))
	numAside := int64(len(s.Aside()))
	numBefore := d.numAside.Swap(numAside)
	mayHaveLostRight := numBefore > 0 && hasOtherRights(d.lastSnapshot, s) // as after the removal from a space
	if hasNews := numAside > numBefore || s.Core != d.lastCore; hasNews || mayHaveLostRight {
		d.needsLostCheck.raise()
	}
	d.lastSnapshot = s
	if s.Core != d.lastCore {
		d.lastCore, d.wasRefused = s.Core, false
		d.endsBackoff.raise()
		d.needsStep.raise() // to learn the cluster's time
	}
	mustReportRefusal := !d.wasRefused && d.cfg.OnRefused != nil
	if cause := s.Refusal(); cause != nil && mustReportRefusal {
		d.wasRefused = true
		d.cfg.OnRefused(cause)
	}
	d.copyChanges.add(changes)
	mayAffectBlocked := len(changes) > 0 && d.state.Load().summary.Blocked > 0
	if len(s.Confirmed()) > 0 || mayAffectBlocked {
		d.needsStep.raise()
	}
}

// show makes readers see what the queue has for the keys.
func (d *Device) show(keys []queue.Key) {
	if len(keys) > 0 {
		d.follower.ShowPending(d.pendingOf(keys))
	}
}

func (d *Device) pendingOf(keys []queue.Key) []follower.Pending {
	all := make([]follower.Pending, len(keys))
	for i, key := range keys {
		all[i] = follower.Pending{Table: key.Table, Key: key.Key}
		if shown, ok := d.queue.Shown(key); ok {
			all[i] = pendingFrom(key, shown)
		}
	}
	return all
}

func pendingFrom(key queue.Key, shown queue.Shown) follower.Pending {
	p := follower.Pending{Table: key.Table, Key: key.Key, Entry: new(entryOf(key.Key, shown)), Delivery: shown.Delivery}
	if shown.Earlier != nil {
		p.Earlier = new(pendingFrom(key, *shown.Earlier))
	}
	return p
}

// pendingDot stands in for the dot that a core has yet to assign.
const pendingDot = "pending"

// entryOf returns a pending write as readers see it. Its time to live has not begun.
func entryOf(key string, w queue.Shown) kv.Entry {
	e := kv.Entry{Key: key, Deleted: w.IsDelete, Context: w.Context, Pending: true}
	if w.IsDelete {
		return e
	}
	v := kv.Version{Value: w.Value, Time: w.Time, Dot: pendingDot, Expires: w.Expires}
	if !w.Time.IsZero() {
		v.Stamp = clock.TimestampOf(w.Time)
	}
	e.Value, e.State, e.Siblings, e.Expires = w.Value, kv.Single, []kv.Version{v}, w.Expires
	e.Persistent = w.TTL != nil && *w.TTL == kv.Forever
	if w.TTL != nil && !e.Persistent {
		e.TTL = *w.TTL
	}
	return e
}

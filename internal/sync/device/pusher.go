package device

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/parts"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

const (
	// A push may take twice as long as the last one, within these bounds, plus the time for its size at
	// minBytesPerSecond. It is given up early because a load balancer may have passed it to a frozen node.
	minPushTimeout    = 4 * time.Second
	maxPushTimeout    = 20 * time.Second
	minBytesPerSecond = 2000
	// The pause after a failed push doubles from minBackoff to maxBackoff.
	minBackoff = 250 * time.Millisecond
	maxBackoff = 30 * time.Second
	// stallAfter is how long a write may keep failing before it needs a person.
	stallAfter = 3 * time.Minute
)

// ErrPushTooLarge marks an error of Transport.Push which means that a core or a proxy refuses the size.
var ErrPushTooLarge = errors.New("the push is too large")

// pusher sends the pushes of a device, one at a time.
type pusher struct {
	// checks has those of the writes that are being sent.
	checks map[queue.Key]push.Checks

	device    *Device
	transport Transport
	backoff   time.Duration
	// maxWrites is halved by each failure and doubled by each success. So pushes become small enough for a
	// link that is cut more often than a full one takes.
	maxWrites int
	// lastDuration is how long the last request took, or was waited for.
	lastDuration time.Duration

	// unapplied has the writes of the current call of pushNext that no core can have applied, and that have no answer.
	unapplied map[push.WriteID]push.Write

	// uploads has those of the large writes that are being sent.
	uploads map[uploadID]*parts.Upload
	sender  parts.Sender
	patcher push.Patcher
}

func newPusher(d *Device, transport Transport) *pusher {
	return &pusher{device: d, transport: transport, backoff: minBackoff, maxWrites: push.MaxWrites, uploads: map[uploadID]*parts.Upload{}}
}

func (p *pusher) run(ctx context.Context) {
	for ctx.Err() == nil {
		core, err := p.device.follower.AwaitCore(ctx)
		if err != nil {
			return
		}
		switch idle, err := p.pushNext(ctx, core); {
		case err != nil:
			p.pause(ctx, p.backoff/2+rand.N(p.backoff/2), nil)
			p.backoff = wait.NextPause(p.backoff, minBackoff, maxBackoff)
		case idle > 0:
			p.pause(ctx, idle, p.device.hasWork)
		default:
			p.backoff = minBackoff
		}
	}
}

// pushNext sends the small writes that are due, and a part of some large ones. If there are none, it returns the
// time until there may be.
func (p *pusher) pushNext(ctx context.Context, core follower.Core) (idle time.Duration, _ error) {
	var writes []push.Write
	err := p.device.do(ctx, func(s *step) error {
		s.add(s.queue.UseCopy(s.copied))
		next, changes := s.queue.Next(s.now)
		s.add(changes)
		writes, idle = next.Writes, kv.Forever
		p.checks = map[queue.Key]push.Checks{}
		for i, w := range writes {
			p.checks[queue.Key{Table: w.Table, Key: w.Key}] = s.queue.Checks(&writes[i])
		}
		if due, isKnown := s.queue.Due(s.now); isKnown {
			idle = due
		}
		return nil
	})
	if err != nil || len(writes) == 0 {
		if idle == kv.Forever {
			clear(p.uploads)
			p.patcher = push.Patcher{}
		}
		return idle, err
	}
	p.unapplied = make(map[push.WriteID]push.Write, len(writes))
	for _, w := range writes {
		p.unapplied[w.ID()] = w
	}
	err = p.send(ctx, core, writes)
	return 0, cmp.Or(err, p.reportUnapplied(ctx))
}

// send may leave some writes for later: small ones after a failure, and large ones until their upload is complete.
func (p *pusher) send(ctx context.Context, core follower.Core, writes []push.Write) error {
	sent := p.encode(core, writes)
	small, large := splitBySize(writes)
	if n := min(len(small), p.maxWrites); n > 0 {
		if err := p.deliver(ctx, core, push.Request{Writes: small[:n]}, push.Request{Writes: sent[:n]}); err != nil {
			return err
		}
	}
	return p.advanceLarge(ctx, core, large, sent[len(small):])
}

// reportUnapplied tells the queue which attempts have had no effect, so that those writes can still be corrected.
func (p *pusher) reportUnapplied(ctx context.Context) error {
	writes := slices.Collect(maps.Values(p.unapplied))
	p.unapplied = nil
	if len(writes) == 0 {
		return nil
	}
	return p.device.do(ctx, func(s *step) error {
		s.addEdits(s.queue.NotApplied(writes...))
		return nil
	})
}

// noteAttempt is called for the writes that a core has answered, or may have applied.
func (p *pusher) noteAttempt(r push.Request) {
	for _, w := range r.Writes {
		delete(p.unapplied, w.ID())
	}
}

// hadNoEffect reports whether a failed push got no connection, or was refused as a whole.
func hadNoEffect(cause error) bool {
	if failed, ok := errors.AsType[*net.OpError](cause); ok && failed.Op == "dial" {
		return true
	}
	refusals := []error{ErrPushTooLarge, access.ErrUnauthenticated, access.ErrForbidden, access.ErrTooManyRequests, kv.ErrNotReady, kv.ErrOverloaded}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(cause, refusal) })
}

// encode returns the writes with patches, if the core accepts those.
func (p *pusher) encode(core follower.Core, writes []push.Write) []push.Write {
	if !core.AcceptsPatches {
		p.patcher = push.Patcher{}
		return writes
	}
	return p.patcher.Encode(writes)
}

// splitBySize splits the writes of Queue.Next, whose large ones are last.
func splitBySize(writes []push.Write) (small, large []push.Write) {
	n := len(writes)
	for n > 0 && writes[n-1].IsLarge() {
		n--
	}
	return writes[:n], writes[n:]
}

// deliver makes one push, and gives the queue its result. sent is the request in the form in which it travels.
func (p *pusher) deliver(ctx context.Context, core follower.Core, request, sent push.Request) (err error) {
	var answers []push.Answer
	sent.Feed = core.Feed
	p.attempt(ctx, core, sizeOf(sent), func(ctx context.Context) { answers, err = p.transport.Push(ctx, core.Addr, p.withChecks(sent)) })
	if err != nil {
		if !hadNoEffect(err) {
			p.noteAttempt(request)
		}
		return p.handleFailure(ctx, request, err)
	}
	if !request.Writes[0].IsLarge() {
		p.maxWrites = min(2*p.maxWrites, push.MaxWrites)
	}
	request, answers = p.patcher.Answer(request, answers)
	p.noteAttempt(request)
	if len(request.Writes) == 0 {
		return nil // the writes stay due
	}
	for i, a := range answers {
		if w := &request.Writes[i]; a.Outcome == push.Delivered && p.checks[queue.Key{Table: w.Table, Key: w.Key}].IsResent {
			p.device.noteResent(w)
		}
	}
	err = p.device.do(ctx, func(s *step) error {
		s.addEdits(s.queue.Answer(s.now, request, answers))
		return nil
	})
	if !slices.ContainsFunc(answers, func(a push.Answer) bool { return a.Outcome == push.Delivered }) {
		p.device.follower.RequestSync() // for the report; showing a delivery syncs by itself
	}
	return err
}

// attempt makes one request of a size. It gives up when the follower has connected again, because whatever broke
// the feed has probably broken the request too. A large one continues while the core is the same.
func (p *pusher) attempt(ctx context.Context, core follower.Core, size int, send func(context.Context)) {
	var watching sync.WaitGroup
	defer watching.Wait()
	timeout := min(max(2*p.lastDuration, minPushTimeout), maxPushTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout+time.Duration(size/minBytesPerSecond)*time.Second)
	defer cancel()
	watching.Go(func() {
		defer cancel()
		current, err := p.device.follower.AwaitOtherCore(ctx, core)
		isLarge := size > push.MaxBatchBytes
		continues := func() bool { return isLarge && current.Addr == core.Addr }
		for err == nil && continues() {
			current, err = p.device.follower.AwaitOtherCore(ctx, current)
		}
	})
	began := time.Now()
	send(ctx)
	p.lastDuration = time.Since(began)
}

// handleFailure keeps the cause of a failed push for listings, and returns an error if the pusher has to
// pause. A large write, which the link may never carry, pauses alone, so that the others go first.
func (p *pusher) handleFailure(ctx context.Context, r push.Request, cause error) error {
	if errors.Is(cause, access.ErrUnauthenticated) || errors.Is(cause, access.ErrTooManyRequests) {
		// The device's token has expired, or it has exceeded its rate. Both pass without a person, so these failures
		// must not add up until the writes are blocked as stalled.
		p.maxWrites = max(len(r.Writes)/2, 1) // each write counts towards the rate
		return p.device.do(ctx, func(s *step) error {
			s.add(s.queue.Deferred(cause.Error()))
			return cause
		})
	}
	// Another node may have found the feed's node frozen, and then a sync ends the feed. After a timeout, syncs would
	// only take the turns of the healthy nodes in a round robin, and leave the frozen one to the next push.
	if hasFailedQuickly := p.lastDuration < minPushTimeout; hasFailedQuickly {
		p.device.follower.RequestSync()
	}
	answer := push.Answer{Outcome: push.Later, Message: cause.Error()}
	// A push of several writes is halved below. A single write cannot get any smaller, and needs a person.
	if errors.Is(cause, ErrPushTooLarge) && len(r.Writes) == 1 {
		answer = push.Answer{Outcome: push.Blocked, Reason: push.BlockedTooLarge, Message: cause.Error() + ": raise that limit, write a smaller value, or run 'kvnode pending rm'"}
	}
	if answer.Outcome == push.Blocked || r.Writes[0].IsLarge() {
		return p.device.do(ctx, func(s *step) error {
			s.addEdits(s.queue.Answer(s.now, r, []push.Answer{answer}))
			return nil
		})
	}
	p.maxWrites = max(len(r.Writes)/2, 1)
	return p.device.do(ctx, func(s *step) error {
		s.add(s.queue.Failed(s.now, r, cause.Error()))
		return cause
	})
}

// pause waits for a time, for endsBackoff, or for another signal that may be nil.
func (p *pusher) pause(ctx context.Context, d time.Duration, also signal) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.device.endsBackoff:
	case <-also:
	case <-ctx.Done():
	}
}

func sizeOf(r push.Request) (n int) {
	for _, w := range r.Writes {
		n += w.Size()
	}
	return n
}

// withChecks comes last, because a longer context could make a small write a large one.
func (p *pusher) withChecks(r push.Request) push.Request {
	r.Writes = slices.Clone(r.Writes)
	for i, w := range r.Writes {
		r.Writes[i].Context += p.checks[queue.Key{Table: w.Table, Key: w.Key}].Suffix()
	}
	return r
}

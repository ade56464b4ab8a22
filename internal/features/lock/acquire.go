package lock

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/kvnode/kvnode/kv"
)

const (
	// claimTTL is the longest time to live of a claim.
	claimTTL = kv.MinLockTTL
	// pollInterval is how long a waiter relies on a silent watch before it tries the lock anyway.
	// It exceeds maxRenewInterval, so waiters send nothing while the holder is alive.
	pollInterval = 2 * maxRenewInterval
)

// errTooSlow means that the lock was claimed, but changed or ran out before it could be returned.
var errTooSlow = fmt.Errorf("the lock ran out while it was being acquired: %w", context.DeadlineExceeded)

// Acquire implements [kv.Locker.Lock].
func (k Key) Acquire(ctx context.Context, o kv.LockOptions) (kv.Lock, error) {
	o.TTL = cmp.Or(o.TTL, kv.DefaultLockTTL)
	switch {
	case o.TTL < kv.MinLockTTL || o.TTL > kv.MaxTTL:
		return nil, fmt.Errorf("%w: the time to live must be from %v, which outlasts the election of a leader, to 100 years", kv.ErrBadLock, kv.MinLockTTL)
	case o.Wait < 0:
		return nil, fmt.Errorf("%w: the time to wait must not be negative", kv.ErrBadLock)
	case len(o.Name) > kv.MaxLockNameBytes || !utf8.ValidString(o.Name):
		return nil, fmt.Errorf("%w: the holder's name must be UTF-8 text of at most %d bytes", kv.ErrBadLock, kv.MaxLockNameBytes)
	}
	return k.AcquireUnchecked(ctx, o)
}

// AcquireUnchecked is Acquire without defaults and limits, so that a test need not wait long for an expiry.
func (k Key) AcquireUnchecked(ctx context.Context, o kv.LockOptions) (kv.Lock, error) {
	c := &contender{key: k, options: o, claim: record{ID: rand.Text(), Name: o.Name}, began: time.Now()}
	l, err := c.run(ctx)
	if err != nil {
		c.withdraw(context.WithoutCancel(ctx))
		return nil, err
	}
	return l, nil
}

// contender is the state of one call of Acquire.
type contender struct {
	key     Key
	options kv.LockOptions
	claim   record
	began   time.Time
	delays  backoff
	// mayHaveWritten is set if the key may hold one of this contender's records: either the claim,
	// or confirmed, which is the claim with its token.
	mayHaveWritten bool
	confirmed      record
}

// observation is a state of the key as a waiter's watch reports it, or the error that ended the
// watch.
type observation struct {
	isFree bool
	err    error
}

func (c *contender) run(ctx context.Context) (*held, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	observations := make(chan observation)
	startWatch := sync.OnceFunc(func() { watcher.Go(func() { c.watch(ctx, observations) }) })
	for {
		var l *held
		err := c.key.retry(ctx, func() (err error) {
			l, err = c.try(ctx)
			return err
		})
		isHeld := errors.Is(err, kv.ErrLockHeld)
		switch {
		case err == nil:
			return l, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case !isHeld && !c.key.Store.IsTemporary(err), c.timeLeft() <= 0:
			return nil, err
		}
		startWatch()
		if err := c.await(ctx, observations, isHeld); err != nil {
			return nil, err
		}
		c.delays.grow()
	}
}

func (c *contender) timeLeft() time.Duration { return c.options.Wait - time.Since(c.began) }

// try claims the key and confirms the claim. If an earlier try has already done either, it
// continues from there.
func (c *contender) try(ctx context.Context) (*held, error) {
	k, ttl := c.key, c.options.TTL
	found, entry, err := k.read(ctx, requestTime(ttl), kv.Txn{
		// An absent key always meets Max. It is there because a bag refuses it before anything is
		// written.
		If:   []kv.Condition{{Table: k.Table, Key: k.Name, Exists: new(false), Max: new(int64(0))}},
		Then: []kv.Step{k.put(c.claim, min(ttl, claimTTL)), k.get()},
		Else: []kv.Step{k.get()},
	})
	if err != nil {
		c.mayHaveWritten = c.mayHaveWritten || ctx.Err() != nil || k.Store.IsTemporary(err)
		return nil, err
	}
	if found.ID != c.claim.ID {
		return nil, fmt.Errorf("%w by %.128q: wait longer, or try again later", kv.ErrLockHeld, found.Name)
	}
	c.mayHaveWritten = true
	version, err := strconv.ParseUint(entry.Context, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("read the version of the lock: %w", err)
	}
	found.Token = cmp.Or(found.Token, version)
	c.confirmed = found
	// The condition cannot be on the value: a delayed copy of the claim may have been applied after
	// another holder's turn, and must not get the older token.
	unchanged := kv.Condition{Table: k.Table, Key: k.Name, Version: &version}
	sent := time.Now()
	ok, err := k.writeIf(ctx, requestTime(ttl), unchanged, k.put(found, ttl))
	if err != nil || !ok || time.Since(sent) >= ttl/2 {
		return nil, cmp.Or(err, errTooSlow)
	}
	return hold(ctx, k, found, ttl, sent), nil
}

// watch reports the states of the key until ctx is done.
func (c *contender) watch(ctx context.Context, observations chan<- observation) {
	report := func(o observation) bool {
		select {
		case observations <- o:
			return true
		case <-ctx.Done():
			return false
		}
	}
	err := c.key.follow(ctx, func(r record) bool { return report(observation{isFree: r.ID == "" || r.ID == c.claim.ID}) })
	if err != nil && ctx.Err() == nil {
		report(observation{err: err})
	}
}

// await returns when it is time for the next try. isHeld says whether the last try found the lock
// held by another.
func (c *contender) await(ctx context.Context, observations <-chan observation, isHeld bool) error {
	for {
		delay := c.delays.next()
		if isHeld {
			delay += pollInterval
		}
		select {
		case o := <-observations:
			if o.err != nil {
				return o.err
			}
			isHeld = !o.isFree
		case <-time.After(min(delay, c.timeLeft())):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// withdraw removes what a failed acquisition may have written. The claim goes first, so that a
// delayed confirmation cannot follow. After an error the key expires by itself.
func (c *contender) withdraw(ctx context.Context) {
	if !c.mayHaveWritten {
		return
	}
	if removed, err := c.key.remove(ctx, cleanupTime, c.claim); err == nil && !removed && c.confirmed.Token != 0 {
		_, _ = c.key.remove(ctx, cleanupTime, c.confirmed)
	}
}

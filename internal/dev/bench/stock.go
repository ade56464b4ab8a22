package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// stock is a number of keys that a cluster holds. Its methods measure what holding them costs.
type stock int

func (n stock) String() string { return counted(int(n), "key") }

func (n stock) data() data { return data{keys: int(n), size: usualSize} }

func (n stock) fill(ctx context.Context, s *site, members int) error {
	if err := s.growTo(ctx, members); err != nil {
		return err
	}
	if err := n.data().fill(ctx, s); err != nil {
		return err
	}
	return n.awaitAt(ctx, s, members-1)
}

// awaitAt waits until a member has all keys. Having too few is not a wrong result here, because the
// others may be on their way.
func (n stock) awaitAt(ctx context.Context, s *site, member int) error {
	var got int
	err := s.await(ctx, func() (err error) {
		got, err = s.cluster.count(ctx, member)
		if err == nil && got < int(n) {
			return fmt.Errorf("member %d has only %d of %s", member, got, n)
		}
		return err
	})
	if err != nil {
		return err
	}
	return n.check(fmt.Sprint("member ", member), got)
}

// isAt checks the count of a member that must already have all keys.
func (n stock) isAt(ctx context.Context, s *site, member int) error {
	got, err := s.cluster.count(ctx, member)
	if err != nil {
		return err
	}
	return n.check(fmt.Sprint("member ", member), got)
}

func (n stock) check(holder string, got int) error {
	if got != int(n) {
		return wrongResultf("%s has %s instead of %d", holder, stock(got), int(n))
	}
	return nil
}

// memory is the growth of one server for each key, less the bytes of key and value.
func (n stock) memory(ctx context.Context, s *site) (figures, error) {
	if err := s.growTo(ctx, 1); err != nil {
		return nil, err
	}
	empty, err := weigh(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := n.fill(ctx, s, 1); err != nil {
		return nil, err
	}
	filled, err := s.servers[0].resident()
	// A node returns its garbage after a whole second of rest, however short the rounds of other rows are.
	if err := errors.Join(err, pause(ctx, time.Duration(min(s.Scale, 1)*float64(3*time.Second)))); err != nil {
		return nil, err
	}
	f, err := weigh(ctx, s)
	if err != nil {
		return nil, err
	}
	f[residentFilled], empty[residentFilled] = filled, empty[resident]
	for m := range f {
		f[m] = (f[m]-empty[m])/float64(n) - float64(len(keyOf(0))+usualSize)
	}
	return f, n.data().verify(ctx, s)
}

// liveCounter is a cluster that can tell how many bytes member 0 has in use. That of etcd cannot: its
// data lie in a mapped file.
type liveCounter interface {
	liveBytes(ctx context.Context) (float64, error)
}

// weigh reads what is resident before and after it asks what is live, which makes garbage.
func weigh(ctx context.Context, s *site) (f figures, err error) {
	f = figures{}
	if f[resident], err = s.servers[0].resident(); err != nil {
		return nil, err
	}
	if c, ok := s.cluster.(liveCounter); ok {
		if f[live], err = c.liveBytes(ctx); err != nil {
			return nil, err
		}
		f[residentBusy], err = s.servers[0].resident()
	}
	return f, err
}

// idle is the processor time of a member that nobody asks.
func (n stock) idle(ctx context.Context, s *site) (figures, error) {
	const members = 3
	if s.round == 0 {
		if err := errors.Join(n.fill(ctx, s, members), pause(ctx, s.idleTime())); err != nil {
			return nil, err
		}
	}
	before, err := processorTime(s.pids()...)
	began := time.Now()
	if err := errors.Join(err, pause(ctx, s.Duration)); err != nil {
		return nil, err
	}
	after, err := processorTime(s.pids()...)
	f := figures{coreShare: 100 * (after - before).Seconds() / time.Since(began).Seconds() / members}
	return f, errors.Join(err, n.data().verify(ctx, s))
}

// join is the time from the start of a second member's process until it serves all keys.
func (n stock) join(ctx context.Context, s *site) (figures, error) {
	if err := n.fill(ctx, s, 1); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := s.growTo(ctx, 2); err != nil {
		return nil, err
	}
	f := figures{elapsed: micros(time.Since(began)) / 1000}
	return f, errors.Join(n.isAt(ctx, s, 1), n.data().verify(ctx, s))
}

// firstPut is the time from the start of a lone server's process until it has confirmed a write.
func firstPut(ctx context.Context, s *site) (figures, error) {
	began := time.Now()
	if err := s.growTo(ctx, 1); err != nil {
		return nil, err
	}
	if err := s.cluster.put(ctx, keyOf(0), label(newValue(usualSize), 0, 0), kv.AckAll); err != nil {
		return nil, err
	}
	f := figures{elapsed: micros(time.Since(began)) / 1000}
	return f, stock(1).data().verify(ctx, s)
}

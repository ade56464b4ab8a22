package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// operation makes the next request of one client and checks the answer.
type operation func() error

// crowd is clients in a closed loop.
type crowd struct {
	clients []operation
	// timeEvery says of how many operations one is timed: reading the clock would be a large part
	// of a call in process.
	timeEvery int
	// interval, if set, is the time between the starts of two operations of the whole crowd. A
	// client that has fallen behind does not pause until it has caught up.
	interval time.Duration
}

// tally is what clients have done.
type tally struct {
	done, failed int
	firstError   error
	latencies    []time.Duration
	elapsed      time.Duration
}

// measure makes one pass to warm up connections, caches and the heap, and one that is timed. In the
// first round it warms up for longer, and a third pass counts system calls, which slows them down.
func (c crowd) measure(s *site) (f figures, err error) {
	duration := s.loadTime()
	warming := duration / 3 // a node that has been idle has given its free memory back
	if s.round == 0 {
		warming = 2 * duration
	}
	if _, err := c.run(warming); err != nil {
		return nil, err
	}
	err = s.profiled(func() error {
		f, err = c.timed(s, duration)
		return err
	})
	if err != nil || s.round > 0 {
		return f, err
	}
	return f, c.addSyscalls(f, s, duration/2)
}

func (c crowd) timed(s *site, duration time.Duration) (figures, error) {
	before, err := usageOf(s.pids(), s.cores)
	if err != nil {
		return nil, err
	}
	t, err := c.run(duration)
	if err != nil {
		return nil, err
	}
	after, err := usageOf(s.pids(), s.cores)
	f, n := t.figures(), float64(t.done)
	f[clientCPU] = micros(after.clientCPU-before.clientCPU) / n
	if s.cores > 0 {
		f[coresCPU] = micros(after.coresCPU-before.coresCPU) / n
	}
	if inProcess(s.System) || s.System == replicaLibSystem {
		f[allocations] = float64(after.allocations-before.allocations) / n
	}
	if len(s.servers) > 0 {
		f[serverCPU] = micros(after.serverCPU-before.serverCPU) / n
		f[serverSwitches] = float64(after.contextSwitches-before.contextSwitches) / n
	}
	f[totalCPU] = f[clientCPU] + f[serverCPU]
	return f, err
}

// addSyscalls adds nothing where the kernel does not let this user count.
func (c crowd) addSyscalls(f figures, s *site, duration time.Duration) error {
	var servers, self syscallCounter
	defer servers.close()
	defer self.close()
	switch err := errors.Join(servers.attach(s.pids()...), self.attach(os.Getpid())); {
	case errors.Is(err, os.ErrPermission), errors.Is(err, os.ErrNotExist), errors.Is(err, errors.ErrUnsupported):
		return nil
	case err != nil:
		return fmt.Errorf("count system calls: %w", err)
	}
	t, err := c.run(duration)
	here, selfErr := self.read()
	there, serversErr := servers.read()
	f[clientSyscalls] = here / float64(t.done)
	if len(s.servers) > 0 {
		f[serverSyscalls] = there / float64(t.done)
	}
	return errors.Join(err, selfErr, serversErr)
}

// run lets each client work for the duration, and once at least. Any error makes the figures void.
func (c crowd) run(duration time.Duration) (tally, error) {
	var over atomic.Bool
	time.AfterFunc(duration, func() { over.Store(true) })
	return c.runUntil(&over)
}

// runUntil is like run, but ends when over is set.
func (c crowd) runUntil(over *atomic.Bool) (all tally, err error) {
	var wg sync.WaitGroup
	tallies, began := make([]tally, len(c.clients)), time.Now()
	for i, do := range c.clients {
		wg.Go(func() { tallies[i] = c.repeat(do, began.Add(time.Duration(i)*c.interval), over) })
	}
	wg.Wait()
	all.elapsed = time.Since(began)
	for _, t := range tallies {
		all.done, all.failed = all.done+t.done, all.failed+t.failed
		all.firstError, all.latencies = cmp.Or(all.firstError, t.firstError), append(all.latencies, t.latencies...)
	}
	if all.failed > 0 {
		return all, fmt.Errorf("%d of %d operations failed, one with: %w", all.failed, all.done, all.firstError)
	}
	return all, nil
}

func (c crowd) repeat(do operation, first time.Time, over *atomic.Bool) (t tally) {
	for ; t.done == 0 || !over.Load(); t.done++ {
		if c.interval > 0 {
			<-time.After(time.Until(first.Add(time.Duration(t.done*len(c.clients)) * c.interval)))
		}
		var err error
		if t.done%c.timeEvery == 0 {
			began := time.Now()
			err = do()
			t.latencies = append(t.latencies, time.Since(began))
		} else {
			err = do()
		}
		if err != nil {
			t.failed, t.firstError = t.failed+1, cmp.Or(t.firstError, err)
		}
	}
	return t
}

func (t tally) figures() figures {
	slices.Sort(t.latencies)
	return figures{
		rate: float64(t.done) / t.elapsed.Seconds(),
		p50:  micros(t.latencies[len(t.latencies)/2]),
		p99:  micros(t.latencies[len(t.latencies)*99/100]),
	}
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

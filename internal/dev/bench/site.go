package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
)

// site is where the rounds of a trial run: a folder, the servers and their cluster.
type site struct {
	options
	trialID

	dir     string
	ports   ports
	servers []*process
	cluster cluster
	members int
	planned int   // the number of members that the cluster is growing to
	cores   int   // in rows about replicas, the number of servers before the first replica
	filled  data  // by the first round of a load
	round   int   // the number of rounds that were measured here
	second  *site // of a row that compares two clusters
	// customer is set by the first round of the shop's edits.
	customer *customer
}

func (s *site) try(ctx context.Context, t trial) sample {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	s.trialID = t.trialID
	f, err := t.measure(ctx, s)
	if s.round++; err == nil && t.keepsCluster {
		err = s.awaitQuiet(ctx)
	}
	if err != nil {
		return sample{trialID: t.trialID, Error: err.Error()}
	}
	return sample{trialID: t.trialID, Figures: f}
}

// loadTime is how long a load is timed in each round.
func (s *site) loadTime() time.Duration {
	if isOptional(s.Row) || slices.ContainsFunc(mainTargets(), func(t target) bool { return t.Row == s.Row }) {
		return s.Duration * 2 / 5
	}
	return s.Duration / 5
}

// awaitQuiet waits until the system uses less than a fifth of a core, or at most for Duration. Work
// that a load has left behind, such as garbage collection, would slow down the next system.
func (s *site) awaitQuiet(ctx context.Context) error {
	const interval = 10 * time.Millisecond
	pids := append(s.pids(), os.Getpid())
	for range s.Duration / interval {
		before, beforeErr := processorTime(pids...)
		pauseErr := pause(ctx, interval)
		after, afterErr := processorTime(pids...)
		if err := errors.Join(beforeErr, pauseErr, afterErr); err != nil || after-before < interval/5 {
			return err
		}
	}
	return nil
}

// growTo starts members of the trial's system until there are so many.
func (s *site) growTo(ctx context.Context, members int) error {
	if s.cluster == nil {
		s.cluster = newCluster(s)
	}
	for s.planned = members; s.members < members; s.members++ {
		if err := s.cluster.grow(ctx); err != nil {
			return fmt.Errorf("start member %d: %w", s.members, err)
		}
	}
	return nil
}

// serve starts a server that lives as long as the site, and waits until it listens at addr.
func (s *site) serve(ctx context.Context, addr, program string, args ...string) error {
	log := filepath.Join(s.dir, fmt.Sprintf("server-%d.log", len(s.servers)))
	cmd := command(context.WithoutCancel(ctx), program, args...)
	if s.System == oneCoreSystem {
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1")
	}
	p, err := startProcess(cmd, log)
	if err != nil {
		return err
	}
	s.servers = append(s.servers, p)
	return s.await(ctx, func() error { return knock(ctx, addr) })
}

// await calls check until it succeeds or a server has ended. Pauses are a fiftieth of the time
// waited, so that asking neither loads the servers nor adds much to a time that is measured.
func (s *site) await(ctx context.Context, check func() error) error {
	for began := time.Now(); ; {
		err := check()
		if err == nil {
			return nil
		}
		for _, p := range s.servers {
			if ended := p.ended(); ended != nil {
				return ended
			}
		}
		if over := pause(ctx, max(time.Millisecond, time.Since(began)/50)); over != nil {
			return fmt.Errorf("%w: %w", over, err)
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	wait.Sleep(ctx, d)
	return ctx.Err()
}

// profiled runs work, under the CPU profiler if the flags ask for that.
func (s *site) profiled(work func() error) (err error) {
	if s.Profile == "" {
		return work()
	}
	if err := os.MkdirAll(s.Profile, 0o750); err != nil {
		return err
	}
	file, err := os.Create(filepath.Join(s.Profile, fmt.Sprintf("%s.%s.%d.prof", s.Row, s.System, s.round+1)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if err := pprof.StartCPUProfile(file); err != nil {
		return err
	}
	defer pprof.StopCPUProfile()
	return work()
}

func (s *site) pids() (pids []int) {
	for _, p := range s.servers {
		pids = append(pids, p.cmd.Process.Pid)
	}
	return pids
}

func (s *site) close() {
	for _, p := range s.servers {
		p.kill()
	}
	s.ports.release()
	if s.second != nil {
		s.second.close()
	}
}

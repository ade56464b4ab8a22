package torture

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/cli/internal/child"
	"github.com/kvnode/kvnode/internal/base/wait"
)

// maxReplicaFault is longer than the silence after which a read replica leaves its core.
const maxReplicaFault = 5 * time.Second

// replicaFaults injects the faults of a run's read replicas or devices.
type replicaFaults struct {
	run *run
	// plan has its own random source, so that a seed gives the nodes the same faults in any case.
	plan   planner
	faults shuffleBag[Fault]
	start  func(context.Context, *replica) error
	count  func(what string, n int)
}

func (r *run) newReplicaFaults(start func(context.Context, *replica) error, count func(string, int)) *replicaFaults {
	plan := planner{rand: rand.New(rand.NewPCG(^r.o.Seed, 0)), faults: r.o.Faults}
	faults := shuffleBag[Fault]{all: plan.allowed(Kill, Leave, Stop, Stop, Cut, Cut, Split)}
	return &replicaFaults{run: r, plan: plan, faults: faults, start: start, count: count}
}

// play runs an episode, during which each replica may have a fault of its own.
func (s *replicaFaults) play(ctx context.Context, e episode) {
	var faults sync.WaitGroup
	for _, rep := range s.run.cluster.replicas {
		if a, ok := s.draw(e.lasts); ok {
			faults.Go(func() { s.inject(ctx, rep, a) })
		}
	}
	s.run.play(ctx, e)
	faults.Wait()
}

// draw draws a fault that ends within an episode. It returns false if the replica is to have none.
func (s *replicaFaults) draw(within time.Duration) (action, bool) {
	if s.plan.rand.Float64() >= faultChance {
		return action{}, false
	}
	fault, ok := s.faults.take(s.plan.rand)
	longest := min(within, maxReplicaFault)
	if fault == Kill || fault == Leave {
		longest = time.Second
	}
	lasts := longest/2 + s.plan.upTo(longest/2)
	return action{fault: fault, at: s.plan.upTo(within - lasts), lasts: lasts}, ok
}

// inject injects a fault and undoes it. Cut separates a replica from its core, and Split from all.
func (s *replicaFaults) inject(ctx context.Context, rep *replica, a action) {
	if !wait.Sleep(ctx, a.at) {
		return
	}
	s.run.note("%s %s for %s", a.fault, rep.name, a.lasts.Round(time.Millisecond))
	s.count(string(a.fault), 1)
	switch {
	case a.fault == Stop:
		s.run.suspend(ctx, &rep.node, a.lasts)
	case slices.Contains([]Fault{Kill, Leave}, a.fault):
		s.restart(ctx, rep, a)
	default:
		cores := nodeNames(s.run.o.Nodes)
		if core := rep.core(ctx); a.fault == Cut && core != "" {
			cores = []string{core}
		}
		rep.links.Cut([]string{rep.name}, cores)
		wait.Sleep(ctx, a.lasts)
		rep.links.Heal()
	}
}

func (s *replicaFaults) restart(ctx context.Context, rep *replica, a action) {
	if p := rep.takeDown(); a.fault == Kill {
		p.Kill()
	} else if !p.Leave() {
		s.run.ledger.Fail("replica %s did not stop gracefully within %s of SIGTERM", rep.name, child.LeaveTimeout)
	}
	wait.Sleep(ctx, a.lasts)
	if err := s.start(ctx, rep); err != nil && ctx.Err() == nil {
		s.run.ledger.Fail("replica %s did not restart: %v", rep.name, err)
	}
}

// core returns the name of the replica's core, or "" if that is not known.
func (r *replica) core(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, aimTimeout)
	defer cancel()
	status, err := r.api().Status(ctx)
	if err != nil || status.ReadReplica == nil {
		return ""
	}
	return status.ReadReplica.Core
}

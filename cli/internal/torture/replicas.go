package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/cli/internal/child"
	"github.com/kvnode/kvnode/cli/internal/torture/internal/replicacheck"
	"github.com/kvnode/kvnode/kv"
)

// MaxReplicas is the limit of Options.Replicas.
const MaxReplicas = 16

// replica is a read replica or a device, across restarts of its process.
type replica struct {
	node

	// links holds its proxies to the nodes' HTTP addresses. They heal independently of all others.
	links *bus.Links
	args  []string
}

// replicaSet is the read replicas of a run, with their clients and faults.
type replicaSet struct {
	run      *run
	workload *replicacheck.Workload
	faults   *replicaFaults
}

// startReplicas creates the replicas' table and starts them, if the run has any.
func (r *run) startReplicas(ctx context.Context, options kv.TableOptions) error {
	if r.o.Replicas == 0 {
		return nil
	}
	if _, err := r.cluster.nodes[0].api().CreateTable(ctx, replicacheck.Table, options); err != nil {
		return fmt.Errorf("create table %s: %w", replicacheck.Table, err)
	}
	var clients []replicacheck.Replica
	for i := range r.o.Replicas {
		rep, err := r.cluster.addReplica("r"+strconv.Itoa(i), r.o.Logs, r.cluster.httpAddrs())
		if err != nil {
			return err
		}
		rep.args = append(rep.args, "--http", anyPort, "--read", "local")
		clients = append(clients, replicacheck.Replica{Name: rep.name, Client: rep.api})
	}
	r.replicas = &replicaSet{run: r, workload: replicacheck.New(clients, r.o.Consistent)}
	r.replicas.faults = r.newReplicaFaults(r.replicas.start, r.replicas.workload.Count)
	var errs []error
	for _, rep := range r.cluster.replicas {
		errs = append(errs, r.replicas.start(ctx, rep))
	}
	return errors.Join(errs...)
}

// addReplica prepares a replica that reaches the nodes only through its proxies, which lead to addrs.
func (c *cluster) addReplica(name, logs string, addrs []string) (*replica, error) {
	log, err := os.Create(filepath.Join(logs, name+".log"))
	if err != nil {
		return nil, fmt.Errorf("logs: %w", err)
	}
	rep := &replica{
		name: name, log: log, up: make(chan struct{}), links: bus.NewLinks(),
		args: []string{"--name", name},
	}
	c.replicas = append(c.replicas, rep)
	for i, n := range c.nodes {
		rep.links.Attach(n.name, addrs[i])
		via, err := rep.links.Via(name, n.name)
		if err != nil {
			return nil, fmt.Errorf("proxy from %s to %s: %w", name, n.name, err)
		}
		rep.args = append(rep.args, "--follow", via, "--dial", n.http+"="+via)
	}
	return rep, nil
}

// playWithReplicas runs an episode while the replicas or devices, if any, have clients and faults of their
// own. The caller calls check once the nodes have recovered and their clients have paused.
func (r *run) playWithReplicas(ctx context.Context, e episode) (check func()) {
	s := r.replicas
	switch {
	case r.devices != nil:
		r.devices.faults.play(ctx, e)
		return func() { r.devices.compare(ctx) }
	case s == nil:
		r.play(ctx, e)
		return func() {}
	}
	round := s.workload.Begin(ctx, len(e.lanes) > 0)
	s.faults.play(ctx, e)
	round.StopWriting()
	return func() { s.check(ctx, round) }
}

// check ends a round. After a violation at the nodes there is nothing to compare replicas with.
func (s *replicaSet) check(ctx context.Context, round *replicacheck.Round) {
	defer round.Stop()
	if ctx.Err() != nil || len(s.run.ledger.Violations()) > 0 {
		return
	}
	s.run.setActivity("compare the replicas with the nodes")
	settling, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	if err := round.Check(settling, s.run.cluster.nodes[0].api()); err != nil && ctx.Err() == nil {
		s.run.ledger.Fail("%v", err)
	}
}

func (s *replicaSet) start(ctx context.Context, rep *replica) error {
	p, err := child.Start(ctx, s.run.o.Program, rep.args, func(line string) {
		rep.scanLogLine(line, s.run.ledger)
		switch {
		case strings.Contains(line, `msg="table copied in full"`) && field(line, "table") == replicacheck.Table:
			s.workload.RecordFullCopy(rep.name)
		case strings.Contains(line, `msg="following a node"`):
			s.workload.Count("connections to a core", 1)
		}
	})
	if err != nil {
		return fmt.Errorf("%w: replica %s: %w", ErrCluster, rep.name, err)
	}
	return s.run.cluster.bringUp(ctx, &rep.node, p)
}

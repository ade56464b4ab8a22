package torture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/kvnode/kvnode/cli/internal/child"
	"github.com/kvnode/kvnode/cli/internal/torture/internal/editcheck"
	"github.com/kvnode/kvnode/cli/internal/torture/internal/formcheck"
)

// deviceSet is the devices of a run. Each has one editor, which shares the keys and the history of the
// nodes' editors. A checkpoint first waits for the pending writes, so it checks those like any edit.
type deviceSet struct {
	run     *run
	faults  *replicaFaults
	proxies *pushProxies
	editors []*editcheck.GoEditor // by device

	mu     sync.Mutex // guards counts
	counts map[string]int
}

func (o Options) checkDevices() error {
	switch {
	case o.Devices == 0:
		return nil
	case o.Devices < 0 || o.Devices > MaxReplicas:
		return fmt.Errorf("%w: use 0 to %d devices", ErrOptions, MaxReplicas)
	case !o.OnDisc || o.Consistent || o.Content || o.Sites > 0 || o.Replicas > 0:
		return fmt.Errorf("%w: devices are tested with eventual tables on disk, and without sites, replicas or content", ErrOptions)
	default:
		return nil
	}
}

// startDevices starts the devices, if the run has any, and waits for their first copies.
func (r *run) startDevices(ctx context.Context) (err error) {
	if r.o.Devices == 0 {
		return nil
	}
	s := &deviceSet{run: r, counts: map[string]int{}}
	if s.proxies, err = openPushProxies(ctx, r.cluster.nodes); err != nil {
		return err
	}
	r.devices, s.faults = s, r.newReplicaFaults(s.start, s.count)
	tables := editcheck.Sums + "," + editcheck.Documents
	if r.o.Forms {
		tables += "," + formcheck.Table
	}
	for i := range r.o.Devices {
		d, err := r.cluster.addReplica("d"+strconv.Itoa(i), r.o.Logs, s.proxies.addrs)
		if err != nil {
			return err
		}
		d.http = r.cluster.freeAddr(ctx)
		d.args = append(d.args, "--http", d.http, "--data", filepath.Join(r.o.Logs, d.name), "--tables", tables)
		s.editors = append(s.editors, &editcheck.GoEditor{})
		if err := s.start(ctx, d); err != nil {
			return err
		}
		if !d.awaitReady(ctx, settleTimeout) {
			return fmt.Errorf("%w: device %s does not become ready", ErrCluster, d.name)
		}
	}
	return nil
}

func (s *deviceSet) start(ctx context.Context, d *replica) error {
	p, err := child.Start(ctx, s.run.o.Program, d.args, func(line string) { d.scanLogLine(line, s.run.ledger) })
	if err != nil {
		return fmt.Errorf("%w: device %s: %w", ErrCluster, d.name, err)
	}
	return s.run.cluster.bringUp(ctx, &d.node, p)
}

func (s *deviceSet) close() {
	s.proxies.close()
	for _, editor := range s.editors {
		editor.Close()
	}
}

func (s *deviceSet) count(what string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[what] += n
}

// startEditors lets the editor of every device work until ctx is done.
func (s *deviceSet) startEditors(ctx context.Context, work *sync.WaitGroup) {
	for i := range s.editors {
		random := rand.New(rand.NewPCG(^s.run.o.Seed, ^uint64(i)))
		work.Go(func() {
			s.run.edits.repeat(ctx, random, func() bool {
				s.edit(ctx, i, random)
				return true
			})
		})
	}
}

// edit makes one edit at a device, and reports whether the device has acknowledged it.
func (s *deviceSet) edit(ctx context.Context, i int, random *rand.Rand) bool {
	d := s.run.cluster.replicas[i]
	attempt := s.run.edits.history.BeginAtDevice(d.name, d.http, random)
	if attempt == nil {
		return false
	}
	answer, _ := s.run.edits.perform(ctx, s.editors[i], d.name, "at a device", attempt)
	return answer.Outcome == editcheck.Acknowledged
}

// awaitDevices is awaitDelivery for a run that may have no devices.
func (r *run) awaitDevices(ctx context.Context) {
	if r.devices != nil {
		r.devices.awaitDelivery(ctx)
	}
}

// awaitDelivery waits until no device has a pending write.
func (s *deviceSet) awaitDelivery(ctx context.Context) {
	defer s.noteDeliveryTime(time.Now())
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for _, d := range s.run.cluster.replicas {
		api, err := d.awaitClient(ctx)
		if err == nil {
			err = api.AwaitPending(ctx)
		}
		if err != nil && s.run.ctx.Err() == nil {
			s.run.ledger.Fail("device %s has not delivered its writes, although there are no faults: %v", d.name, err)
		}
	}
}

// noteDeliveryTime keeps the longest wait for the pending writes.
func (s *deviceSet) noteDeliveryTime(began time.Time) {
	const longest = "delivery after healing, longest in ms"
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[longest] = max(s.counts[longest], int(time.Since(began).Milliseconds()))
}

// compare checks that every device shows the values on which the nodes have agreed.
func (s *deviceSet) compare(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for _, d := range s.run.cluster.replicas {
		if len(s.run.ledger.Violations()) > 0 {
			return
		}
		var differs error
		isEqual := poll(ctx, func() bool {
			if err := s.compareDevice(ctx, d); ctx.Err() == nil {
				differs = err
			}
			return differs == nil
		})
		if !isEqual && s.run.ctx.Err() == nil {
			s.run.ledger.Fail("device %s: %v", d.name, differs)
		}
		s.count("copies compared", 1)
	}
}

func (s *deviceSet) compareDevice(ctx context.Context, d *replica) error {
	api, err := d.awaitClient(ctx)
	if err != nil {
		return err
	}
	for at, want := range s.run.snapshots[0].keys {
		if !isEdited(at.Table) {
			continue
		}
		e, err := api.Get(ctx, at.Table, at.Key)
		if err != nil {
			return fmt.Errorf("get %s: %w", at, err)
		}
		if string(e.Value) != want.value || e.Pending {
			return fmt.Errorf("%w: for %s it shows %.60q (pending: %t), and the nodes %.60q", errDiverged, at, e.Value, e.Pending, want.value)
		}
	}
	return nil
}

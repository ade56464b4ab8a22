package torture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/editcheck"
)

// With Options.Saves, each editor also serves a person, who keeps forms open across faults; see
// editcheck.Person. The editor's turns go to that person and to ordinary edits, which give the saves
// something to be merged with. It is idle in the other turns, so that the forms do not all wait for a fault.
const (
	formChance = 0.2
	editChance = 0.1
)

func (o Options) checkSaves() error {
	hasPlainTablesOnDisk := o.OnDisc && !o.Consistent && !o.Content && o.Sites == 0
	if o.Saves && !hasPlainTablesOnDisk {
		return fmt.Errorf("%w: saves are tested with eventual tables on disk, and without sites or content", ErrOptions)
	}
	return nil
}

// lacksFault reports whether some kind of fault has not been injected yet.
func (r *run) lacksFault() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(episodeFaults(r.o.Faults), func(f Fault) bool { return r.faults[f] == 0 })
}

// startPeople is start for a run with saves.
func (w *editWorkload) startPeople(ctx context.Context, work *sync.WaitGroup) {
	var devices []string
	for _, d := range w.run.cluster.replicas[:w.run.o.Devices] {
		devices = append(devices, d.http)
	}
	for i, editor := range w.editors {
		random := rand.New(rand.NewPCG(^w.run.o.Seed, uint64(i)+2))
		person := w.history.NewPerson(editcheck.PersonConfig{
			Name: w.nameOf(i), Editor: editor, Nodes: w.run.cluster.httpAddrs(), Devices: devices,
			Rand: random, Timeout: callTimeout, Logf: w.run.note,
		})
		w.people = append(w.people, person)
		turn := func() bool {
			switch draw := random.Float64(); {
			case draw < formChance:
				return w.expectSuccess(ctx, person.Work(ctx))
			case draw < formChance+editChance:
				return w.edit(ctx, i, random)
			default:
				return true
			}
		}
		work.Go(func() { w.repeat(ctx, random, turn) })
	}
}

// expectSuccess records a person's error as a violation, and reports whether there was none.
func (w *editWorkload) expectSuccess(ctx context.Context, err error) bool {
	if err != nil && ctx.Err() == nil {
		w.run.ledger.Fail("%v", err)
	}
	return err == nil
}

// finishSaves sends the saves that faults have delayed, so that a checkpoint knows the outcome of each. No
// editor may be active.
func (w *editWorkload) finishSaves(ctx context.Context) {
	if !slices.ContainsFunc(w.people, (*editcheck.Person).HasPending) {
		return
	}
	w.run.awaitDevices(ctx)
	if _, ok := w.run.awaitConvergence(ctx); !ok {
		return
	}
	for _, person := range w.people {
		w.expectSuccess(ctx, person.FinishPending(ctx))
	}
}

// saveOpenForms ends a run by saving the forms that are still open, some of them since its start.
func (w *editWorkload) saveOpenForms(ctx context.Context) {
	if len(w.run.ledger.Violations()) > 0 {
		return
	}
	w.run.setActivity("save the forms that are still open")
	for _, person := range w.people {
		person.BeginLastSaves()
	}
	w.finishSaves(ctx)
	w.run.awaitDevices(ctx)
	if _, ok := w.run.awaitConvergence(ctx); !ok {
		return
	}
	w.checkpoint(w.run.snapshots[0])
	if w.run.devices != nil {
		w.run.devices.compare(ctx)
	}
}

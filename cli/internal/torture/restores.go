package torture

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/dev/test/restorecheck"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// hangUp is the fault of a client that closes its connection during a restore.
	hangUp Fault = "hang-up"
	// episodesPerRestore is how many episodes earn each fault of restores another round.
	episodesPerRestore = 10
	// dropChance is the probability that a round restores into no table, instead of replacing one.
	dropChance = 0.25
	// restoreCut is the longest time for which a restoring node is cut off. It lets the members suspect it.
	restoreCut = 6 * time.Second
)

// restoreWorkload restores a table of each kind at once, at one node, and interrupts that with one fault.
// It follows the episodes, whose checks expect tables that are never replaced.
type restoreWorkload struct {
	run    *run
	rand   *rand.Rand
	tables []*restorecheck.Table
	// usual is the shortest time in which each table has been restored. A fault comes within one of them.
	usual []time.Duration
}

// tortureRestores runs the rounds of restores, unless the run is about saves or a guarantee has been violated.
func (r *run) tortureRestores(ctx context.Context) error {
	if hasOwnSubject := r.o.Saves || r.o.Forms || r.o.isInModel; hasOwnSubject || len(r.ledger.Violations()) > 0 {
		return nil
	}
	stopReporting := r.startReporting(ctx)
	defer stopReporting()
	r.setActivity("back up a table of each kind")
	r.report.Restores = map[string]int{}
	w := &restoreWorkload{run: r, rand: rand.New(rand.NewPCG(^r.o.Seed, 2))}
	plan := planner{faults: r.o.Faults}
	faults := shuffleBag[Fault]{all: append(plan.allowed(Kill, Split, Power), hangUp)}
	err := w.createTables(ctx)
	if err == nil {
		err = w.playRound(ctx, "")
	}
	for i := 0; err == nil && i < len(faults.all)*(1+r.report.Episodes/episodesPerRestore); i++ {
		fault, _ := faults.take(w.rand)
		err = w.playRound(ctx, fault)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	if err != nil {
		r.ledger.Fail("restores: %v", err)
	}
	return nil
}

// kinds returns the kinds of table that survive the faults of the run.
func (w *restoreWorkload) kinds() []restorecheck.Kind {
	o := w.run.o
	if o.Consistent {
		return restorecheck.StrongKinds()
	}
	return slices.DeleteFunc(restorecheck.EventualKinds(), func(k restorecheck.Kind) bool {
		return k.Options.Storage == kv.InMemory || !o.OnDisc && kinds.Has(k.Options, kinds.Unreplicated|kinds.References)
	})
}

func (w *restoreWorkload) createTables(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	var nodes []restorecheck.Node
	for _, n := range w.run.cluster.nodes {
		nodes = append(nodes, n.store)
	}
	for _, k := range w.kinds() {
		t, err := restorecheck.NewTable(ctx, k, nodes)
		if err != nil {
			return err
		}
		w.tables, w.usual = append(w.tables, t), append(w.usual, settleTimeout)
	}
	return nil
}

// playRound restores all tables with one fault, or with none. An error is a violation.
func (w *restoreWorkload) playRound(ctx context.Context, fault Fault) error {
	at := w.rand.IntN(w.run.o.Nodes)
	w.run.setActivity("restore a table of each kind at %s", w.run.name(at))
	waiting, cancel := context.WithTimeout(ctx, 2*settleTimeout)
	defer cancel()
	if err := w.dropSome(waiting); err != nil {
		return err
	}
	delay := time.Duration(w.rand.Float64() * float64(pick(w.rand, w.usual)))
	restoring, interrupt := context.WithCancel(waiting)
	defer interrupt()
	rounds, errs, began := make([]*restorecheck.Round, len(w.tables)), make([]error, len(w.tables)), time.Now()
	var restores sync.WaitGroup
	for i, t := range w.tables {
		api := w.run.cluster.nodes[at].api()
		if kinds.Has(t.Options, kinds.Unreplicated) {
			api = w.run.cluster.nodes[0].api()
		}
		rounds[i] = t.Begin(waiting, fault == Kill || fault == Power)
		restores.Go(func() {
			if _, errs[i] = api.Restore(restoring, bytes.NewReader(rounds[i].Backup), kv.RestoreAs(rounds[i].Mode)); errs[i] == nil {
				w.usual[i] = min(w.usual[i], time.Since(began))
			}
		})
	}
	if fault != "" && wait.Sleep(ctx, delay) {
		w.inject(ctx, fault, at, interrupt) // a process must outlive the round
	}
	restores.Wait()
	var err error
	if fault == "" {
		err = errors.Join(errs...)
	}
	return errors.Join(err, w.awaitRecovery(waiting), w.endRounds(waiting, rounds, errs))
}

func (w *restoreWorkload) dropSome(ctx context.Context) error {
	var errs []error
	for _, t := range w.tables {
		if w.rand.Float64() < dropChance {
			errs = append(errs, t.Drop(ctx))
		}
	}
	return errors.Join(errs...)
}

// inject injects a fault at the node that restores, and heals it.
func (w *restoreWorkload) inject(ctx context.Context, fault Fault, at int, interrupt func()) {
	w.run.report.Restores["interrupted by "+string(fault)]++
	others := slices.DeleteFunc(w.rand.Perm(w.run.o.Nodes), func(i int) bool { return i == at })
	a := action{fault: fault, nodes: []int{at}}
	if fault == hangUp {
		interrupt()
		wait.Sleep(ctx, pause) // a swap that has begun is completed without its client
		return
	}
	for _, n := range w.run.cluster.nodes {
		n.mu.Lock()
		n.mayMissRestores = true
		n.mu.Unlock()
	}
	if fault == Split {
		a.others, a.lasts = others, time.Duration(w.rand.Int64N(int64(restoreCut)))
	}
	if fault == Power {
		a.nodes = append(others, at)
	}
	w.run.inject(ctx, a)
}

func (w *restoreWorkload) awaitRecovery(ctx context.Context) error {
	err := w.run.awaitAll(ctx, func(api *rest.Client) error {
		status, err := api.Status(ctx)
		if err != nil {
			return err
		}
		return w.run.checkConnected(status)
	})
	if err != nil || !w.run.o.Consistent {
		return err
	}
	return w.run.awaitSeats(ctx)
}

// endRounds checks the tables, given the errors of their restores, and counts the outcomes.
func (w *restoreWorkload) endRounds(ctx context.Context, rounds []*restorecheck.Round, errs []error) error {
	var violations []error
	for i, round := range rounds {
		outcome, err := round.End(ctx, errs[i])
		if violations = append(violations, err); err == nil {
			w.run.note("table %s was %s: %v", w.tables[i].Name, outcome, errs[i])
			w.run.report.Restores["tables "+string(outcome)]++
		}
	}
	return errors.Join(violations...)
}

// setAsideFileOf returns the file that a line of a log names, if the line says that the node has set writes aside.
// It must do so if it has acknowledged them while a node that it could not reach replaced their table.
func setAsideFileOf(line string) (path string, ok bool) {
	_, after, ok := strings.Cut(line, "the writes that it had to discard are in ")
	path, _, _ = strings.Cut(after, ": import ")
	return path, ok
}

// checkSetAside checks such a file. It then removes it, as the node asks its operator to.
func checkSetAside(path string) error {
	file, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the writes that were set aside: %w", err)
	}
	if err := restorecheck.CheckSetAside(bytes.NewReader(file)); err != nil {
		return err
	}
	return os.Remove(path)
}

// store implements restorecheck.Node.
func (n *node) store() restorecheck.Store {
	if api := n.api(); api != nil {
		return clientStore{api}
	}
	return nil
}

// clientStore is a client whose Put has the signature of a node's.
type clientStore struct{ *rest.Client }

func (s clientStore) Put(ctx context.Context, table string, kvs []kv.KV, _ ...kv.WriteOption) (kv.Written, error) {
	return s.Client.Put(ctx, table, kvs)
}

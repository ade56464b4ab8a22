package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/editcheck"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/internal/dev/test/sumhandler"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// minGoEditors is the number of editors in this process, unless there are more nodes than that.
	minGoEditors = 4
	// powerEditTimeout bounds an edit in a run that has only power cuts. After one, no node may be able
	// to decide a retry, and each checkpoint would wait ten seconds for Modify to give up.
	powerEditTimeout = 1500 * time.Millisecond
)

// editWorkload is the three-way tables of a run, with their editors.
type editWorkload struct {
	run     *run
	history *editcheck.History
	editors []editcheck.Editor
	people  []*editcheck.Person // by editor, with Options.Saves
	// handlers maps each table to its handler.
	handlers map[string]string
}

// newEditWorkload leaves out the documents if the run has a content table. Such a run has many short
// episodes and loses disks.
func newEditWorkload(r *run) *editWorkload {
	handlers := map[string]string{editcheck.Sums: sumhandler.Name}
	if !r.o.Content {
		handlers[editcheck.Documents] = "json-merge"
	}
	history := editcheck.NewHistory(r.o.OnDisc, !r.o.Content)
	if r.o.Sites > 0 {
		history.UseRemoteLevel()
	}
	return &editWorkload{run: r, history: history, handlers: handlers}
}

func isEdited(table string) bool { return table == editcheck.Documents || table == editcheck.Sums }

// createTables creates the tables. The nodes must be connected, since a table is three-way only if
// the node knows that all members support that.
func (w *editWorkload) createTables(ctx context.Context, api *rest.Client) error {
	if _, err := api.InstallPlugin(ctx, sumhandler.Name, sumhandler.Module(), kv.Limits{}); err != nil {
		return fmt.Errorf("install handler %s: %w", sumhandler.Name, err)
	}
	for table, handler := range w.handlers {
		// The storage is the nodes' default.
		if _, err := api.CreateTable(ctx, table, kv.TableOptions{Handler: handler, Merge: w.run.o.Merge, Scope: w.run.o.scopeOf(table)}); err != nil {
			return fmt.Errorf("create table %s: %w", table, err)
		}
	}
	if w.handlers[editcheck.Documents] == "" {
		return nil
	}
	return warmUp(ctx, api)
}

// warmUp creates a conflict in the table of documents. The nodes then converge only once they have all
// compiled json-merge, which would otherwise delay the editors of the first episode.
func warmUp(ctx context.Context, api *rest.Client) error {
	const key = "warm-up"
	absent, err := api.Get(ctx, editcheck.Documents, key)
	if !errors.Is(err, kv.ErrNotFound) {
		return errors.Join(fmt.Errorf("%w: a new table does not report that key %s is absent", ErrCluster, key), err)
	}
	for _, value := range []string{`{"a":1}`, `{"b":1}`} {
		if _, err := api.Put(ctx, editcheck.Documents, []kv.KV{{Key: key, Value: []byte(value)}}, rest.WithContext(absent.Context)); err != nil {
			return fmt.Errorf("put %s: %w", key, err)
		}
	}
	return nil
}

// openEditors creates the editors. Even after an error, the caller must call closeEditors.
func (w *editWorkload) openEditors(ctx context.Context) error {
	for range max(minGoEditors, w.run.o.Nodes) {
		w.editors = append(w.editors, &editcheck.GoEditor{})
	}
	for _, command := range w.run.o.Editors {
		program, err := editcheck.StartProgram(ctx, command, w.run.log)
		if err != nil {
			return fmt.Errorf("%w: %w; see torture.log", ErrOptions, err)
		}
		w.editors = append(w.editors, program)
	}
	return nil
}

func (w *editWorkload) closeEditors() {
	for _, editor := range w.editors {
		editor.Close()
	}
}

// start lets every editor work until ctx is done. They pause during checkpoints.
func (w *editWorkload) start(ctx context.Context, work *sync.WaitGroup) {
	if w.run.o.Saves {
		w.startPeople(ctx, work)
		return
	}
	for i := range w.editors {
		random := rand.New(rand.NewPCG(^w.run.o.Seed, uint64(i)+2))
		work.Go(func() { w.repeat(ctx, random, func() bool { return w.edit(ctx, i, random) }) })
	}
}

// repeat calls edit, except during checkpoints, until it returns false or ctx is done.
func (w *editWorkload) repeat(ctx context.Context, random *rand.Rand, edit func() bool) {
	for isWorking := true; isWorking && wait.Sleep(ctx, time.Duration(random.Int64N(int64(maxThinkTime)))); {
		w.run.clientGate.RLock()
		isWorking = ctx.Err() == nil && edit()
		w.run.clientGate.RUnlock()
	}
}

// edit gives an editor one edit, usually for its own node. It reports whether the editor still works.
func (w *editWorkload) edit(ctx context.Context, i int, random *rand.Rand) bool {
	nodes := w.run.cluster.httpAddrs()
	first := i % len(nodes)
	if random.Float64() < otherNodeChance {
		first = random.IntN(len(nodes))
	}
	editor, name := w.editors[i], w.nameOf(i)
	attempt := w.history.Begin(name, slices.Concat(nodes[first:], nodes[:first]), random)
	if attempt == nil {
		return true
	}
	_, isWorking := w.perform(ctx, editor, name, editor.Language(), attempt)
	return isWorking
}

func (w *editWorkload) nameOf(editor int) string {
	return "e" + strconv.Itoa(editor) + " (" + w.editors[editor].Language() + ")"
}

// perform lets an editor make an attempt, and records the answer, which is counted under the group.
func (w *editWorkload) perform(ctx context.Context, editor editcheck.Editor, name, group string, attempt *editcheck.Attempt) (_ editcheck.Answer, isWorking bool) {
	call, cancel := context.WithTimeout(ctx, w.timeoutOf(editor))
	defer cancel()
	answer, err := editor.Edit(call, attempt.Edit)
	if err != nil {
		answer = editcheck.Answer{Outcome: editcheck.Unknown}
		if ctx.Err() == nil {
			w.run.ledger.Fail("editor %s, at %s/%s: %v", name, attempt.Table, attempt.Key, err)
		}
	}
	if w.run.o.Saves && answer.State == kv.Failed {
		w.run.ledger.Fail("editor %s finds that %s/%s is failed", name, attempt.Table, attempt.Key)
	}
	w.history.End(attempt, group, answer)
	return answer, err == nil
}

// timeoutOf returns how long an editor has for one edit. A program does not survive its timeout.
func (w *editWorkload) timeoutOf(editor editcheck.Editor) time.Duration {
	if _, isGo := editor.(*editcheck.GoEditor); isGo && slices.Equal(episodeFaults(w.run.o.Faults), []Fault{Power}) {
		return powerEditTimeout
	}
	return callTimeout
}

// checkpoint checks the edits against a snapshot on which all nodes agree.
func (w *editWorkload) checkpoint(agreed snapshot) {
	for _, text := range w.history.Checkpoint(func(p ledger.Place) kv.Entry {
		view, exists := agreed.keys[p]
		if !exists {
			return kv.Entry{}
		}
		return kv.Entry{Value: []byte(view.value), State: view.state, Reason: view.reason}
	}) {
		w.run.ledger.Fail("%s", text)
	}
}

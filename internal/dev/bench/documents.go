package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/kv"
)

// documentPrefix starts the names of the rows that edit and merge documents.
const documentPrefix = "document-"

func documentTrials(o options) []trial {
	return slices.Concat(
		editing{size: 1_000, documents: o.keys(100), steps: o.keys(100)}.trials("spread-1k"),
		editing{size: 1_000, documents: 1, steps: o.keys(60)}.trials("hot-1k"),
		editing{size: 1 << 20, documents: o.keys(4), steps: o.keys(3)}.trials("spread-1m"),
		largeDocumentTrials(o),
		singleMergeTrials(),
	)
}

// largeDocumentTrials have so many edits that fetching one whole value adds less than a tenth to their bytes.
// On disk, the documents are several times as large as a node's write buffers.
func largeDocumentTrials(o options) []trial {
	const size = 100_000
	trials := slices.Concat(
		editing{size: size, documents: o.keys(16), steps: o.keys(150)}.trials("100k-spread", diskSystem),
		editing{size: size, documents: 1, steps: o.keys(50)}.trials("100k-hot", diskSystem),
		editing{size: size, documents: o.keys(200), steps: o.keys(500)}.diskTrials("100k-disk"),
		editing{size: size, documents: o.keys(16), steps: o.keys(60)}.absentTrials("100k-absent"),
	)
	for i := range trials {
		trials[i].section = largeDocumentSection
	}
	return trials
}

// editing is the whole job of keeping shared documents: clients at three replicas run an
// editScript, and in the end every replica must have every edit exactly once. The work is a fixed
// number of edits, not a fixed time, because what an edit costs depends on how many came before.
type editing struct{ size, documents, steps int }

const (
	editingSection       = "Editing documents at three nodes"
	largeDocumentSection = "Editing documents of 100 kB at three nodes"
)

func (e editing) title() string {
	return fmt.Sprintf("%d kB, %s on %s", e.size/1000, counted(e.steps*numEditors, "edit"), counted(e.documents, "key"))
}

func (e editing) trials(name string, moreSystems ...string) []trial {
	r := row{section: editingSection, title: e.title(), keepsCluster: true, maxRounds: 3, measure: e.measure}
	libraries := crdtTrials(documentPrefix+name, r, func() crdtJob { return crdtJob{Script: new(e.script())} })
	return slices.Concat(r.on(documentPrefix+name, httpSystem), r.on(documentPrefix+name, moreSystems...), libraries)
}

func (e editing) script() editScript { return newEditScript(e.size, e.documents, e.steps) }

// measure runs the script on kvnode. The first round runs it twice, to warm up. Only that first
// run shows the bytes kept, which would otherwise include what is left of earlier runs.
func (e editing) measure(ctx context.Context, s *site) (f figures, err error) {
	if err := s.growTo(ctx, numReplicas); err != nil {
		return nil, err
	}
	t := scriptedTable{kvnodeCluster: s.cluster.(*kvnodeCluster), script: e.script(), name: "warm-up"}
	var first figures
	if s.round == 0 {
		if first, err = t.measure(ctx); err != nil {
			return nil, err
		}
	}
	t.name = fmt.Sprint("documents-", s.round)
	if f, err = t.measure(ctx); err != nil {
		return nil, err
	}
	delete(f, keptBytes)
	if first != nil {
		f[keptBytes] = first[keptBytes]
	}
	return f, nil
}

// scriptedTable is a three-way table that lives for one run of a script.
type scriptedTable struct {
	*kvnodeCluster

	name   string
	script editScript
}

func (t scriptedTable) measure(ctx context.Context) (figures, error) {
	if err := t.create(ctx); err != nil {
		return nil, fmt.Errorf("create the documents: %w", err)
	}
	var longest time.Duration
	cost, err := t.costOf(ctx, func() error {
		return t.site.profiled(func() (err error) {
			longest, err = t.edit(ctx)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	f := figures{slowest: micros(longest) / 1000}
	for m, sum := range cost {
		f[m] = sum / float64(len(t.script.Steps)*numEditors)
	}
	if err := t.check(ctx, func(i int) document { return t.script.Want[i] }); err != nil {
		return nil, err
	}
	return f, t.clients[0].DropTable(ctx, t.name)
}

func (t scriptedTable) create(ctx context.Context) error {
	// Under the rule sum, an edit that is merged twice changes the total twice, so the check finds it.
	options := kv.TableOptions{Handler: "json-merge", HandlerConfig: new(`{"/records/*/total":"sum"}`)}
	options.Documents = t.site.System == diskSystem
	if _, err := t.clients[0].CreateTable(ctx, t.name, options); err != nil {
		return err
	}
	value, err := json.Marshal(t.script.Initial)
	if err != nil {
		return err
	}
	for i := range t.script.Want {
		if _, err := t.clients[0].Put(ctx, t.name, []kv.KV{{Key: keyOf(i), Value: value}}); err != nil {
			return err
		}
	}
	return t.check(ctx, func(int) document { return t.script.Initial })
}

// edit lets each client make its edits as fast as they are acknowledged, and returns the longest
// time that one took. Any error fails the row.
func (t scriptedTable) edit(ctx context.Context) (time.Duration, error) {
	g, ctx := errgroup.WithContext(ctx)
	longest := make([]time.Duration, numEditors)
	for client := range numEditors {
		g.Go(func() error {
			for _, step := range t.script.Steps {
				began := time.Now()
				if err := t.modify(ctx, step[client]); err != nil {
					return fmt.Errorf("edit %s: %w", keyOf(step[client].Document), err)
				}
				longest[client] = max(longest[client], time.Since(began))
			}
			return nil
		})
	}
	err := g.Wait()
	return slices.Max(longest), err
}

func (t scriptedTable) modify(ctx context.Context, e documentEdit) error {
	written, err := t.clients[e.Replica%len(t.clients)].Modify(ctx, t.name, keyOf(e.Document), func(current kv.Entry) ([]byte, error) {
		return e.rewrite(current.Value)
	})
	if err == nil && written.Acked < len(t.clients) {
		return errMemberMissing
	}
	return err
}

// check reads every document at every node. It does not wait, because all nodes have acknowledged every write.
func (t scriptedTable) check(ctx context.Context, want func(i int) document) error {
	for member, client := range t.clients {
		for i := range t.script.Want {
			e, err := client.Get(ctx, t.name, keyOf(i))
			if err = errors.Join(err, want(i).check(e.Value)); err != nil {
				return fmt.Errorf("%s at member %d (%s %s): %w", keyOf(i), member, e.State, e.Reason, err)
			}
		}
	}
	return nil
}

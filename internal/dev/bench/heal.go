package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

// heal is the benchmark of recovery from a network split. It cuts node a off from b and c, writes
// on both sides, and measures the time from when the network is restored. With a handler both sides
// write all keys; without one each writes half of them. With a base the table is three-way, and the
// sides edit keys that all nodes had before.
type heal struct {
	handler

	keys int
	// base is a pattern like those of the handler.
	base string
}

// threeWayHealTrials alternate with heal-plain and heal-conflicts. The first has the handler and the
// values of the latter, so that it shows what the mode costs.
func threeWayHealTrials(o options) []trial {
	documents := handler{"built in", "json-merge", `{"id":"#","a":1,"b":0}`, `{"id":"#","a":0,"b":2}`, `{"id":"#","a":1,"b":2}`}
	union := heal{keys: o.keys(100_000), handler: unionInC(), base: "o#"}.row()
	ofDocuments := heal{keys: o.keys(100_000), handler: documents, base: `{"id":"#","a":0,"b":0}`}
	jsonMerge := ofDocuments.row()
	union.pairedWith, jsonMerge.pairedWith = "heal-plain", "heal-plain"
	return slices.Concat(
		union.on("heal-three-way", togetherSystem), jsonMerge.on("heal-json-merge", togetherSystem),
		crdtTrials("heal-json-merge", jsonMerge, func() crdtJob { return crdtJob{Split: ofDocuments.forLibrary(o.keys(crdtConflicts))} }),
	)
}

func (h heal) row() row {
	title := counted(h.keys, "key") + " without conflict"
	if h.example != "" {
		title = fmt.Sprintf("%s, %s (%s)", counted(h.keys, "conflict"), h.language, h.example)
	}
	if h.base != "" {
		title += ", three-way"
	}
	return row{section: "After a split", title: title, serverless: true, maxRounds: 5, measure: h.measure}
}

func (h heal) measure(ctx context.Context, s *site) (f figures, err error) {
	lab, err := kvnode.OpenLab(ctx, []string{"a", "b", "c"}, func(c *kvnode.Config) { c.CacheDir = filepath.Join(s.Dir, "handlers") })
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lab.Close(ctx)) }()
	if err := h.createTable(ctx, lab.Node("a")); err != nil {
		return nil, err
	}
	sp := h.split(s, lab)
	if err := sp.diverge(ctx); err != nil {
		return nil, err
	}
	err = s.profiled(func() error {
		f, err = sp.reconnect(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	step := h.keys/numChecked + 1
	return f, errors.Join(sp.read(ctx, "b", 0, step), sp.read(ctx, "c", 0, step))
}

func (h heal) createTable(ctx context.Context, n *kvnode.Node) error {
	var options kv.TableOptions
	if h.base != "" {
		options.Merge = kv.MergeThreeWay
	}
	if slices.Contains(kvnode.Builtins(), h.example) {
		options.Handler = h.example
	} else if h.example != "" {
		module, err := examples.Read(os.DirFS("../../../plugins/examples"), h.example)
		if err != nil {
			return err
		}
		if _, err := n.InstallPlugin(ctx, table, module, kv.Limits{}); err != nil {
			return err
		}
	}
	_, err := n.CreateTable(ctx, table, options)
	return err
}

func (h heal) split(s *site, lab *kvnode.Lab) split {
	entries := func(pattern string) []kv.KV {
		all := make([]kv.KV, h.keys)
		for i := range all {
			// The example handler "origin" reads a region from the key.
			all[i] = kv.KV{Key: "eu/" + keyOf(i), Value: numbered(pattern, i)}
		}
		return all
	}
	if h.example == "" {
		all := entries("a#")
		return split{site: s, lab: lab, atA: all[:h.keys/2], atB: all[h.keys/2:], want: all, siblings: 1}
	}
	sp := split{site: s, lab: lab, atA: entries(h.older), atB: entries(h.newer), want: entries(h.merged), siblings: 2}
	if h.base != "" {
		sp.bases = entries(h.base)
	}
	return sp
}

// split is one run of a heal: what the sides write, and what must be read in the end.
type split struct {
	site           *site
	lab            *kvnode.Lab
	atA, atB, want []kv.KV
	siblings       int
	// bases, if any, are written before the network is cut.
	bases []kv.KV
}

// diverge cuts the network and writes on both sides. It first waits until the sides consider each
// other down, so that all of the writes must later be delivered by repair.
func (sp split) diverge(ctx context.Context) error {
	if err := errors.Join(sp.write(ctx, "a", sp.bases), sp.awaitEqual(ctx, "a", "b", "c"), sp.awaitStable(ctx, "a", "b", "c")); err != nil {
		return err
	}
	sp.lab.Cut([]string{"a"}, []string{"b", "c"})
	return errors.Join(
		sp.lab.AwaitPeers(ctx, "a", 0), sp.lab.AwaitPeers(ctx, "b", 1), sp.lab.AwaitPeers(ctx, "c", 1),
		sp.write(ctx, "a", sp.atA),
		pause(ctx, 10*time.Millisecond), // so that the writes of b have later stamps
		sp.write(ctx, "b", sp.atB), sp.awaitEqual(ctx, "b", "c"),
	)
}

func (sp split) write(ctx context.Context, node string, entries []kv.KV) error {
	for batch := range slices.Chunk(entries, fillBatch) {
		if _, err := sp.lab.Node(node).Put(ctx, table, batch); err != nil {
			return err
		}
	}
	return nil
}

// reconnect ends the network split, waits until all nodes have everything, and reads every key at one of them.
func (sp split) reconnect(ctx context.Context) (figures, error) {
	before, err := processorTime(os.Getpid())
	if err != nil {
		return nil, err
	}
	f, began := figures{}, time.Now()
	sp.lab.Heal()
	if err := sp.lab.AwaitWhole(ctx); err != nil {
		return nil, err
	}
	f[connected] = time.Since(began).Seconds()
	if err := sp.awaitEqual(ctx, "a", "b", "c"); err != nil {
		return nil, err
	}
	f[healed] = time.Since(began).Seconds()
	var g errgroup.Group
	readers := runtime.GOMAXPROCS(0)
	for i := range readers {
		g.Go(func() error { return sp.read(ctx, "a", i, readers) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	f[healedAndRead] = time.Since(began).Seconds()
	after, err := processorTime(os.Getpid())
	f[keyCPU] = micros(after-before) / float64(len(sp.want))
	return f, err
}

func (sp split) awaitEqual(ctx context.Context, nodes ...string) error {
	return sp.site.await(ctx, func() error {
		digests := map[string]bool{}
		for _, node := range nodes {
			status, err := sp.lab.Node(node).Status(ctx)
			if err != nil {
				return err
			}
			digests[status.Digest] = true
		}
		if len(digests) > 1 {
			return fmt.Errorf("nodes %v differ", nodes)
		}
		return nil
	})
}

// awaitStable waits until the nodes keep no records of edits, as with keys that were written a while ago.
func (sp split) awaitStable(ctx context.Context, nodes ...string) error {
	return sp.site.await(ctx, func() error {
		for _, node := range nodes {
			status, err := sp.lab.Node(node).Status(ctx)
			if err != nil {
				return err
			}
			if status.HistoryBytes > 0 {
				return fmt.Errorf("node %s still has records of edits", node)
			}
		}
		return nil
	})
}

func (sp split) read(ctx context.Context, node string, from, step int) error {
	for i := from; i < len(sp.want); i += step {
		e, err := sp.lab.Node(node).Get(ctx, table, sp.want[i].Key)
		if err != nil {
			return err
		}
		if !bytes.Equal(e.Value, sp.want[i].Value) || len(e.Siblings) != sp.siblings {
			return wrongResultf("%s at %s is %q of %d versions (%s %s), not %q", e.Key, node, e.Value, len(e.Siblings), e.State, e.Reason, sp.want[i].Value)
		}
		if sp.bases != nil && (!e.Merged || e.Base == nil || !bytes.Equal(e.Base.Value, sp.bases[i].Value)) {
			return wrongResultf("%s at %s was not merged against its base", e.Key, node)
		}
	}
	return nil
}

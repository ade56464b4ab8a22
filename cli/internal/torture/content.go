package torture

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/contentcheck"
	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	contentTable = "content"
	// numContentKeys is large enough for many values to outlive an episode.
	numContentKeys = 48
	// contentChance is the probability that a client's call goes to the content table.
	contentChance = 0.12
	// flipChance is the probability that BitFlip damages a given chunk file of its node.
	flipChance = 0.3
)

// contentFlags make a node collect, repair and scrub during every episode.
func contentFlags() []string {
	return []string{"--content-interval", "500ms", "--content-grace", "500ms", "--content-scrub-period", "4s"}
}

// contentWorkload is the content table of a run, with its checks and the faults of disks. In the
// ledger, the ID of a value is its content hash.
type contentWorkload struct {
	run    *run
	values *contentcheck.Values

	// These fields belong to the goroutine that runs the episodes.
	rand   *rand.Rand
	faults shuffleBag[Fault]

	mu     sync.Mutex // guards counts
	counts map[string]int
}

// startContent creates and fills the content table, if the run has one.
func (r *run) startContent(ctx context.Context, api *rest.Client) error {
	if !r.o.Content {
		return nil
	}
	if _, err := api.CreateTable(ctx, contentTable, kv.TableOptions{Copies: contentcheck.Copies}); err != nil {
		return fmt.Errorf("create table %s: %w", contentTable, err)
	}
	plan := planner{faults: r.o.Faults}
	r.content = &contentWorkload{
		run: r, values: contentcheck.NewValues(), rand: rand.New(rand.NewPCG(^r.o.Seed, 1)),
		faults: shuffleBag[Fault]{all: plan.allowed(BitFlip, BitFlip, LostDisk)}, counts: map[string]int{},
	}
	c := &client{run: r, rand: r.content.rand}
	for i := range numContentKeys / 2 {
		c.write(ctx, r.cluster.nodes[0], api, write{place: ledger.Place{Table: contentTable, Key: keyOf(i)}})
	}
	if r.ledger.Counts().Writes == 0 {
		return fmt.Errorf("%w: no put to table %s succeeded", ErrCluster, contentTable)
	}
	return nil
}

func (w *contentWorkload) count(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts[what]++
}

// callContent makes one random call to the content table. No write is conditional, because a home
// node could apply it after the short grace period, when its chunks need no longer exist.
func (c *client) callContent(ctx context.Context, n *node, api *rest.Client) {
	p := ledger.Place{Table: contentTable, Key: keyOf(c.rand.IntN(numContentKeys))}
	switch x := c.rand.Float64(); {
	case x < 0.5:
		_, _ = c.run.content.download(ctx, api, p.Key, pick(c.rand, []float64{0, c.rand.Float64()})) // faults may make it fail
	case x < 0.85:
		c.write(ctx, n, api, write{place: p})
	case x < 0.9:
		if t, err := c.run.read(ctx, n, api, p); err == nil { // two writes with one context are siblings
			c.write(ctx, n, api, write{place: p, token: &t})
			c.write(ctx, n, api, write{place: p, token: &t})
		}
	default:
		c.write(ctx, n, api, write{place: p, deleted: true})
	}
}

// download reads a value as CheckDownload does, and records wrong bytes as a violation.
func (w *contentWorkload) download(ctx context.Context, api *rest.Client, key string, skip float64) (hash string, err error) {
	from, err := api.OpenValue(ctx, contentTable, key)
	if err == nil {
		hash, err = w.values.CheckDownload(key, from, skip)
		err = errors.Join(err, from.Close())
	}
	switch {
	case err == nil:
		w.count("downloads verified")
	case errors.Is(err, contentcheck.ErrWrongBytes):
		w.run.ledger.Fail("the node at %s returned %v", api.Addr(), err)
	case !errors.Is(err, kv.ErrNotFound):
		w.count("downloads that failed")
	}
	return hash, err
}

// checkpoint checks that every value can be read and has all its copies, and then damages the disk
// of one node. Only now, while the clients pause, is that certain to spare a copy of everything.
func (w *contentWorkload) checkpoint(ctx context.Context) {
	w.run.setActivity("check the values and chunks of the content table")
	if !w.await(ctx, w.checkValues) || !w.awaitFiles(ctx, contentcheck.CheckCopies) {
		return
	}
	fault, ok := w.faults.take(w.rand)
	if !ok {
		return
	}
	w.run.inject(ctx, action{fault: fault, nodes: []int{w.rand.IntN(w.run.o.Nodes)}})
	if fault == LostDisk {
		w.run.awaitConvergence(ctx)
	}
}

// finish checks that the nodes end up with exactly the chunks that the values need.
func (w *contentWorkload) finish(ctx context.Context) {
	w.run.setActivity("wait for chunks to be repaired and collected")
	agreed, ok := w.run.awaitConvergence(ctx)
	if !ok {
		return
	}
	w.run.ledger.Checkpoint(agreed) // the last fault of a disk came after the last checkpoint
	if w.awaitFiles(ctx, contentcheck.CheckCollected) {
		w.await(ctx, w.checkValues)
	}
}

// await repeats a check until it passes, and otherwise records a violation. It reports whether the
// run may continue.
func (w *contentWorkload) await(ctx context.Context, check func(context.Context) error) bool {
	hasFailed := func() bool { return len(w.run.ledger.Violations()) > 0 }
	settling, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	var last error
	passed := poll(settling, func() bool {
		err := check(settling)
		if last == nil || settling.Err() == nil {
			last = err
		}
		return err == nil || hasFailed()
	})
	if !passed && ctx.Err() == nil {
		w.run.ledger.Fail("table %s, after %s without faults: %v", contentTable, settleTimeout, last)
	}
	return passed && !hasFailed()
}

// versions returns the content hashes of each key's siblings when the nodes last converged.
func (w *contentWorkload) versions() map[string][]string {
	out := map[string][]string{}
	for at, view := range w.run.snapshots[0].keys {
		if at.Table == contentTable {
			out[at.Key] = view.ids
		}
	}
	return out
}

// checkValues downloads each key from a random node.
func (w *contentWorkload) checkValues(ctx context.Context) error {
	for key, hashes := range w.versions() {
		n := w.run.cluster.nodes[rand.IntN(w.run.o.Nodes)]
		api, err := n.awaitClient(ctx)
		if err != nil {
			return err
		}
		switch hash, err := w.download(ctx, api, key, 0); {
		case err != nil:
			return fmt.Errorf("read %s, which is %v, at %s: %w", key, hashes, n.name, err)
		case !slices.Contains(hashes, hash):
			return fmt.Errorf("%s is %v, but %s returns %s", key, hashes, n.name, hash)
		}
	}
	return nil
}

// awaitFiles is await for a check that compares all nodes' files with the chunks of all siblings.
func (w *contentWorkload) awaitFiles(ctx context.Context, check func(files, chunks []string) error) bool {
	var dirs, hashes []string
	for _, n := range w.run.cluster.nodes {
		dirs = append(dirs, n.data)
	}
	for _, siblings := range w.versions() {
		hashes = append(hashes, siblings...)
	}
	chunks := w.values.Chunks(hashes)
	return w.await(ctx, func(context.Context) error { return check(contentcheck.Files(dirs...), chunks) })
}

// flipBits damages chunk files of a running node. That includes garbage, which a put may reuse.
func (w *contentWorkload) flipBits(n *node) {
	r := rand.New(rand.NewPCG(w.rand.Uint64(), 0)) // the number of files must not affect later faults
	for _, path := range contentcheck.Files(n.data) {
		if filepath.Ext(path) != "" || r.Float64() >= flipChance {
			continue
		}
		n.expectDamage(filepath.Base(path))
		switch err := contentcheck.FlipBit(r, path); {
		case err == nil:
			w.count("chunk files damaged")
		case !errors.Is(err, fs.ErrNotExist):
			w.run.ledger.Fail("a chunk file of node %s cannot be damaged: %v", n.name, err)
		}
	}
}

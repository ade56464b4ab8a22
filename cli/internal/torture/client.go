package torture

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// callTimeout bounds one call. It is longer than any suspension of a process or wait for
	// acknowledgements.
	callTimeout = 60 * time.Second
	// maxThinkTime is a client's longest pause between two calls.
	maxThinkTime = 40 * time.Millisecond
	// maxTokens bounds the reads that a client remembers.
	maxTokens = 24
	// otherNodeChance is the probability that a client calls a node other than its own.
	otherNodeChance = 0.1
)

// client makes random calls, most of them at one node, until the run ends.
type client struct {
	name   string
	home   int
	run    *run
	rand   *rand.Rand
	tokens []placedToken
	writes int
}

// token is the causal context of a client's read, with the ledger's record of that read.
type token struct {
	context     string
	observation *ledger.Observation
}

type placedToken struct {
	place ledger.Place
	token token
}

// work makes calls until ctx is done. It pauses during checkpoints.
func (c *client) work(ctx context.Context) {
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		select {
		case <-pause.C:
		case <-ctx.Done():
			return
		}
		c.run.clientGate.RLock()
		c.call(ctx)
		c.run.clientGate.RUnlock()
		pause.Reset(time.Duration(c.rand.Int64N(int64(maxThinkTime))))
	}
}

// call makes one random call, unless the chosen node is down.
func (c *client) call(ctx context.Context) {
	at := c.home
	if c.rand.Float64() < otherNodeChance {
		at = c.rand.IntN(len(c.run.cluster.nodes))
	}
	n := c.run.cluster.nodes[at]
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if n.running() == nil {
		return
	}
	api, err := n.awaitClient(ctx)
	if err != nil {
		return
	}
	if c.run.content != nil && c.rand.Float64() < contentChance {
		c.callContent(ctx, n, api)
		return
	}
	if c.run.o.OnDisc && c.rand.Float64() < 0.1 {
		c.write(ctx, n, api, c.batch())
		return
	}
	p := ledger.Place{Table: pick(c.rand, tableNames()), Key: keyOf(c.rand.IntN(numKeys))}
	switch x := c.rand.Float64(); {
	case x < 0.30:
		c.read(ctx, n, api, p)
	case x < 0.55:
		c.write(ctx, n, api, write{place: p})
	case x < 0.75:
		c.write(ctx, n, api, c.withToken(write{place: p}))
	case x < 0.85:
		c.write(ctx, n, api, c.withToken(write{place: p, unchanged: true}))
	case x < 0.90:
		c.write(ctx, n, api, write{place: p, deleted: true})
	default:
		c.write(ctx, n, api, c.withToken(write{place: p, deleted: true, unchanged: c.rand.Float64() < 0.3}))
	}
}

func pick[T any](r *rand.Rand, of []T) T { return of[r.IntN(len(of))] }

// read reads a key, and remembers its context for later writes.
func (c *client) read(ctx context.Context, n *node, api *rest.Client, p ledger.Place) {
	t, err := c.run.read(ctx, n, api, p)
	if err != nil {
		return
	}
	if len(c.tokens) == maxTokens {
		c.tokens = c.tokens[1:]
	}
	c.tokens = append(c.tokens, placedToken{place: p, token: t})
}

// read reads a key at a node and records the result in the ledger. An error means that nothing was
// read.
func (r *run) read(ctx context.Context, n *node, api *rest.Client, p ledger.Place) (token, error) {
	observation := r.ledger.Look(p)
	entry, err := api.Get(ctx, p.Table, p.Key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return token{}, err
	}
	r.ledger.Show(observation, "node "+n.name, ids(entry))
	return token{context: entry.Context, observation: observation}, nil
}

// write is one write of a client.
type write struct {
	place     ledger.Place
	others    []string // further keys of a batch
	content   []byte   // the value, for a put to the content table
	deleted   bool
	unchanged bool // conditional on the key being unchanged since the read
	token     *token
	level     kv.AckLevel
}

// withToken bases the write on one of the client's earlier reads, and targets that read's key.
func (c *client) withToken(w write) write {
	if len(c.tokens) == 0 {
		w.unchanged = false
		return w
	}
	t := pick(c.rand, c.tokens)
	w.place, w.token = t.place, &t.token
	return w
}

// batch returns a write of several keys, most of which are rarely written.
func (c *client) batch() write {
	w := write{place: ledger.Place{Table: pick(c.rand, tableNames())}, deleted: c.rand.Float64() < 0.2}
	first := c.rand.IntN(numColdKeys)
	w.place.Key = keyOf(first)
	for i := range c.rand.IntN(maxBatch) {
		w.others = append(w.others, keyOf(first+i+1))
	}
	return w
}

func (c *client) write(ctx context.Context, n *node, api *rest.Client, w write) {
	w.level = pick(c.rand, c.run.o.levels())
	c.writes++
	id := fmt.Sprintf("%s-%d", c.name, c.writes)
	if w.place.Table == contentTable && !w.deleted {
		w.content, id = c.run.content.values.Generate(c.rand, w.place.Key)
	}
	c.run.write(ctx, n, api, w, id, c.rand.IntN(100) == 0)
}

// write sends a write and records its outcome in the ledger. The node may forward it to another.
func (r *run) write(ctx context.Context, n *node, api *rest.Client, w write, id string, long bool) {
	var kvs []kv.KV
	var entries []*ledger.Write
	for i, key := range append([]string{w.place.Key}, w.others...) {
		name := id
		if i > 0 {
			name = fmt.Sprintf("%s.%d", id, i)
		}
		e := &ledger.Write{ID: name, Place: ledger.Place{Table: w.place.Table, Key: key}, Deleted: w.deleted, What: w.describe(name, n.name), Unchanged: w.unchanged}
		if e.IsRemote = w.level == kv.AckRemote; !w.unchanged {
			e.Receiver = n.name
		}
		if w.token != nil {
			e.Read = w.token.observation
		}
		r.ledger.Begin(e)
		kvs, entries = append(kvs, kv.KV{Key: key, Value: []byte(valueOf(name, long))}), append(entries, e)
	}
	done, err := w.send(ctx, api, kvs)
	if err == nil && w.content != nil {
		r.content.count("puts acknowledged")
	}
	for i, e := range entries {
		a := w.classify(err)
		if err == nil {
			a.Acked, a.Told = done.Acked, true
			a.Previous = ids(done.Previous[i])
		}
		r.ledger.End(e, a)
	}
}

func (w write) send(ctx context.Context, api *rest.Client, kvs []kv.KV) (kv.Written, error) {
	options := []rest.WriteOption{rest.WithPrevious()}
	if w.level != "" {
		options = append(options, rest.WithAck(w.level))
	}
	switch {
	case w.token != nil && w.unchanged:
		options = append(options, rest.IfUnchanged(w.token.context))
	case w.token != nil:
		options = append(options, rest.WithContext(w.token.context))
	}
	if w.deleted {
		return api.Delete(ctx, w.place.Table, append([]string{w.place.Key}, w.others...), options...)
	}
	if w.content != nil {
		return api.PutFrom(ctx, w.place.Table, w.place.Key, bytes.NewReader(w.content), options...)
	}
	return api.Put(ctx, w.place.Table, kvs, options...)
}

// describe formats a write for violation reports.
func (w write) describe(id, node string) string {
	verb := "put"
	if w.deleted {
		verb = "delete"
	}
	if w.unchanged {
		verb = "conditional " + verb
	}
	level := string(w.level)
	if level == "" {
		level = "the table's level"
	}
	return fmt.Sprintf("%s %s at %s, %s, %s", id, verb, node, level, time.Now().UTC().Format("15:04:05.000"))
}

// classify returns what an error guarantees about the write.
func (w write) classify(err error) ledger.Answer {
	switch {
	case err == nil:
		return ledger.Answer{Outcome: ledger.Written}
	case errors.Is(err, kv.ErrNotAcknowledged) && w.unchanged: // the key's home node may never have received it
		return ledger.Answer{Outcome: ledger.Unknown, Why: err}
	case errors.Is(err, kv.ErrNotAcknowledged):
		return ledger.Answer{Outcome: ledger.Written, Acked: 1, Why: err}
	}
	for _, r := range []error{
		kv.ErrNotReady, kv.ErrNoTable, kv.ErrNoQuorum, kv.ErrConflict, kv.ErrBadContext, kv.ErrTooManySiblings,
		kv.ErrClosed, syscall.ECONNREFUSED,
	} {
		if errors.Is(err, r) {
			return ledger.Answer{Outcome: ledger.Refused, Why: r}
		}
	}
	return ledger.Answer{Outcome: ledger.Unknown, Why: err}
}

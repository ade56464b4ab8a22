package sim

// The workload for indexes, bags and transforms.
//
// Like function calls it goes through package tables, and so has a cluster of its own. Clients write
// JSON documents to an ordinary table and to a bag. Meanwhile an administrator adds and drops
// indexes, starts and cancels transforms, and alters and drops the tables, and several nodes take
// the steps of the jobs (documents_jobs.go).
//
// Auditors take views of random replicas. Within one view they compare each index with the keys, and
// a watcher's copy with the table (documents_audit.go). No two documents have the same ID, and each
// transform stamps them with its name, so at the end a ledger of all writes can tell whether each
// view had the right ones (documents_ledger.go).

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

const (
	// documentSeeds selects the histories that have this workload: those whose seed is a multiple of it.
	documentSeeds = 4
	// documentCounts is the prefix of its counters in a Report.
	documentCounts = "documents"
	// minDocumentWrites is the number of writes that get an answer in a history.
	minDocumentWrites = 120
	numWriters        = 4

	setTable, bagTable = "set", "bag"
	// The prefixes of keys. Only volatile keys expire, or are deleted by clear and by transforms.
	// Filler keys lie between the others, so that a build takes several steps.
	stableKeys, fillerKeys, volatileKeys = "a", "m", "v"
	keysPerPrefix, numFillers            = 5, 500
)

// document is a value of the workload.
type document struct {
	ID int `json:"id"`
	// Group has few distinct values, and Owner is usually distinct.
	Group  any      `json:"group"`
	Owner  any      `json:"owner"`
	Stamps []string `json:"stamps,omitempty"`
}

func (d document) encode() []byte {
	text, _ := json.Marshal(d) // its fields are scalars
	return text
}

// documents is the clients of the workload.
type documents struct {
	*history
	ledger ledger
	// numFilled is the number of filler keys that a new table gets.
	numFilled int
	// finished has the IDs of the jobs that have been counted.
	finished map[uint64]bool
}

// documentEvents lists the events that a long run must provoke.
func documentEvents() (events []Fault) {
	for _, what := range []string{
		"duplicates refused", "duplicates answered again", "own writes read from an index", "values removed", "tables dropped",
		"tables altered", "indexes dropped", "indexes compared", "unique indexes compared", "stale index rows skipped",
		"watches ended by a transform", "steps of other nodes than the leader", "index done", "index duplicate", "index cancelled",
		"transform done", "transform duplicate", "transform refused", "transform trapped", "transform cancelled",
	} {
		events = append(events, Fault(documentCounts+": "+what))
	}
	return events
}

func (d *documents) count(what string) { d.w.counts[documentCounts+": "+what]++ }

// playDocuments bootstraps a cluster, runs the workload while faults are injected, and checks it.
func (h *history) playDocuments(ctx context.Context) {
	w := h.w
	d := &documents{history: h, ledger: newLedger(), finished: map[uint64]bool{}, numFilled: pick(w, 0, 0, 0, 0, 0, 0, 0, numFillers)}
	d.count("histories")
	h.injector.setFaultRates()
	h.operator.bootstrap(ctx, shard.Rules{SessionLife: pick(w, 1500*ms, 0), ChangeLogBytes: pick(w, 4000, 0, 0)}, pick(w, w.nodes...))
	w.within(timeLimit, func() bool { return d.create(ctx, bagTable) == nil })
	w.within(timeLimit, func() bool { return d.create(ctx, setTable) == nil })
	actors := append(h.startSpaceFaults(ctx, unusedTable), w.spawn(h.injector.run), w.spawn(func() { h.operator.work(ctx, &h.injector) }))
	for _, table := range []string{setTable, bagTable} {
		follower := &tableCopy{table: table, token: kv.SinceStart}
		actors = append(actors, h.repeat(func() { d.administer(ctx, table) }), h.repeat(func() { d.follow(ctx, follower) }))
	}
	for _, n := range w.nodes {
		actors = append(actors, h.repeat(func() { d.stepJobs(ctx, n) }))
	}
	for range numWriters {
		actors = append(actors, h.repeat(func() { d.operate(ctx) }))
	}
	actors = append(actors, h.repeat(func() { d.auditReplica(ctx) }))
	w.within(timeLimit, func() bool { return w.counts[documentCounts+": writes"] >= minDocumentWrites })
	h.injector.end()
	w.join(actors...)
	d.settle(ctx)
	if err := d.ledger.check(); err != nil {
		w.fail("%w", err)
	}
}

// expect is like history.expect, and also allows the errors that the other clients can cause.
func (d *documents) expect(err error) {
	known := []error{
		kv.ErrNoTable, kv.ErrNotFound, kv.ErrDuplicate, kv.ErrNoIndex, kv.ErrIndexExists, kv.ErrNoTransform, kv.ErrCompacted,
		kv.ErrOverloaded, kv.ErrOldMembers,
	}
	if !slices.ContainsFunc(known, func(known error) bool { return errors.Is(err, known) }) {
		d.history.expect(err)
	}
}

func (d *documents) anyKey(prefixes ...string) string {
	return pick(d.w, prefixes...) + strconv.Itoa(d.w.rand.IntN(keysPerPrefix))
}

func (d *documents) operate(ctx context.Context) {
	w := d.w
	do := pick(w, d.put, d.put, d.put, d.put, d.putAndLookUp, d.remove, d.delete, d.expire, pick(w, d.claim, d.commands, d.clear))
	do(ctx, pick(w, setTable, bagTable), d.anyKey(stableKeys, volatileKeys))
	w.sleep(w.upTo(40 * ms))
}

// newDocument returns a document, and the write that stores it at a key.
func (d *documents) newDocument(table, key string) (document, *documentWrite) {
	w := d.w
	id := int(w.nextSeq())
	doc := document{ID: id, Group: pick[any](w, nil, true, -1.5, 2, 10, "", "x"), Owner: id}
	if w.chance(0.15) {
		doc.Owner = pick[any](w, nil, "ann", "bob")
	}
	return doc, &documentWrite{table: table, key: key, adds: id, removesAll: table == setTable}
}

func (d *documents) put(ctx context.Context, table, key string) {
	doc, write := d.newDocument(table, key)
	d.putDocument(ctx, doc, write)
}

// putDocument puts a document blindly, or with an idempotency key. In that case it asks twice, and
// must not get two different answers.
func (d *documents) putDocument(ctx context.Context, doc document, write *documentWrite) {
	w := d.w
	var o kv.WriteOptions
	if write.isVolatile() && w.chance(0.6) {
		o.TTL = new(ms + w.upTo(time.Second))
	}
	put := func(ctx context.Context) error {
		return d.host().store.Set(ctx, write.table, write.key, doc.encode(), o)
	}
	if w.chance(0.7) {
		d.send(ctx, write, put)
		return
	}
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: strconv.Itoa(doc.ID)})
	d.send(ctx, write, put)
	first := *write
	w.sleep(w.upTo(100 * ms))
	if d.send(ctx, write, put); first.version != 0 && *write != first {
		w.fail("a put has an idempotency key, and was answered with %+v and with %+v", first, *write)
	}
	if first.isRefused {
		d.count("duplicates answered again")
	}
}

// claim gives one owner to several keys at once.
func (d *documents) claim(ctx context.Context, table, _ string) {
	owner := d.w.nextSeq()
	d.concurrently(func() {
		doc, write := d.newDocument(table, d.anyKey(stableKeys, volatileKeys))
		doc.Owner = owner
		d.putDocument(ctx, doc, write)
	})
}

// commands replaces a document several times at once, so that the calls share a commit.
func (d *documents) commands(ctx context.Context, _, key string) {
	at := d.host()
	d.concurrently(func() {
		doc, write := d.newDocument(setTable, key)
		d.send(ctx, write, func(ctx context.Context) error {
			call := kv.FunctionCall{Plugin: replacing, Keys: []string{key}, Arg: doc.encode()}
			_, err := at.store.CallCommand(ctx, documentPlugin{host: at}, setTable, call, kv.WriteOptions{})
			return err
		})
	})
}

func (d *documents) concurrently(do func()) {
	d.w.join(d.w.spawn(do), d.w.spawn(do), d.w.spawn(do))
}

// putAndLookUp is a transaction that must find its own write in an index.
func (d *documents) putAndLookUp(ctx context.Context, table, key string) {
	doc, write := d.newDocument(table, key)
	doc.Owner = doc.ID
	d.send(ctx, write, func(ctx context.Context) error {
		return d.host().store.Transact(ctx, strong.TxOptions{}, func(tx *tables.Tx) error {
			if err := tx.Put(table, key, doc.encode()); err != nil {
				return err
			}
			for e, err := range tx.Scan(table, kv.Query{Index: kv.IndexQuery{Field: "owner", Equal: doc.Owner}}) {
				if err == nil && e.Key == key {
					d.count("own writes read from an index")
					return nil
				}
				if err != nil { // without a ready index it is a plain put, and any other error aborts it
					return nil
				}
			}
			return fmt.Errorf("a transaction does not find its own write of %s in an index", key)
		})
	})
}

func (d *documents) remove(ctx context.Context, table, key string) {
	at := d.host().store
	e, err := at.Get(ctx, table, key)
	if d.expect(err); err != nil {
		return
	}
	value := pick(d.w, valuesOf(e)...)
	write := &documentWrite{table: table, key: key, removes: d.decode(value).ID}
	d.send(ctx, write, func(ctx context.Context) error {
		removal, err := at.Remove(ctx, table, key, value, kv.WriteOptions{})
		if removal.Removed {
			d.count("values removed")
		} else if err == nil {
			write.removes = 0
		}
		return err
	})
}

func (d *documents) delete(ctx context.Context, table, key string) {
	d.send(ctx, &documentWrite{table: table, key: key, removesAll: true}, func(ctx context.Context) error {
		_, err := d.host().store.Delete(ctx, table, []string{key}, kv.WriteOptions{})
		return err
	})
}

func (d *documents) clear(ctx context.Context, table, _ string) {
	d.send(ctx, &documentWrite{table: table, key: volatileKeys, removesAll: true}, func(ctx context.Context) error {
		_, err := d.host().store.DeleteMatching(ctx, table, kv.Pattern{Key: volatileKeys + "*"})
		return err
	})
}

func (d *documents) expire(ctx context.Context, table, _ string) {
	ttl := pick(d.w, kv.Forever, ms+d.w.upTo(2*time.Second))
	_, err := d.host().store.Expire(ctx, table, d.anyKey(volatileKeys), ttl, kv.WriteOptions{})
	d.expect(err)
}

// send makes one attempt at a write, and records its outcome in the ledger.
func (d *documents) send(ctx context.Context, write *documentWrite, do func(context.Context) error) {
	var version uint64
	err := do(reportingTo(ctx, &version))
	d.w.tracef("write %+v: version %d, error %v", *write, version, err)
	d.expect(err)
	switch isDuplicate := errors.Is(err, kv.ErrDuplicate); {
	case err == nil, isDuplicate:
		write.version, write.isRefused = version, isDuplicate
		if d.count("writes"); isDuplicate {
			d.count("duplicates refused")
		}
	case !errors.Is(err, kv.ErrOutcomeUnknown):
		return
	}
	d.ledger.add(write)
}

// reportingTo returns a context whose call stores its version.
func reportingTo(ctx context.Context, version *uint64) context.Context {
	o := kv.CallOptionsOf(ctx)
	o.Report = func(v kv.VersionInfo) { *version = v.Version }
	return kv.WithCallOptions(ctx, o)
}

func (d *documents) decode(value []byte) (doc document) {
	if err := json.Unmarshal(value, &doc); err != nil {
		d.w.fail("%q is not a document: %w", value, err)
	}
	return doc
}

// valuesOf returns the values of an entry of any type of table.
func valuesOf(e kv.Entry) [][]byte {
	if e.Values != nil {
		return e.Values
	}
	return [][]byte{e.Value}
}

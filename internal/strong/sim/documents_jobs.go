package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// create creates a table of the workload, unless it exists.
func (d *documents) create(ctx context.Context, table string) error {
	at, o := d.host().store, kv.TableOptions{Type: kv.OrderedSet}
	if table == bagTable {
		o.Type = kv.Bag
	}
	existed, err := at.EnsureTable(ctx, table, o)
	if err != nil || existed {
		return err
	}
	if d.numFilled > 0 && table == setTable {
		fillers := make([]kv.KV, d.numFilled)
		for i := range fillers {
			fillers[i].Key = fmt.Sprint(fillerKeys, i)
		}
		_, err = at.Put(ctx, table, fillers, kv.WriteOptions{})
	}
	if err == nil && d.w.chance(0.5) {
		_, err = at.AddIndex(ctx, table, kv.Index{Field: "owner", Unique: true})
	}
	return err
}

// administer makes one change to a table as a whole.
func (d *documents) administer(ctx context.Context, table string) {
	w := d.w
	w.sleep(w.upTo(400 * ms))
	do := pick(w, d.addIndex, d.addIndex, d.addIndex, d.addIndex, d.dropIndex, d.transform, d.transform, pick(w, d.alter, d.alter, d.drop))
	err := do(ctx, d.host().store, table)
	if errors.Is(err, kv.ErrNoTable) {
		err = d.create(ctx, table)
	}
	d.expect(err)
}

func (d *documents) addIndex(ctx context.Context, at *tables.Store, table string) error {
	w := d.w
	index := pick(w, kv.Index{Field: "group"}, kv.Index{Field: "owner", Unique: w.chance(0.8)})
	_, err := at.AddIndex(ctx, table, index)
	if err == nil && w.chance(0.15) {
		err = at.DropIndex(ctx, table, index.Field)
	}
	return err
}

func (d *documents) dropIndex(ctx context.Context, at *tables.Store, table string) error {
	return d.countIfDone("indexes dropped", at.DropIndex(ctx, table, pick(d.w, "group", "owner")))
}

func (d *documents) alter(ctx context.Context, at *tables.Store, table string) error {
	return d.countIfDone("tables altered", at.AlterTable(ctx, table, kv.TableOptions{Ack: pick(d.w, kv.AckAll, kv.AckQuorum)}))
}

func (d *documents) drop(ctx context.Context, at *tables.Store, table string) error {
	if err := d.countIfDone("tables dropped", at.DropTable(ctx, table)); err != nil {
		return err
	}
	return d.create(ctx, table)
}

func (d *documents) countIfDone(what string, err error) error {
	if err == nil {
		d.count(what)
	}
	return err
}

// transform starts a transform with a name of its own, and sometimes cancels it.
func (d *documents) transform(ctx context.Context, at *tables.Store, table string) error {
	w := d.w
	name := fmt.Sprint(pick(w, regrouping, regrouping, regrouping, renaming, renaming, colliding, colliding, colliding, refusing, trapping), " ", w.nextSeq())
	var version uint64
	if _, err := at.Transform(reportingTo(ctx, &version), documentPlugin{}, table, kv.Transform{Plugin: name, Arg: []byte(name)}); err != nil {
		return err
	}
	if d.ledger.transforms[name] = version; w.chance(0.7) {
		return nil
	}
	w.sleep(w.upTo(100 * ms))
	return at.CancelTransform(ctx, table)
}

// stepJobs does the background work of a node that takes itself for the leader, even if it has been
// deposed. Other nodes sometimes do it too, as a former leader would that has not noticed yet.
func (d *documents) stepJobs(ctx context.Context, n *node) {
	w := d.w
	if !n.isUp || !n.status(strong.Data).Leads() && !w.chance(0.15) {
		w.sleep(w.upTo(100 * ms))
		return
	}
	at := &host{impatient: impatient{n.process}, timeout: time.Second}
	store := tables.New(lateCaller{at, w})
	for hasProgressed := true; hasProgressed && !d.injector.isOver; {
		var err error
		if hasProgressed, err = store.StepJobs(ctx, documentPlugin{host: at}); hasProgressed && n != w.leader() {
			d.count("steps of other nodes than the leader")
		}
		d.expect(err)
	}
	if w.chance(0.1) {
		d.expect(store.Tidy(ctx))
	}
}

// lateCaller delays some requests, so that others overtake them.
type lateCaller struct {
	strong.Caller
	w *world
}

// Call implements strong.Caller.
func (l lateCaller) Call(ctx context.Context, call strong.Call) strong.Reply {
	if call.Request != nil && l.w.chance(0.15) {
		l.w.sleep(l.w.upTo(200 * ms))
	}
	return l.Caller.Call(ctx, call)
}

// The kinds of documentPlugin. All but the first are for transforms, and stamp the documents.
const (
	replacing  = "replace" // stores its argument
	regrouping = "regroup" // changes the group, and deletes some volatile documents
	renaming   = "rename"  // gives each document an owner of its own, and some a new time to live
	colliding  = "collide" // gives all volatile documents the same owner
	refusing   = "refuse"  // refuses the first volatile document
	trapping   = "trap"    // traps on it
)

// documentPlugin is a plugin of the workload, and the source of all of them. Its name, which is also
// its hash, starts with its kind.
type documentPlugin struct {
	host *host
	name string
}

// Find implements functions.Source.
func (p documentPlugin) Find(_ context.Context, name string, _ functions.Kind) (functions.Function, error) {
	return documentPlugin{p.host, name}, nil
}

// SHA256 implements functions.Function.
func (p documentPlugin) SHA256() string { return p.name }

// Run implements functions.Function.
func (p documentPlugin) Run(_ context.Context, in functions.Input) (out functions.Output, err error) {
	write, r := functions.Write{Action: functions.Set, Value: in.Arg}, in.Records[0]
	switch {
	case p.name == replacing:
	case strings.HasPrefix(r.Key, fillerKeys):
		write = functions.Write{Action: functions.Keep}
	case p.host.n.w.chance(0.01):
		err = kv.ErrOverloaded
	default:
		p.host.spent += pick(p.host.n.w, 0, 60*ms) // a slow command makes a transform take several steps
		write, err = p.transform(r, string(in.Arg))
	}
	return functions.Output{Writes: []functions.Write{write}}, err
}

func (p documentPlugin) transform(r functions.Record, stamp string) (functions.Write, error) {
	var doc document
	if err := json.Unmarshal(r.Value, &doc); err != nil {
		return functions.Write{}, err
	}
	write, isVolatile := functions.Write{Action: functions.Set}, strings.HasPrefix(r.Key, volatileKeys)
	switch kind, _, _ := strings.Cut(p.name, " "); {
	case kind == regrouping:
		if doc.Group = doc.ID % 3; isVolatile && doc.Group == 0 {
			write.Action = functions.Delete
		}
	case kind == renaming:
		if doc.Owner = -doc.ID; isVolatile && doc.ID%3 == 0 {
			write.Action, write.TTL = functions.SetWithTTL, time.Duration(doc.ID%2)*time.Second
		}
	case !isVolatile:
	case kind == colliding:
		doc.Owner = "all"
	default:
		return write, &kv.FunctionError{Trapped: kind == trapping, Reason: kind, SHA256: p.name}
	}
	doc.Stamps = append(doc.Stamps, stamp)
	write.Value = doc.encode()
	return write, nil
}

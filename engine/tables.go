package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv/backend"
)

// CreateTable creates a table in the whole cluster, or finds it there with the same options: creating is idempotent. When the table exists with other
// options the error is ErrTableExists and nothing changes. Both sides of a split may create a table; when they meet, the options that were given
// first hold, and TableInfo names the others.
func (e *Engine) CreateTable(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	if !validName(name) {
		return TableInfo{}, ErrBadTableName
	}
	asked := o.Handler
	o, err := normalise(o, name)
	if err != nil {
		return TableInfo{}, err
	}
	if err := e.AwaitReady(ctx); err != nil {
		return TableInfo{}, err
	}
	if err := e.installBuiltin(ctx, asked); err != nil {
		return TableInfo{}, err
	}
	there, _ := e.core.store.tableFact(name)
	err = e.writeRecord(ctx, func() (clock.Dot, []Event, error) {
		return e.core.createRecord(name, func(held []replica.Version) ([]byte, error) { return e.core.creationAsked(held, there, o) })
	})
	if err != nil && !errors.Is(err, errUnchanged) {
		return TableInfo{}, err
	}
	if t, err := e.core.store.table(name); err == nil {
		if err := e.upgradeBuiltin(ctx, t); err != nil {
			return TableInfo{}, err
		}
	}
	return e.Table(ctx, name)
}

// creationAsked is the record of a table that somebody wants with these options. What is there may have been altered since it was created.
func (en *env) creationAsked(held []replica.Version, there catalogue.TableFact, o TableOptions) ([]byte, error) {
	fact, known := catalogue.TableOf(en.codec.Codec, held)
	if there.Live && there.Epoch == fact.Epoch {
		fact.Options = there.Options
	}
	if !known || !fact.Live {
		o, err := en.creatable(o, "create the table with --storage memory")
		if err != nil {
			return nil, err
		}
		return en.creation(held, o)
	}
	if same := matchedTo(o, fact.Options); fact.Options != same {
		return nil, fmt.Errorf("%w: it has %s", ErrTableExists, describeDifferences(fact.Options, same))
	}
	return nil, errUnchanged
}

// creatable are the options of a new table as its record has them, unless the cluster cannot have such a table; see stored.
func (en *env) creatable(o TableOptions, instead string) (TableOptions, error) {
	o, err := en.resolveStorage(o, instead)
	if o = withoutDefaults(o); err == nil && (o.Order != "" || o.TTL != "") {
		err = en.requireReleaseFour("a table with an order or a time to live")
	}
	return o, err
}

// creation is the record of a table that is created, where there is none.
func (en *env) creation(held []replica.Version, o TableOptions) ([]byte, error) {
	fact, known := catalogue.TableOf(en.codec.Codec, held)
	if known && fact.Live {
		return nil, errUnchanged
	}
	return en.codec.Encode(catalogue.Table{Epoch: max(fact.Epoch, 1), Live: true, Options: o}), nil
}

// errUnchanged ends a decision that changes nothing.
var errUnchanged = errors.New("the record is as it should be")

// DropTable removes a table with all its entries, at all nodes. A drop wins over writes that it has not seen, but
// it leaves a table of the same name that was created elsewhere and is not known at this node yet.
func (e *Engine) DropTable(ctx context.Context, name string) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	err := e.drop(ctx, name, func(held []replica.Version) ([]byte, error) {
		fact, known := catalogue.TableOf(e.core.codec.Codec, held)
		if !known || !fact.Live {
			return nil, ErrNoTable
		}
		return e.core.codec.Encode(catalogue.Table{Epoch: fact.Epoch + 1, Options: fact.Options}), nil
	})
	if err == nil {
		e.core.dropAltered(name)
		e.core.dropHandlers(name)
	}
	return err
}

// dropHandlers deletes the handler and the shadow of a table that is gone, which would else apply to a table of the
// same name and epoch that was created elsewhere. Records of a later table stay.
func (en *env) dropHandlers(table string) {
	var keys []string
	en.store.mu.RLock()
	facts := en.store.facts
	if h, has := facts.Handlers[table]; has && h.Active.TableEpoch < facts.Tables[table].Epoch {
		keys = append(keys, catalogue.KeyHandler+table)
	}
	if w, has := facts.Shadows[table]; has && w.TableEpoch < facts.Tables[table].Epoch {
		keys = append(keys, catalogue.KeyShadow+table)
	}
	epoch := facts.Tables[table].Epoch
	en.store.mu.RUnlock()
	for _, key := range keys {
		_, events, err := en.decideCatalogue(key, en.stamp(), func(held []replica.Version) ([]byte, error) {
			_, hasHandler := catalogue.HandlersOf(en.codec.Codec, held, epoch)
			if _, hasShadow := catalogue.ShadowOf(en.codec.Codec, held, epoch); hasHandler || hasShadow {
				return nil, errUnchanged
			}
			return nil, nil
		})
		if !errors.Is(err, errUnchanged) {
			en.reportWritten(events, err)
		}
	}
}

// drop writes the tombstone that decide returns, and waits until the connected members have it.
func (e *Engine) drop(ctx context.Context, name string, decide decision) error {
	return e.writeRecord(ctx, func() (clock.Dot, []Event, error) { return e.core.dropRecord(name, decide) })
}

// ClearTable deletes all entries that this node knows of; what it has not seen stays.
func (e *Engine) ClearTable(ctx context.Context, name string) error {
	t, err := e.readable(ctx, name)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(slices.Collect(t.sortedKeys(backend.Range{}, backend.Ascending)), MaxBatch) {
		if _, err := e.Delete(ctx, name, batch); err != nil {
			return err
		}
	}
	return nil
}

// Tables describes all tables, by name.
func (e *Engine) Tables(ctx context.Context) ([]TableInfo, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return nil, err
	}
	out := []TableInfo{}
	for _, t := range e.core.store.servedTables() {
		out = append(out, e.core.info(t))
	}
	return out, nil
}

// Table describes one table.
func (e *Engine) Table(ctx context.Context, name string) (TableInfo, error) {
	t, err := e.readable(ctx, name)
	if err != nil {
		return TableInfo{}, err
	}
	return e.core.info(t), nil
}

func (s *store) tableFact(name string) (catalogue.TableFact, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f, ok := s.facts.Tables[name]
	return f, ok
}

func (en *env) info(t *table) TableInfo {
	s, now := en.store, en.time()
	s.mu.RLock()
	out := TableInfo{Name: t.name, Epoch: t.epoch, Options: t.options, RejectedOptions: slices.Clone(s.facts.Tables[t.name].Rejected)}
	if r, ok := s.facts.Handler(t.name, t.epoch, t.options.Handler); ok {
		active := s.facts.Public(r)
		out.Active = &active
	}
	if r, ok := s.facts.Shadow(t.name, t.epoch); ok {
		shadow := s.facts.Public(r)
		out.Shadow = &shadow
	}
	for _, r := range s.facts.Earlier(t.name, t.epoch) {
		out.Earlier = append(out.Earlier, s.facts.Public(r))
	}
	s.mu.RUnlock()
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) {
			out.Keys += r.Len() - r.NumEnded(now)
			out.Bytes += r.Bytes()
			out.Conflicts += t.numConflicts(r)
			out.Unstable += r.NumUnstable()
		})
	}
	return out
}

// numConflicts is the number of keys of a replica with two or more versions that the table shows.
func (t *table) numConflicts(r *replica.Replica) int {
	if t.options.Deletes == VisibleDeletes {
		return r.NumConflicts()
	}
	return r.NumContested()
}

// decide replaces one record of the catalogue by what becomes of it, and waits until the connected members have that.
func (e *Engine) decide(ctx context.Context, key string, decide decision) error {
	return e.writeRecord(ctx, func() (clock.Dot, []Event, error) { return e.core.decideCatalogue(key, e.core.stamp(), decide) })
}

// writeRecord changes the catalogue, unless no disk would take that, and waits until the connected members have the change.
func (e *Engine) writeRecord(ctx context.Context, write func() (clock.Dot, []Event, error)) error {
	if err := e.core.checkCatalogueDisks(); err != nil {
		return err
	}
	dot, events, err := write()
	if err != nil {
		return err
	}
	e.core.report(events...)
	return e.awaitRecord(ctx, waitDot{p: e.core.store.catalogue, dot: dot})
}

// awaitRecord waits until all connected members have these records of the catalogue.
func (e *Engine) awaitRecord(ctx context.Context, dots ...waitDot) error {
	e.wakeLoop()
	_, err := e.awaitWaiter(ctx, &waiter{dots: dots, level: AckAll, timeout: e.core.cfg.AckTimeout})
	return err
}

// describeDifferences lists the options that differ from others: what these say, and what the others say.
func describeDifferences(o, others TableOptions) string {
	var out []string
	theirs := strings.Fields(others.String())
	for i, ours := range strings.Fields(o.String()) {
		if _, other, _ := strings.Cut(theirs[i], "="); ours != theirs[i] {
			out = append(out, ours+", not "+other)
		}
	}
	return strings.Join(out, "; ")
}

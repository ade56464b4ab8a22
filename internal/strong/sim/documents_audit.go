package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// endOfTime is later than every expiry time.
const endOfTime shard.Time = math.MaxInt64 - 1

// fixedView is a strong.Caller that answers every read with the same view. A Store on top of it
// makes any number of reads at one version.
type fixedView struct{ view *shard.View }

// Call implements strong.Caller.
func (f fixedView) Call(context.Context, strong.Call) strong.Reply {
	return strong.Reply{View: f.view.Share()}
}

// Now implements strong.Caller.
func (fixedView) Now() time.Duration { return 0 }

// auditReplica audits a table in the replica of a random member.
func (d *documents) auditReplica(ctx context.Context) {
	d.w.sleep(d.w.upTo(400 * ms))
	view, _, err := d.client().View(ctx, strong.Read{Local: true})
	if d.expect(err); err == nil {
		defer view.Close()
		d.expect(d.audit(ctx, view, pick(d.w, setTable, bagTable)))
	}
}

// audit checks the indexes of a table in a view, and records its documents in the ledger. It checks
// the indexes again as they will be just before or at the expiry time of some key, or after all.
func (d *documents) audit(ctx context.Context, view *shard.View, table string) error {
	info, entries, err := d.checkIndexes(ctx, view, table, false)
	if err != nil {
		return err
	}
	d.record(view.Version(), info, entries)
	expires, err := d.anyExpiry(view)
	if err != nil {
		return err
	}
	at := pick(d.w, expires-1, expires, endOfTime)
	later := view.Share().AsOf(at)
	defer later.Close()
	_, _, err = d.checkIndexes(ctx, later, table, at != expires) // index rows outlive a key by a nanosecond
	return err
}

// anyExpiry returns the expiry time of a random key, or endOfTime if none has one.
func (d *documents) anyExpiry(view *shard.View) (shard.Time, error) {
	var all []shard.Time
	err := view.Scan(shard.Span{From: firstUserTable.Key(""), To: endOfHiddenTables.Key("")}, store.Ascending, func(e shard.Entry) bool {
		if e.Ends != 0 && strings.HasPrefix(e.Key.Name(), volatileKeys) {
			all = append(all, e.Ends)
		}
		return true
	})
	if len(all) == 0 {
		return endOfTime, err
	}
	return pick(d.w, all...), err
}

// checkIndexes compares the indexes of a table with its keys, and returns those. If isExact is set,
// an index must not have stale rows either.
func (d *documents) checkIndexes(ctx context.Context, view *shard.View, table string, isExact bool) (kv.TableInfo, []kv.Entry, error) {
	at := tables.New(fixedView{view})
	info, err := at.Table(ctx, table)
	if err != nil {
		return info, nil, err
	}
	entries, err := scanDocuments(ctx, at, table)
	for i := 0; err == nil && i < len(info.Indexes); i++ {
		index := info.Indexes[i]
		hits, unreadable := collect(at.Scan(ctx, table, kv.Query{Index: kv.IndexQuery{Field: index.Field, From: kv.Null{}}}))
		if !index.Ready && errors.Is(unreadable, kv.ErrNotReady) {
			continue
		}
		if wrong := cmp.Or(unreadable, d.checkIndex(index, hits, entries, isExact)); wrong != nil {
			d.w.fail("at version %d, index %+v of table %s: %w", view.Version(), index, table, wrong)
		}
	}
	return info, entries, err
}

func (d *documents) checkIndex(index kv.IndexInfo, hits, entries []kv.Entry, isExact bool) error {
	want := indexOf(entries, index.Field)
	switch {
	case !index.Ready:
		return errors.New("it can be read before it is ready")
	case !slices.EqualFunc(want, hits, indexHit.matches):
		return fmt.Errorf("it yields %q instead of %v", describe(hits), want)
	case index.Unique && hasDuplicate(want):
		return fmt.Errorf("it has a duplicate: %v", want)
	case isExact && index.Rows != len(want):
		return fmt.Errorf("it has more rows than %v", want)
	case index.Rows > len(want):
		d.count("stale index rows skipped")
	case index.Unique:
		d.count("unique indexes compared")
	}
	d.count("indexes compared")
	return nil
}

func scanDocuments(ctx context.Context, at *tables.Store, table string) ([]kv.Entry, error) {
	stable, errStable := collect(at.Scan(ctx, table, kv.Query{Prefix: stableKeys}))
	volatile, errVolatile := collect(at.Scan(ctx, table, kv.Query{Prefix: volatileKeys}))
	return append(stable, volatile...), errors.Join(errStable, errVolatile)
}

func collect(entries iter.Seq2[kv.Entry, error]) (all []kv.Entry, _ error) {
	for e, err := range entries {
		if err != nil {
			return all, err
		}
		all = append(all, e)
	}
	return all, nil
}

func describe(entries []kv.Entry) (lines []string) {
	for _, e := range entries {
		lines = append(lines, fmt.Sprintf("%s %s", e.Key, valuesOf(e)))
	}
	return lines
}

// record adds what a view shows of a table to the ledger, and counts the jobs that it sees finished
// for the first time.
func (d *documents) record(version shard.Version, info kv.TableInfo, entries []kv.Entry) {
	seen := sighting{table: info.Name, epoch: info.Epoch, version: uint64(version), jobs: info.Jobs, documents: map[int]keyedDocument{}}
	for _, e := range entries {
		for _, value := range valuesOf(e) {
			doc := d.decode(value)
			seen.documents[doc.ID] = keyedDocument{e.Key, doc}
		}
	}
	d.ledger.sightings = append(d.ledger.sightings, seen)
	for _, j := range info.Jobs {
		if j.State != kv.JobRunning && !d.finished[j.ID] {
			d.finished[j.ID] = true
			d.count(fmt.Sprint(j.Kind, " ", cmp.Or(j.Code, string(j.State))))
		}
	}
}

// tableCopy is the versions of a table's keys, as a watcher has been told them.
type tableCopy struct {
	table, token string
	versions     map[string]string
}

// watch applies the changes since the last token, until the watch fails or is asked to stop.
func (c *tableCopy) watch(ctx context.Context, at strong.Caller, stopsWhenSynced bool) error {
	changes, err := tables.New(at).WatchSince(ctx, c.table, kv.Pattern{Key: "[" + stableKeys + volatileKeys + "]*"}, c.token)
	if err != nil {
		return err
	}
	for change, err := range changes {
		if err != nil {
			return err
		}
		switch c.token = change.Token; {
		case change.Mark == kv.Restarted:
			c.versions = map[string]string{}
		case change.Mark == kv.Synced && stopsWhenSynced:
			return nil
		case change.Deleted:
			delete(c.versions, change.Entry.Key)
		case change.Mark == "":
			c.versions[change.Entry.Key] = change.Entry.Context
		}
	}
	return nil
}

// follow watches a table on one node for a while. It then resumes on a view of another, whose keys
// must equal the copy.
func (d *documents) follow(ctx context.Context, c *tableCopy) {
	w := d.w
	err := c.watch(ctx, closingCaller{d.client().Node, w, w.now + w.upTo(time.Second)}, false)
	if d.expect(err); err != nil && strings.Contains(err.Error(), "was transformed") {
		d.count("watches ended by a transform")
	}
	view, _, err := d.client().View(ctx, strong.Read{})
	if d.expect(err); err != nil {
		return
	}
	defer view.Close()
	entries, err := scanDocuments(ctx, tables.New(fixedView{view}), c.table)
	if err = cmp.Or(err, c.watch(ctx, fixedView{view}, true)); err != nil {
		d.expect(err)
		return
	}
	versions := map[string]string{}
	for _, e := range entries {
		versions[e.Key] = e.Context
	}
	if !maps.Equal(versions, c.versions) {
		w.fail("at version %d table %s has %v, and its watcher has %v", view.Version(), c.table, versions, c.versions)
	}
}

// closingCaller is a strong.Caller that is closed from a point in time on.
type closingCaller struct {
	strong.Caller
	w   *world
	end time.Duration
}

// Call implements strong.Caller.
func (c closingCaller) Call(ctx context.Context, call strong.Call) strong.Reply {
	if c.w.now >= c.end {
		return strong.Reply{Err: kv.ErrClosed}
	}
	return c.Caller.Call(ctx, call)
}

// settle runs the remaining jobs and Tidy after the faults have stopped, and audits the result.
func (d *documents) settle(ctx context.Context) {
	var err error
	if !d.w.within(2*convergeTimeout, func() bool {
		at := d.host()
		hasProgressed, failure := at.store.StepJobs(ctx, documentPlugin{host: at})
		if err = errors.Join(failure, at.store.Tidy(ctx)); err == nil && !hasProgressed {
			err = d.auditAll(ctx)
		}
		return err == nil && !hasProgressed
	}) {
		d.w.fail("the jobs do not settle after all faults: %w", err)
	}
}

// auditAll audits both tables. It returns an error if the shard has rows that they do not account for.
func (d *documents) auditAll(ctx context.Context) error {
	view, _, err := d.operator.member().client().View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer view.Close()
	if err := checkNoLeftovers(ctx, view); err != nil {
		return err
	}
	for _, table := range []string{setTable, bagTable} {
		if err := d.audit(ctx, view, table); err != nil && !errors.Is(err, kv.ErrNoTable) {
			return err
		}
	}
	return nil
}

// Numbers of tables in package tables, which stores them on disk. It reserves unusedTable.
const (
	recordTable, receiptTable, counterTable shard.Table = 1, 3, 5
	unusedTable                             shard.Table = 15
	firstUserTable, endOfHiddenTables       shard.Table = 16, shard.FirstHidden + 1<<32
)

// checkNoLeftovers returns an error if a view has a running job, or any row of a hidden table, of a
// dropped table or of a job that no live table refers to.
func checkNoLeftovers(ctx context.Context, view *shard.View) error {
	at, expected := tables.New(fixedView{view}), 0
	names, err := at.Names(ctx)
	for i := 0; err == nil && i < len(names); i++ {
		var info kv.TableInfo
		info, err = at.Table(ctx, names[i])
		expected += info.Keys + min(len(info.Jobs), 1) // the finished jobs share one row
		for _, index := range info.Indexes {
			expected += index.Rows
		}
		if slices.ContainsFunc(info.Jobs, func(j kv.Job) bool { return j.State == kv.JobRunning }) {
			return fmt.Errorf("table %s has a running job", info.Name)
		}
	}
	found, total := map[shard.Table]int{}, 0
	err = cmp.Or(err, view.Scan(shard.Span{From: recordTable.Span().To, To: endOfHiddenTables.Key("")}, store.Ascending, func(e shard.Entry) bool {
		if t := e.Key.Table(); t != receiptTable && t != counterTable && t != unusedTable {
			found[t]++
			total++
		}
		return true
	}))
	if err == nil && total != expected {
		return fmt.Errorf("the tables account for %d rows, and the shard has %d: %v", expected, total, found)
	}
	return err
}

package sim

// Histories with restores.
//
// An operator restores one table again and again, from backups of rising generations: in place of the
// old one, after a drop, or into an empty table. Each is sharded or not at random. A restore may be
// killed with its node at any call, may find its file cut short, or may compete with a second one.
// Meanwhile clients write and read the table, under the usual transient faults.
//
//   - A read finds all rows of one generation, or none. It finds none only before the first restore into
//     an empty or absent table, and never an earlier generation than one that was acknowledged.
//   - Nobody ever sees the generation of a restore that has definitely failed.
//   - A write to an empty table survives the restore into it.
//   - The version of a key never falls.
//   - In the end, nothing is left of the restores that died.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// restoreCounts is the prefix of this workload's counters in a Report.
	restoreCounts = "restores"
	restoredTable = "restored"
	// restoredRows is more than one batch. Every backup also has fencedKey, which clients overwrite.
	restoredRows, fencedKey = backend.RestoreKeys + 10, "fenced"
	restoreRounds           = 6
	// maxRestoreCalls is about the number of calls that the longest restore makes.
	maxRestoreCalls = 60
)

// restoreHistory is the part of a history that has restores.
type restoreHistory struct {
	*shardHistory

	// latest is the last generation that was used, and least the lowest that the table may still have.
	latest, least int
	// filledAt is since when the table is certain to have a generation, or 0.
	filledAt     int64
	seen, failed map[int]bool
	// version is the highest that fencedKey has had.
	version uint64
}

func (h *history) playRestores(ctx context.Context) {
	w := h.w
	h.operator.bootstrap(ctx, shard.Rules{}, pick(w, w.nodes...))
	w.within(convergeTimeout, h.operator.isConverged)
	r := &restoreHistory{shardHistory: &shardHistory{history: h}, seen: map[int]bool{}, failed: map[int]bool{}}
	r.cluster = startShardCluster(ctx, w, restoreShardConfig())
	w.sleep(3 * time.Second) // until the groups have raised their level
	r.cluster.beforeCall = r.disturb
	h.injector.setFaultRates()
	actors := []*actor{w.spawn(h.injector.run), h.repeat(func() { r.read(ctx) }), h.repeat(func() { r.fence(ctx) })}
	for range restoreRounds {
		pick(w, r.replace, r.replace, r.refill)(ctx)
		w.sleep(w.upTo(time.Second))
	}
	h.injector.end()
	w.join(actors...)
	r.concludeRestores(ctx)
}

func restoreShardConfig() sharding.Config {
	return sharding.Config{Delays: sharddelay.Delays{Cooldown: 200 * ms, LoadWindow: 1200 * ms, Retire: time.Second, Long: time.Hour, Short: time.Minute}}
}

func (r *restoreHistory) count(what string) { r.w.counts[restoreCounts+": "+what]++ }

func (r *restoreHistory) drawOptions() kv.TableOptions {
	return kv.TableOptions{Shards: pick(r.w, kv.ShardPolicy{}, kv.ShardPolicy{Max: 3, Keys: restoredRows / 2})}
}

// replace runs one restore with kv.RestoreReplace, or two at once.
func (r *restoreHistory) replace(ctx context.Context) {
	var actors []*actor
	first := r.latest + 1
	for range pick(r.w, 1, 1, 2) {
		actors = append(actors, r.w.spawn(func() {
			r.w.sleep(r.w.upTo(200 * ms))
			if r.restoreUnderFaults(ctx, r.drawOptions(), kv.RestoreReplace) == nil {
				r.noteRestored(first)
			}
		}))
	}
	r.w.join(actors...)
}

// refill drops the table, perhaps creates it again, and restores into it while a client may write a key.
func (r *restoreHistory) refill(ctx context.Context) {
	w, options := r.w, r.drawOptions()
	r.drop(ctx)
	if w.chance(0.7) {
		r.eventually("create the table", func() error { return r.cluster.any().tables().CreateTable(ctx, restoredTable, options) })
	}
	isWritten := false
	writer := w.spawn(func() {
		if w.sleep(w.upTo(pick(w, 100*ms, time.Second))); w.chance(0.6) {
			isWritten = r.cluster.any().tables().Set(ctx, restoredTable, "written", nil, kv.WriteOptions{}) == nil
		}
	})
	if r.restoreUnderFaults(ctx, options, kv.RestoreEmpty) == nil {
		r.noteRestored(r.latest)
	}
	if w.join(writer); isWritten {
		r.eventually("find the key that was written beside a restore", func() error {
			_, err := r.cluster.any().tables().Get(ctx, restoredTable, "written")
			return err
		})
	}
}

func (r *restoreHistory) drop(ctx context.Context) {
	r.filledAt = 0
	r.eventually("drop the table", func() error {
		if err := r.cluster.any().tables().DropTable(ctx, restoredTable); !errors.Is(err, kv.ErrNoTable) {
			return err
		}
		return nil
	})
}

func (r *restoreHistory) noteRestored(least int) {
	r.least, r.filledAt = least, cmp.Or(r.filledAt, r.w.nextSeq())
	r.count("succeeded")
}

// restoreUnderFaults restores the next generation, unless its node is killed or its file ends early.
func (r *restoreHistory) restoreUnderFaults(ctx context.Context, o kv.TableOptions, mode kv.RestoreMode) error {
	r.latest++
	w, at, generation := r.w, r.cluster.any(), r.latest
	file, err := backupOf(generation, o)
	switch {
	case err != nil:
		w.fail("write a backup: %w", err)
	case w.chance(0.1):
		file.Truncate(w.rand.IntN(file.Len()))
	case r.allows(Crash) && w.chance(0.5):
		ctx = killedAt(ctx, 1+w.rand.IntN(maxRestoreCalls), func() {
			r.count("killed")
			w.after(w.upTo(10*ms), func() { r.injector.inject(Crash, at.node, w.upTo(time.Second)) })
		})
	}
	_, err = at.tables().Restore(ctx, file, kv.RestoreOptions{Mode: mode})
	w.tracef("restore generation %d at %s in mode %q with %+v: error %v", generation, at.name, mode, o.Shards, err)
	r.failed[generation] = err != nil && !errors.Is(err, kv.ErrOutcomeUnknown)
	switch {
	case errors.Is(err, kv.ErrNotEmpty):
		r.count("overtaken by a write")
	case !errors.Is(err, kv.ErrBadBackup):
		r.expect(err)
	}
	return err
}

// restoredValue is the value of a row in a backup.
type restoredValue struct {
	Generation int `json:"generation"`
	ID         int `json:"id"`
}

// backupOf returns a backup of restoredTable. Unless that is sharded, it has a unique index.
func backupOf(generation int, o kv.TableOptions) (*bytes.Buffer, error) {
	t, items := archive.Table{Name: restoredTable, Options: o}, []kv.KV{{Key: fencedKey}}
	if o.Shards.IsZero() {
		t.Indexes = []kv.Index{{Field: "id", Unique: true}}
	}
	for i := range restoredRows {
		items = append(items, kv.KV{Key: fmt.Sprintf("row%04d", i), Value: fmt.Appendf(nil, `{"generation":%d,"id":%d}`, generation, i)})
	}
	return archiveOf(t, items)
}

func archiveOf(t archive.Table, items []kv.KV) (*bytes.Buffer, error) {
	var file bytes.Buffer
	to, err := archive.NewWriter(&file, archive.Head{HasIndexesOrBags: t.HasIndexesOrIsBag(), HasShards: !t.Options.Shards.IsZero()})
	if err != nil {
		return nil, err
	}
	err = to.Write(archive.Record{Consistent: &t})
	for _, item := range items {
		err = cmp.Or(err, to.Write(archive.Record{Row: &archive.Entry{Key: []byte(item.Key), Versions: []archive.Version{{Value: item.Value}}}}))
	}
	return &file, cmp.Or(err, to.Close())
}

// killSwitch is the value of a context whose calls count down to a kill.
type killSwitch struct {
	calls int
	kill  func()
}

type killSwitchKey struct{}

// killedAt returns a context that runs kill before its n-th read or write.
func killedAt(ctx context.Context, n int, kill func()) context.Context {
	return context.WithValue(ctx, killSwitchKey{}, &killSwitch{n, kill})
}

func maybeKill(ctx context.Context, call *strong.Call) {
	if k, ok := ctx.Value(killSwitchKey{}).(*killSwitch); ok && call.Command == nil {
		if k.calls--; k.calls == 0 {
			k.kill()
		}
	}
}

// read checks what a scan finds.
func (r *restoreHistory) read(ctx context.Context) {
	w, least, filledAt := r.w, r.least, r.filledAt
	generation, rows, err := scanGeneration(ctx, r.cluster.any())
	switch isMissing := rows == 0 && (err == nil || errors.Is(err, kv.ErrNoTable)); {
	case isMissing && filledAt != 0 && filledAt == r.filledAt:
		w.fail("the table has lost generation %d, and has no other: error %v", least, err)
	case isMissing, errors.Is(err, kv.ErrNoTable): // a scan of shards ends like that when they are replaced
	case err != nil:
		r.expect(err)
	case generation < least:
		w.fail("the table has generation %d after %d", generation, least)
	default:
		r.seen[generation] = true
		r.count("whole reads")
	}
	w.sleep(w.upTo(300 * ms))
}

// scanGeneration reads the restored rows. It fails unless it finds all of one generation, or none.
func scanGeneration(ctx context.Context, at *shardHost) (generation, rows int, _ error) {
	for e, err := range at.tables().Scan(ctx, restoredTable, kv.Query{Prefix: "row"}) {
		var v restoredValue
		if err := cmp.Or(err, json.Unmarshal(e.Value, &v)); err != nil {
			return generation, rows, err
		}
		if generation, rows = cmp.Or(generation, v.Generation), rows+1; v.Generation != generation {
			return generation, rows, fmt.Errorf("the table has rows of the generations %d and %d", generation, v.Generation)
		}
	}
	if rows != 0 && rows != restoredRows {
		return generation, rows, fmt.Errorf("the table has %d of the %d rows of generation %d", rows, restoredRows, generation)
	}
	return generation, rows, nil
}

// fence overwrites or reads fencedKey, and checks its version.
func (r *restoreHistory) fence(ctx context.Context) {
	at, least, text := r.cluster.any().tables(), r.version, ""
	if r.filledAt != 0 && r.w.chance(0.5) {
		if written, err := at.Put(ctx, restoredTable, []kv.KV{{Key: fencedKey}}, kv.WriteOptions{}); err == nil {
			text = written.Contexts[0]
		}
	} else if e, err := at.Get(ctx, restoredTable, fencedKey); err == nil {
		text = e.Context
	}
	version, err := strconv.ParseUint(text, 10, 64)
	if r.version = max(r.version, version); err == nil && version < least {
		r.w.fail("a key has version %d after %d", version, least)
	}
}

func (r *restoreHistory) concludeRestores(ctx context.Context) {
	r.injector.allowed = nil
	r.eventually("restore without faults", func() error { return r.restoreUnderFaults(ctx, r.drawOptions(), kv.RestoreReplace) })
	r.noteRestored(r.latest)
	r.read(ctx)
	for generation := range r.latest {
		if r.failed[generation] && r.seen[generation] {
			r.w.fail("the restore of generation %d has failed, but a client has seen it", generation)
		}
	}
	r.drop(ctx)
	r.eventually("delete all rows", func() error {
		r.w.sleep(time.Second)
		return r.cluster.checkNoRows(ctx)
	})
}

// checkNoRows verifies that no table, hidden or not, has a row or a shard.
func (c *shardCluster) checkNoRows(ctx context.Context) error {
	view, _, err := c.any().client().View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer view.Close()
	var left []string
	err = view.Scan(shard.Span{From: firstUserTable.Key(""), To: (shard.FirstHidden * 3 / 2).Key("")}, store.Ascending, func(e shard.Entry) bool {
		left = append(left, "the row "+e.Key.String())
		return false
	})
	for _, h := range c.all {
		if h.shards.disk.bytes("e", "f") > 0 {
			left = append(left, "a shard at "+h.name)
		}
	}
	if len(left) > 0 {
		return errors.New("still there: " + strings.Join(left, ", "))
	}
	return err
}

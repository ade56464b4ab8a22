package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// The tables that only histories with devices have. Each has a plugin of its own name.
const (
	notesTable = "notes"
	stockTable = "stock"
)

// The keys of notesTable.
const (
	// A key with goneNote is created once, and then deleted by whoever sees it.
	goneNote = "gone/"
	// A key with expiringNote is created once, with a time to live.
	expiringNote = "expiring/"
	// A key with datedNote is written a few times.
	datedNote = "dated/"
	lastNote  = "last"
)

const (
	numNotes       = 8 // of each kind
	maxDatedWrites = 3
	deviceTTL      = time.Second
)

// newestModule is the module of notesTable.
const newestModule = editModule + " of which the newest wins"

func keptDeviceKey() queue.Key { return queue.Key{Table: editTable, Key: keptKey} }

func isDeviceTable(table string) bool { return table == notesTable || table == stockTable }

// change is a put or delete by a client of a device or of a node.
type change struct {
	// edit belongs to the oracle of edits only if the change is to their table.
	*edit

	at     queue.Key
	madeAt time.Time
	// isTimeLost is set if the device could not know the time.
	isTimeLost bool
	// isCombined is set if it has replaced the value of a waiting write.
	isCombined bool
	// previous is the device's change of the key before it. isCancelled is set if a later one has undone it.
	previous    *change
	isCancelled bool
	// savedIn is the ID of the table of which the device had a copy, if the change is a save.
	savedIn uint64
	// isCloned is set if an image of the device has the change, and isRetried if a person has had it sent again.
	isCloned, isRetried bool
	// hasDiverged is set if a person has discarded it as diverged, which keeps the key's later writes.
	hasDiverged bool
	// form is the entry of which it is a save, or nil.
	form    *form
	applied []attempt
	// heldIn has the epoch of the table for each of the holders.
	heldIn []uint64
}

func (c *change) String() string { return fmt.Sprintf("%v in %s", c.edit, c.at.Table) }

func (s *devices) addTables() {
	add := func(table, name string) {
		key := queue.Key{Table: table, Key: name}
		s.keys, s.documents[key] = append(s.keys, key), &editedKey{name: name}
	}
	add(stockTable, keptKey)
	add(stockTable, "other")
	add(notesTable, lastNote)
	for i := range numNotes {
		for _, kind := range []string{goneNote, expiringNote, datedNote} {
			add(notesTable, kind+strconv.Itoa(i))
		}
	}
}

// anyKey picks a table and then one of its keys. The notes are taken into use during the history.
func (s *devices) anyKey() queue.Key {
	switch s.w.rand.IntN(4) {
	case 0:
		return queue.Key{Table: stockTable, Key: pick(s.w, []string{keptKey, "other"})}
	case 1:
		inUse := min(1+int(s.w.now.Sub(s.w.begin)/(2*time.Second)), numNotes)
		kind := pick(s.w, []string{goneNote, goneNote, expiringNote, datedNote})
		return queue.Key{Table: notesTable, Key: kind + strconv.Itoa(s.w.rand.IntN(inUse))}
	}
	return queue.Key{Table: editTable, Key: s.x.anyKey().name}
}

// drawChange draws a change of a key from what its client has read. It returns nil if the key is not to be
// written now.
func (s *devices) drawChange(key queue.Key, b basis) *change {
	b.key = s.documents[key]
	c := &change{at: key, madeAt: s.w.now}
	if key.Table == notesTable {
		c.edit = s.drawNote(b)
	} else {
		c.edit = s.x.newEdit(b, true)
		c.expires = !c.isDelete() && key.Key == deletedKey && s.w.chance(s.x.expiry)
	}
	if c.edit == nil {
		return nil
	}
	s.changes[key] = append(s.changes[key], c)
	return c
}

func (s *devices) drawNote(b basis) *edit {
	k := b.key
	e := &edit{basis: b, index: len(k.edits), expires: strings.HasPrefix(k.name, expiringNote)}
	switch {
	case e.index == 0, k.name == lastNote, strings.HasPrefix(k.name, datedNote) && e.index < maxDatedWrites:
		e.written = []byte(strconv.Itoa(e.index))
	case !strings.HasPrefix(k.name, goneNote) || b.value == nil:
		return nil
	}
	k.edits = append(k.edits, e)
	return e
}

// newestHandler is the handler of notesTable. It relies on the order of the versions.
type newestHandler struct{}

var _ engine.NewKeyHandler = newestHandler{}

// Judge implements engine.LoadedHandler.
func (h newestHandler) Judge(ctx context.Context, key string, versions []replica.Version, _ *replica.Version) (engine.Verdict, error) {
	return h.JudgeNew(ctx, key, versions)
}

// JudgeNew implements engine.NewKeyHandler.
func (newestHandler) JudgeNew(_ context.Context, _ string, versions []replica.Version) (engine.Verdict, error) {
	newest := versions[len(versions)-1]
	if newest.Deleted {
		return engine.Verdict{Kind: kv.VerdictDelete}, nil
	}
	return engine.Verdict{Kind: kv.VerdictValue, Value: newest.Value}, nil
}

// Close implements engine.LoadedHandler.
func (newestHandler) Close() error { return nil }

// read reads a key at a node. An absent key is not an error.
func (s *devices) read(n *node, key queue.Key) (entry kv.Entry, err error) {
	if key.Table == editTable {
		return s.x.read(n, s.documents[key]), nil
	}
	s.noteLostAttempts(n, key)
	_, err = n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		entry, err = e.Get(ctx, key.Table, key.Key)
		return err
	}, nil)
	n.checkNotFailed(key.Table, key.Key, entry)
	if n.wake(0); errors.Is(err, kv.ErrNotFound) {
		return entry, nil
	}
	return entry, err //nolint:wrapcheck // the client's own call
}

// writeAtCore makes a client of some node change a key outside the table of edits, which has its own.
func (s *devices) writeAtCore() {
	n, key := s.x.nodeFor(0, 1), s.anyKey()
	if n == nil || key.Table == editTable || !n.hasThreeWay(key.Table) || s.x.settling[n] > 0 {
		return
	}
	entry, err := s.read(n, key)
	if err != nil || !isResolved(entry) || key.Table == notesTable && len(s.changes[key]) == 0 { // devices create the notes
		return
	}
	var value []byte
	if entry.Exists() {
		value = entry.Value
	}
	c := s.drawChange(key, basis{value: value})
	if c == nil {
		return
	}
	p := &pushedWrite{changes: []*change{c}}
	p.Table, p.Key, p.Value, p.IsDelete = key.Table, key.Key, c.written, c.isDelete()
	p.before, _ = n.driver.Held(key.Table, key.Key) // the read has just succeeded
	onAck := func(_ int, err error) {
		if err == nil {
			s.noteHolders(n, c)
		}
	}
	waits, err := n.begin(c.String(), func(ctx context.Context, e *engine.Engine) (err error) {
		if c.isDelete() {
			_, err = e.Delete(ctx, key.Table, []string{key.Key}, kv.WithContext(entry.Context))
		} else {
			_, err = e.Put(ctx, key.Table, []kv.KV{{Key: key.Key, Value: c.written}}, kv.WithContext(entry.Context))
		}
		return err //nolint:wrapcheck // the client's own call
	}, onAck)
	if s.noteAttempt(n, p); !waits {
		onAck(1, err)
	}
}

// operate makes one call of the operator at some node.
func (s *devices) operate() {
	n := s.x.nodeFor(0, 1)
	if n == nil || !s.x.hasTable(n) || !s.ensureTable(n, notesTable) || !s.ensureTable(n, stockTable) {
		return
	}
	switch key := s.anyKey(); {
	case key.Table == notesTable && s.w.chance(0.3):
		s.settle(n, key)
	case key.Table == stockTable && s.w.chance(0.3):
		s.takeBackup(n)
	}
}

// settle writes back the result of a merge, which must keep its edit time.
func (s *devices) settle(n *node, key queue.Key) {
	r := &homeCall{what: "settle " + key.Key, decides: func(*node, engine.Decision) engine.Observer {
		return observer{func(error) {}, func(int, error) {}}
	}}
	n.run(r, []string{key.Key}, func(ctx context.Context, on *engine.Engine) error {
		s.x.settling[n]++
		_, err := on.Settle(ctx, key.Table, key.Key)
		s.x.settling[n]--
		return err //nolint:wrapcheck // the client's own call
	}, func(error) {})
}

func (s *devices) tableOptions(table string) kv.TableOptions {
	o := s.x.table
	o.Handler, o.Merge = table, kv.MergeThreeWay
	return o
}

// ensureTable reports whether a node has a table. If not, it creates it.
func (s *devices) ensureTable(n *node, table string) bool {
	if _, exists := n.driver.TableEpoch(table); exists {
		return true
	}
	module := editModule
	if table == notesTable {
		module = newestModule
	}
	if n.install(table, module) == nil {
		_ = n.create(table, s.tableOptions(table)) // create checks the outcome itself
	}
	if epoch, exists := n.driver.TableEpoch(table); exists && table == stockTable {
		s.stock.origins[epoch] = append(s.stock.origins[epoch], &backup{})
	}
	return false
}

// acceptOldWrites sets that option of a table.
func (s *devices) acceptOldWrites(n *node, table string) {
	if !n.isServing() || !n.hasThreeWay(table) || n.table(table).Options.AcceptOldWrites {
		return
	}
	_ = n.alter("accept old writes in "+table, func(ctx context.Context, e *engine.Engine) error { // alter checks the outcome itself
		o := n.table(table).Options
		o.AcceptOldWrites = true
		_, err := e.AlterTable(ctx, table, o)
		return err
	})
}

// stock is what the oracle knows of stockTable.
type stock struct {
	backups []backup
	// origins says how the table of each epoch has begun. A new table has an empty backup.
	origins map[uint64][]*backup
	// restores lists the restores that have been started.
	restores []*backup
	// moved has the epochs whose tables have been merged with another of that name.
	moved []uint64
}

// backup has the versions that the keys of stockTable had at some time.
type backup struct {
	versions map[string]archive.Version
	// file is what a node has written, with its receipts. It is nil outside the fault model, where backups are like those of
	// version 0.1.0.
	file []byte
	// restore is set once it is restored, and holders once that has succeeded.
	restore *restore
	holders []editHolder
}

func (s *devices) takeBackup(n *node) {
	b := backup{versions: map[string]archive.Version{}}
	for _, name := range []string{keptKey, "other"} {
		entry, err := s.read(n, queue.Key{Table: stockTable, Key: name})
		if err != nil || !isResolved(entry) {
			return
		}
		if entry.Exists() {
			var stamp clock.Timestamp
			for _, v := range entry.Siblings {
				stamp = max(stamp, v.Stamp)
			}
			b.versions[name] = archive.Version{Value: entry.Value, Stamp: stamp}
		}
	}
	if s.w.isInModel() {
		if b.file = n.backUp(stockTable); b.file == nil {
			return
		}
	}
	s.stock.backups = append(s.stock.backups, b)
}

// noteDropped records that a node no longer holds any edit of the stock. If it is standalone, the cluster may still have
// a table of the same epoch.
func (s *devices) noteDropped(n *node) {
	for key, changes := range s.changes {
		for _, c := range changes {
			for i, h := range c.holders {
				if key.Table == stockTable && h.name == n.name {
					c.heldIn[i] = 0
				}
			}
		}
	}
}

// replaceStock drops the table and creates it again, or restores a backup over it.
func (s *devices) replaceStock() {
	n := s.x.nodeFor(0, 1)
	isAvailable := n != nil && !n.stopping && n.restore == nil
	if !isAvailable || !n.hasThreeWay(stockTable) || !s.w.mayRestore() {
		return
	}
	if len(s.stock.backups) == 0 || s.w.chance(0.3) {
		if s.w.isInModel() { // a drop is meant to lose edits
			return
		}
		s.w.counts[countStockReplaced]++
		if n.drop(stockTable) == nil { // drop checks the outcome itself
			s.noteDropped(n)
		}
		s.ensureTable(n, stockTable)
		return
	}
	s.w.counts[countStockReplaced]++
	b := new(pick(s.w, s.stock.backups))
	b.restore = &restore{number: len(s.stock.restores), table: stockTable, mode: kv.RestoreReplace}
	s.w.note("%s starts restore %d of %s", n.name, b.restore.number, stockTable)
	s.stock.restores, n.restore = append(s.stock.restores, b), b.restore
	b.restore.next, b.restore.stop = n.driver.Restore(s.archiveOf(b), kv.RestoreReplace, func(err error) {
		if n.endRestore(b.restore, err); err == nil {
			s.restored(n, b)
		}
	})
	n.wake(0)
}

func (s *devices) archiveOf(b *backup) *bytes.Reader {
	if b.file != nil {
		s.w.counts[countRealRestore]++
		return bytes.NewReader(b.file)
	}
	o := s.tableOptions(stockTable)
	o.Merge = ""
	records := []archive.Record{
		{Plugin: &archive.Plugin{Name: stockTable, SHA256: moduleHash(editModule), Number: 1, Module: []byte(editModule)}},
		{Table: &archive.Table{Name: stockTable, Options: o, Handler: &archive.Handler{Plugin: stockTable, SHA256: moduleHash(editModule), Merge: kv.MergeThreeWay}}},
	}
	for _, name := range []string{keptKey, "other"} {
		if v, ok := b.versions[name]; ok {
			records = append(records, archive.Record{Entry: &archive.Entry{Key: []byte(name), Versions: []archive.Version{v}}})
		}
	}
	var file bytes.Buffer
	to, err := archive.NewWriter(&file, archive.Head{Release: engine.LatestRelease})
	for i := 0; err == nil && i < len(records); i++ {
		err = to.Write(records[i])
	}
	if err == nil {
		err = to.Close()
	}
	if err != nil {
		s.w.fail("write a backup: %w", err)
	}
	return bytes.NewReader(file.Bytes())
}

// tableID returns the ID of a table that a ready node has.
func (n *node) tableID(name string) (id uint64) {
	table := n.table(name)
	_, _ = n.driver.Call(func(_ context.Context, e *engine.Engine) error {
		id = engine.TableID(e, table)
		return nil
	}, nil)
	return id
}

package backup

// Restoring a prefix into tables that stay in use. The keys are written as any client would, so devices keep their copies,
// concurrent edits are merged, and each write can be undone. Only the check of a table's plugin is skipped.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const maxListedRefusals = 100

// edited says what has become of the keys of one table.
type edited struct {
	Table   string `json:"name"`
	Written int    `json:"written"`
	Equal   int    `json:"equal"`
	Deleted int    `json:"deleted"`
	// Kept counts the keys that differ from the state, and were left as they are.
	Kept int `json:"kept"`
	// Refused counts the keys whose old value could not be written. Refusals has the first reasons.
	Refused  int      `json:"refused"`
	Refusals []string `json:"refusals,omitempty"`
}

var errUnresolved = errors.New("it had an unresolved conflict at that time: choose another time")

func (sh *commands) restorePrefix(ctx context.Context, c *cli.Context, client *rest.Client, state *continuous.State, o kv.RestoreOptions) error {
	tables, err := editTables(ctx, tableEditor{state: state, to: client, mode: o.Mode, prefix: c.String("prefix"), isDryRun: c.Bool("dry-run"), note: sh.Notef})
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	sh.noteLeftOut(state)
	if len(tables) == 0 && state.NumErased == 0 {
		return &notInBackupError{"restore: no key had the prefix " + shell.Quoted(c.String("prefix")) + " at that time: check it, or pass an earlier time with --at"}
	}
	numRefused := 0
	for _, t := range tables {
		numRefused += t.Refused
		for _, reason := range t.Refusals {
			sh.Notef("kvnode: warning: table %s: %s", t.Table, shell.Printable(reason))
		}
	}
	err = sh.Show(c, map[string]any{"tables": append([]edited{}, tables...)}, func(w *shell.TableWriter) {
		w.Row("TABLE", "WRITTEN", "EQUAL", "DELETED", "KEPT", "REFUSED")
		for _, t := range tables {
			w.Row(t.Table, t.Written, t.Equal, t.Deleted, t.Kept, t.Refused)
		}
	})
	if err == nil && numRefused > 0 {
		return fmt.Errorf("restore: %s could not be written, and all others were: remove the causes above, and run it again", shell.Plural(numRefused, "key"))
	}
	return err
}

// editTables gives the keys with a prefix the values that they have in the state. With kv.RestoreMerge it writes only absent
// keys, and with kv.RestoreReplace it also deletes the newer ones.
func editTables(ctx context.Context, e tableEditor) (all []edited, _ error) {
	tables, err := e.tablesToEdit(ctx)
	if err != nil {
		return nil, err
	}
	for _, e.table = range tables {
		e.out, e.saved = edited{Table: e.table.Definition.Name}, map[string]bool{}
		ctx := e.table.target.contextOfWrites(ctx)
		err := e.restoreKeys(ctx)
		if err == nil {
			err = e.removeNewerKeys(ctx)
		}
		if err != nil {
			return all, fmt.Errorf("table %s: %w; some keys may have been written, and it is safe to run it again", e.out.Table, err)
		}
		if e.out.Written+e.out.Equal+e.out.Deleted+e.out.Kept+e.out.Refused > 0 {
			all = append(all, e.out)
		}
	}
	return all, nil
}

type tableEditor struct {
	state    *continuous.State
	to       *rest.Client
	mode     kv.RestoreMode
	prefix   string
	isDryRun bool
	note     func(format string, args ...any)

	table editedTable
	// saved has the keys that have a value in the state.
	saved map[string]bool
	out   edited
}

// editedTable is a table of the state, and what it is restored into.
type editedTable struct {
	increment.Table

	target target
}

// tablesToEdit returns the tables in the order in which to write them, or why none is written.
func (e *tableEditor) tablesToEdit(ctx context.Context) (tables []editedTable, _ error) {
	for _, name := range e.state.Tables() {
		t := e.state.Table(name)
		isPlain := !kinds.Has(t.Definition.Options, kinds.ManyValues|kinds.TypedValues|kinds.OwnedKeys)
		switch {
		case !isPlain && e.state.HasEntries(name):
			return nil, fmt.Errorf("%w: %s is a bag, a Redis table or an owned table, which is restored only whole: name the other tables", kv.ErrUnsupported, name)
		case !isPlain:
			continue
		}
		target, err := e.targetOf(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("nothing was written, because of table %s: %w", name, err)
		}
		tables = append(tables, editedTable{t, target})
	}
	// Files come first, so that no document names one that is missing.
	slices.SortStableFunc(tables, func(a, b editedTable) int { return cmp.Compare(b.Kind, a.Kind) })
	return tables, nil
}

func (e *tableEditor) restoreKeys(ctx context.Context) error {
	hasExpired := func(v archive.Version) bool { return v.Expires != 0 && time.Until(v.End()) < time.Second }
	for saved, err := range e.state.Entries(e.out.Table) {
		if err != nil {
			return err
		}
		saved.Versions = slices.DeleteFunc(saved.Versions, hasExpired)
		if !slices.ContainsFunc(saved.Versions, func(v archive.Version) bool { return !v.Deleted }) {
			continue
		}
		e.saved[string(saved.Key)] = true
		if err := e.noteRefusal(string(saved.Key), e.restoreKey(ctx, saved)); err != nil {
			return err
		}
	}
	return nil
}

func (e *tableEditor) removeNewerKeys(ctx context.Context) error {
	for now, err := range e.to.Scan(ctx, e.out.Table, kv.Query{Prefix: e.prefix, KeysOnly: true}) {
		if err == nil && !e.saved[now.Key] && !now.Deleted {
			err = e.noteRefusal(now.Key, e.removeNewer(ctx, now.Key))
		}
		if err != nil && !errors.Is(err, kv.ErrNoTable) { // a table that had no such keys may have been dropped
			return err
		}
	}
	return nil
}

// noteRefusal lets the other keys follow one whose old value the table now refuses, as after a change of its schema.
func (e *tableEditor) noteRefusal(key string, err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("key %.64q: %w", key, err)
	ofOneKey := []error{kv.ErrInvalidValue, kv.ErrValueTooLarge, kv.ErrDuplicate, kv.ErrConflict, kv.ErrErased, kv.ErrBadBackup, errUnresolved}
	if !slices.ContainsFunc(ofOneKey, func(target error) bool { return errors.Is(err, target) }) {
		return err
	}
	e.out.Refused++
	if len(e.out.Refusals) < maxListedRefusals {
		e.out.Refusals = append(e.out.Refusals, err.Error())
	}
	return nil
}

func (e *tableEditor) restoreKey(ctx context.Context, saved *archive.Entry) error {
	now, err := e.get(ctx, string(saved.Key))
	if err != nil {
		return err
	}
	switch {
	case now.Exists() && isEqual(saved, now):
		e.out.Equal++
		return nil
	case now.Exists() && e.mode == kv.RestoreMerge:
		e.out.Kept++
		return nil
	}
	// The node would take the write for a new value if the key had been erased just before it was read.
	if isErased, err := e.state.IsErasedNow(ctx, e.out.Table, saved); isErased || err != nil {
		return err
	}
	if err := e.foreseeRefusal(saved, now); err != nil {
		return err
	}
	return e.change("write", string(saved.Key), &e.out.Written, func() error { return e.write(ctx, saved, e.optionsToEdit(now)) })
}

// foreseeRefusal lets a dry run count the same refusals as the restore.
func (e *tableEditor) foreseeRefusal(saved *archive.Entry, now kv.Entry) error {
	handler := e.table.Definition.Handler
	importsSiblings := e.table.Kind != increment.Content && (handler == nil || handler.Merge != kv.MergeThreeWay)
	switch {
	case len(saved.Versions) > 1 && !importsSiblings:
		return errUnresolved
	case e.isDryRun:
		return e.table.target.checkValues(saved, now)
	}
	return nil
}

// change names each key that it changes, so that an operator knows what to undo.
func (e *tableEditor) change(verb, key string, count *int, do func() error) error {
	if e.isDryRun {
		verb = "would " + verb
	} else if err := do(); err != nil {
		return err
	}
	*count++
	e.note("%s %s %s", verb, e.out.Table, shell.KeyWord(key))
	return nil
}

// get returns an entry with a context, also for an absent key or a value that is too large to load.
func (e *tableEditor) get(ctx context.Context, key string) (kv.Entry, error) {
	now, err := e.to.Get(ctx, e.out.Table, key)
	if errors.Is(err, kv.ErrNotFound) || errors.Is(err, kv.ErrValueTooLarge) {
		return now, nil
	}
	return now, err
}

func isEqual(saved *archive.Entry, now kv.Entry) bool {
	isSame := func(v archive.Version, w kv.Version) bool {
		hasSameLife := v.Deleted == w.Deleted && v.End().Sub(w.Expires).Abs() < time.Second
		if v.Chunked != nil {
			return hasSameLife && w.Content != nil && w.Content.Hash == ref.Hash(v.Chunked.Hash).String() && w.Content.Type == v.ContentType
		}
		return hasSameLife && bytes.Equal(v.Value, w.Value) && w.Content.MediaType() == v.ContentType
	}
	if len(saved.Versions) == 1 && (len(now.Siblings) < 2 || now.State == kv.Resolved) {
		return isSame(saved.Versions[0], kv.Version{Value: now.Value, Content: now.Content, Expires: now.Expires})
	}
	return slices.EqualFunc(saved.Versions, now.Siblings, isSame)
}

// optionsToEdit makes a write replace what has been read, and nothing that is written meanwhile.
func (e *tableEditor) optionsToEdit(now kv.Entry) []rest.WriteOption {
	switch {
	case now.Context == "":
		return nil
	case e.table.Kind == increment.Strong:
		return []rest.WriteOption{rest.IfUnchanged(now.Context)}
	}
	return []rest.WriteOption{rest.WithContext(now.Context)}
}

func (e *tableEditor) write(ctx context.Context, saved *archive.Entry, opts []rest.WriteOption) error {
	first := saved.Versions[0]
	item := kv.KV{Key: string(saved.Key), Value: first.Value, Expires: first.End(), Persistent: first.Expires == 0}
	switch {
	case e.table.Kind == increment.Content:
		return e.upload(ctx, item.Key, first, opts)
	case len(saved.Versions) > 1:
		item = kv.KV{Key: item.Key, New: saved.New, Persistent: true}
		for _, v := range saved.Versions {
			item.Siblings = append(item.Siblings, kv.Version{Value: v.Value, Deleted: v.Deleted, Expires: v.End()})
		}
		if saved.Base != nil {
			item.Base = &kv.Version{Value: saved.Base.Value, Deleted: saved.Base.Deleted}
		}
		opts = nil // siblings are imported over whatever the key has
	}
	_, err := e.to.Put(ctx, e.out.Table, []kv.KV{item}, opts...)
	return err
}

func (e *tableEditor) upload(ctx context.Context, key string, v archive.Version, opts []rest.WriteOption) error {
	if v.ContentType != "" {
		opts = append(opts, rest.WithContentType(v.ContentType))
	}
	ttl := kv.Forever
	if v.Expires != 0 {
		ttl = time.Until(v.End())
	}
	_, err := e.to.PutFrom(ctx, e.out.Table, key, e.state.OpenValue(ctx, v), append(opts, rest.WithTTL(ttl))...)
	return err
}

func (e *tableEditor) removeNewer(ctx context.Context, key string) error {
	if e.mode != kv.RestoreReplace {
		e.out.Kept++
		return nil
	}
	now, err := e.get(ctx, key)
	if err != nil || !now.Exists() {
		return err
	}
	return e.change("delete", key, &e.out.Deleted, func() error {
		_, err := e.to.Delete(ctx, e.out.Table, []string{key}, e.optionsToEdit(now)...)
		return err
	})
}

// Package restorecheck checks from the outside that a restore of a table succeeds whole or leaves the
// table as it was, and that clients never see a part of it. The system tests and the torture share it.
//
// A [Table] has two backups, its generations, which have no key in common. Each [Round] restores the
// generation that the table does not have. Meanwhile a client at each node lists the keys and writes new
// ones in turn. Every listing must have exactly one generation, and in the end all nodes must agree on one:
//
//   - The old generation, only if the restore has not reported success. No acknowledged write is missing.
//   - The new generation, with the writes that followed the swap, and none of those that it has replaced.
//
// An eventual table is swapped at a different time on each node. So a write counts as following the swap
// if its client has just listed the new generation, and as preceding it if the client then lists the old.
package restorecheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"

	"github.com/kvnode/kvnode/internal/dev/test/sumhandler"
	"github.com/kvnode/kvnode/kv"
)

// A generation takes three batches of a restore, and three blocks of its backup.
const (
	numKeys    = 64
	valueBytes = 36 << 10
)

// Store is what the check needs of a node.
type Store interface {
	CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error)
	DropTable(ctx context.Context, name string) error
	InstallPlugin(ctx context.Context, name string, module []byte, l kv.Limits, opts ...kv.InstallOption) (kv.PluginInfo, error)
	Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error)
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
	OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error)
	Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error
}

// Node returns a node's store, or nil while it is down.
type Node func() Store

// Kind is a kind of table, whose name is also that of its Table.
type Kind struct {
	Name    string
	Options kv.TableOptions
}

// EventualKinds returns the kinds of eventual table. They use the nodes' default storage, except the first.
func EventualKinds() []Kind {
	return []Kind{
		{"in-memory", kv.TableOptions{Storage: kv.InMemory}},
		{"eventual", kv.TableOptions{}},
		{"three-way", kv.TableOptions{Handler: sumhandler.Name, Merge: kv.MergeThreeWay}},
		{"local", kv.TableOptions{Local: true}},
		{"chunked", kv.TableOptions{Copies: 2}},
		{"eventual-redis", kv.TableOptions{Type: kv.Redis}},
	}
}

// StrongKinds returns the kinds of strong table.
func StrongKinds() []Kind {
	return []Kind{
		{"strong", kv.TableOptions{Consistency: kv.Strong}},
		{"strong-redis", kv.TableOptions{Consistency: kv.Strong, Type: kv.Redis}},
		{"bag", kv.TableOptions{Consistency: kv.Strong, Type: kv.Bag}},
		{"splitting", kv.TableOptions{Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: 2, Keys: numKeys / 2}}},
	}
}

// contents says which keys a table has, apart from those that the clients write.
type contents string

const (
	generationA contents = "a"
	generationB contents = "b"
	noKeys      contents = "no keys"
	noTable     contents = "no table"
)

// Table is a table that is restored again and again. It is not safe for concurrent use.
type Table struct {
	Kind

	nodes   []Node
	backups map[contents][]byte
	// The last round has left these contents and keys of clients.
	contents contents
	written  map[string]bool
	rounds   int
}

// NewTable creates a table and its backups at the first node. A local table is used only there.
func NewTable(ctx context.Context, k Kind, nodes []Node) (*Table, error) {
	if k.Options.Local {
		nodes = nodes[:1]
	}
	t := &Table{Kind: k, nodes: nodes, backups: map[contents][]byte{}, contents: noTable}
	if k.Options.Handler != "" {
		if _, err := nodes[0]().InstallPlugin(ctx, sumhandler.Name, sumhandler.Module(), kv.Limits{}); err != nil {
			return nil, fmt.Errorf("install the handler of table %s: %w", k.Name, err)
		}
	}
	for _, generation := range []contents{generationA, generationB} {
		if err := t.backUp(ctx, generation); err != nil {
			return nil, fmt.Errorf("back up table %s: %w", k.Name, err)
		}
	}
	return t, t.await(ctx, t.contents)
}

func (t *Table) backUp(ctx context.Context, generation contents) error {
	if err := t.Empty(ctx); err != nil {
		return err
	}
	items := make([]kv.KV, numKeys)
	for i := range items {
		items[i].Key = fmt.Sprintf("%02d/%s", i, generation)
		items[i].Value = t.valueOf(items[i].Key)
	}
	if _, err := t.nodes[0]().Put(ctx, t.Name, items); err != nil {
		return err
	}
	var file bytes.Buffer
	err := t.nodes[0]().Backup(ctx, &file, kv.BackupTables(t.Name))
	t.backups[generation], t.contents = file.Bytes(), generation
	return err
}

// valueOf returns the value of a key of a generation. It cannot be compressed, and no other table has it.
func (t *Table) valueOf(key string) []byte {
	var seed [32]byte
	copy(seed[:], key+t.Name)
	value := make([]byte, valueBytes)
	_, _ = rand.NewChaCha8(seed).Read(value) // it never fails
	return value
}

// Drop drops the table, so that the next round restores into no table.
func (t *Table) Drop(ctx context.Context) error {
	if t.contents != noTable {
		if err := t.nodes[0]().DropTable(ctx, t.Name); err != nil {
			return fmt.Errorf("drop table %s: %w", t.Name, err)
		}
	}
	t.contents, t.written = noTable, nil
	return t.await(ctx, noTable)
}

// Empty creates the table again, so that the next round restores into an empty table.
func (t *Table) Empty(ctx context.Context) error {
	if err := t.Drop(ctx); err != nil {
		return err
	}
	if _, err := t.nodes[0]().CreateTable(ctx, t.Name, t.Options); err != nil {
		return fmt.Errorf("create table %s: %w", t.Name, err)
	}
	t.contents = noKeys
	return t.await(ctx, noKeys)
}

// await waits until all nodes list these contents.
func (t *Table) await(ctx context.Context, want contents) error {
	return retry(ctx, func() error {
		l, err := t.agreedListing(ctx)
		if err == nil && l.contents != want {
			return fmt.Errorf("table %s has %q instead of %q", t.Name, l.contents, want)
		}
		return err
	})
}

// checkValues reads all values of a generation.
func (t *Table) checkValues(ctx context.Context, s Store) error {
	if s == nil {
		return errDown
	}
	for e, err := range s.Scan(ctx, t.Name, kv.Query{AnyOrder: true}) {
		if err != nil {
			return err
		}
		if isClientKey(e.Key) {
			continue
		}
		value, err := t.read(ctx, s, e)
		if err != nil {
			return fmt.Errorf("read key %s: %w", e.Key, err)
		}
		if !bytes.Equal(value, t.valueOf(e.Key)) {
			return fmt.Errorf("%w: key %s has another value than in the backup", ErrViolation, e.Key)
		}
	}
	return nil
}

func (t *Table) read(ctx context.Context, s Store, e kv.Entry) ([]byte, error) {
	switch {
	case len(e.Values) > 0:
		return bytes.Join(e.Values, nil), nil
	case t.Options.Copies == 0:
		return e.Value, nil
	}
	from, err := s.OpenValue(ctx, t.Name, e.Key)
	if err != nil {
		return nil, err
	}
	value, err := io.ReadAll(from)
	return value, errors.Join(err, from.Close())
}

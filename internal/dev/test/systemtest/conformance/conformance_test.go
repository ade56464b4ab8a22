package conformance_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/rest"
)

var rewrite = flag.Bool("rewrite", false, "rewrite docs/generated/verbs.md")

// kind is a kind of table, with the options and the equivalent flags that create one.
type kind struct {
	name    string
	options kv.TableOptions
	flags   string
}

func kinds() []kind {
	return []kind{
		{"eventual, in memory", kv.TableOptions{}, ""},
		{"eventual, on disk", kv.TableOptions{Storage: kv.OnDisk}, "--storage disk"},
		{"content", kv.TableOptions{Copies: 2, Storage: kv.InMemory}, "--copies 2 --storage memory"},
		{"strong", kv.TableOptions{Consistency: kv.Strong}, "--consistency strong"},
		{"strong bag", kv.TableOptions{Consistency: kv.Strong, Type: kv.Bag}, "--consistency strong --type bag"},
		{"sharded", shardedOptions(), "--consistency strong --shards 2..4 --key-group-separator /"},
		{"eventual Redis", kv.TableOptions{Type: kv.Redis}, "--type redis"},
		{"strong Redis", kv.TableOptions{Consistency: kv.Strong, Type: kv.Redis}, "--consistency strong --type redis"},
	}
}

// interfacesOf returns all of a verb's interfaces. At the default size, the kinds share them out.
func (k kind) interfacesOf(v verb) []via {
	all := v.interfaces()
	one := (len(k.name) + len(v.name)) % len(all)
	return testsize.Pick(all[one:one+1], all)
}

// outcome is a cell of the published table.
type outcome string

const (
	works       outcome = "yes"
	unsupported outcome = "unsupported"
	badOption   outcome = "bad option"
	oneKeyGroup outcome = "one key group"
)

// seeded is what every table contains before a verb is run.
const seeded = "a=apple b=berry n=41"

// fixture is one table at a running node.
type fixture struct {
	*testing.T

	ctx     context.Context //nolint:containedctx // it is the test's own, and saves every verb a parameter
	node    *kvnode.Node
	replica *kvnode.Replica
	client  *rest.Client
	kind    kind
	table   string
	file    string // a path for backups
	token   string // the causal context of the key a, as seeded
}

func TestMain(m *testing.M) {
	// The tests mostly wait for the disk and for jobs. The command line can override this.
	if err := flag.Set("test.parallel", "12"); err != nil {
		panic(err)
	}
	m.Run()
}

func TestEveryVerbWorksOnEveryKindOrIsUnsupported(t *testing.T) {
	t.Parallel()
	node, client := start(t)
	replica, err := kvnode.OpenReplica(t.Context(), kvnode.ReplicaConfig{Follow: []string{node.HTTPAddr()}, HTTP: "127.0.0.1:0", Tables: []string{"*replica"}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, replica.Close(context.WithoutCancel(t.Context()))) })
	var mu sync.Mutex // guards outcomes
	outcomes, numTables := map[[2]string]outcome{}, 0
	t.Cleanup(func() { checkPage(t, outcomes) }) // runs after the parallel subtests
	for _, k := range kinds() {
		for _, v := range verbs() {
			for _, via := range k.interfacesOf(v) {
				numTables++
				table := "table" + strconv.Itoa(numTables) + via.name
				t.Run(k.name+"/"+v.name+"/"+via.name, func(t *testing.T) {
					t.Parallel()
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
					defer cancel()
					f := &fixture{T: t, ctx: ctx, node: node, replica: replica, client: client, kind: k, table: table}
					got, cell := f.try(v, via.call), [2]string{v.name, k.name}
					mu.Lock()
					defer mu.Unlock()
					require.Equal(t, cmp.Or(outcomes[cell], got), got, "the interfaces disagree")
					outcomes[cell] = got
				})
			}
		}
	}
}

// checkPage compares docs/generated/verbs.md with the outcomes.
func checkPage(t *testing.T, outcomes map[[2]string]outcome) {
	t.Helper()
	if t.Failed() || len(outcomes) < len(kinds())*len(verbs()) {
		return // -run has selected only some
	}
	path, generated := filepath.Join("..", "..", "..", "..", "..", "docs", "generated/verbs.md"), page(outcomes)
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(generated), 0o600))
	}
	published, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(published), generated, "if the change is intended, run this test with -rewrite")
}

func TestEveryMethodOfNodeIsCovered(t *testing.T) {
	// These do not name a table.
	covered := strings.Fields(`AcceptCluster Adopt AwaitReady Close Conflict ContentStatus ExportPlugin ForceForget Forget HandlerLog InstallPlugin Members Plugin Plugins
		ReadReplicaPage ReadReplicas Recover Reload RemovePlugin Resolve SetVoters Sites Status Voters OverlapReports DismissOverlapReports`)
	covered = append(covered, "History", "Revision", "Undo", "UndoAll", "Trash", "Version", "GoBack", "RestoreEdit") // see TestTablesWithoutAHistoryRefuseItsVerbs
	covered = append(covered, "ForceRollback")                                                                       // it differs from Rollback only for a plugin with a shape
	for _, v := range verbs() {
		covered = append(covered, v.method)
	}
	for m := range reflect.TypeFor[*kvnode.Node]().Methods() {
		if m.Type.NumIn() > 1 && m.Type.In(1) == reflect.TypeFor[context.Context]() {
			require.Contains(t, covered, m.Name)
		}
	}
}

func TestTablesWithoutAHistoryRefuseItsVerbs(t *testing.T) {
	t.Parallel()
	node, client := start(t)
	for i, k := range kinds() {
		ctx, table := t.Context(), "other"+strconv.Itoa(i)
		require.ErrorIs(t, errOf(client.AlterTable(ctx, table, kv.TableOptions{History: "1d"})), kv.ErrBadOption, k.name)
		for _, s := range []kv.HistoryStore{node, client} {
			require.ErrorIs(t, errOf(s.History(ctx, table, "a", kv.HistoryQuery{})), kv.ErrUnsupported, k.name)
			require.ErrorIs(t, errOf(s.Revision(ctx, table, "a", "7f3a")), kv.ErrUnsupported, k.name)
			require.ErrorIs(t, errOf(s.Undo(ctx, table, "a", "7f3a")), kv.ErrUnsupported, k.name)
			require.ErrorIs(t, errOf(s.(kv.BulkUndoer).UndoAll(ctx, table, kv.UndoQuery{Key: "a", Group: "7f3a"})), kv.ErrUnsupported, k.name)
			versions, first := s.(kv.VersionStore), kv.VersionQuery{ID: "7f3a"}
			require.ErrorIs(t, errOf(versions.Version(ctx, table, "a", first)), kv.ErrUnsupported, k.name)
			require.ErrorIs(t, errOf(versions.GoBack(ctx, table, "a", first)), kv.ErrUnsupported, k.name)
			report := kv.OverlapReport{Table: table, Key: "a", Place: []byte("[]")}
			report.Loser.Value, report.Winner.Removed = []byte("1"), true
			require.ErrorIs(t, errOf(s.(kv.EditRestorer).RestoreEdit(ctx, report)), kv.ErrUnsupported, k.name)
			require.ErrorIs(t, errOf(s.Trash(ctx, table, kv.TrashQuery{})), kv.ErrUnsupported, k.name)
		}
	}
}

// start opens a node with three plugins, and with a table of each kind. Those make sure that a verb is
// refused for the table that it names, and not because some other kind is not in use yet.
func start(t *testing.T) (*kvnode.Node, *rest.Client) {
	t.Helper()
	node, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0", DataDir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.WithoutCancel(t.Context()))) })
	calc, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "..", "testdata", "modules", "functions.wasm"))
	require.NoError(t, err)
	for name, module := range map[string][]byte{"first": examples.Union(), "second": examples.Max(), "calc": calc} {
		require.NoError(t, errOf(node.InstallPlugin(t.Context(), name, module, kv.Limits{})))
	}
	for i, k := range kinds() {
		require.NoError(t, errOf(node.CreateTable(t.Context(), "other"+strconv.Itoa(i), k.options)))
	}
	return node, clientOf(t, node.HTTPAddr())
}

func clientOf(t *testing.T, addr string) *rest.Client {
	t.Helper()
	client, err := rest.NewClient(addr)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// try runs a verb on a new table, checks its effect, and drops the table.
func (f *fixture) try(v verb, run call) outcome {
	f.seed()
	defer func() { _ = f.node.DropTable(f.ctx, f.table) }() // the verb may have dropped it
	if v.prepare != nil {
		if err := v.prepare(f); !errors.Is(err, kv.ErrUnsupported) {
			require.NoError(f, err)
		}
	}
	before := f.contents()
	result, err := run(f)
	if errors.Is(err, kv.ErrUnsupported) {
		require.Equal(f, before, f.contents(), "a refused verb must change nothing")
		return unsupported
	}
	if v.spansKeyGroups && f.isSharded() {
		require.ErrorIs(f, err, kv.ErrBadTxn)
		require.Equal(f, before, f.contents(), "a refused verb must change nothing")
		return oneKeyGroup
	}
	if v.isOption && errors.Is(err, kv.ErrBadOption) {
		return badOption
	}
	if v.wantErr != nil {
		require.ErrorIs(f, err, v.wantErr)
	} else {
		require.NoError(f, err)
	}
	if v.want != "" {
		require.Regexp(f, "(?s)"+f.expand(v.want), fmt.Sprintf("%+v", result))
	}
	if f.kind.options.Type == kv.Bag {
		v.after = cmp.Or(v.afterInBag, v.after)
	}
	require.Equal(f, cmp.Or(v.after, before), f.contents())
	require.True(f, v.check == nil || v.check(f), "the verb has not had its effect")
	return works
}

func (f *fixture) seed() {
	f.file = filepath.Join(f.TempDir(), "backup.kvnode")
	require.NoError(f, errOf(f.node.CreateTable(f.ctx, f.table, f.kind.options)))
	var kvs []kv.KV
	for pair := range strings.FieldsSeq(seeded) {
		key, value, _ := strings.Cut(pair, "=")
		kvs = append(kvs, kv.KV{Key: key, Value: []byte(value)})
	}
	require.NoError(f, errOf(f.node.Put(f.ctx, f.table, kvs)))
	f.token = f.entry("a").Context
	if f.isSharded() {
		require.NoError(f, f.node.SplitShard(f.ctx, f.table, "b"))
	}
}

// useReplica points the client at a read replica that has caught up with the table.
func (f *fixture) useReplica() {
	require.NoError(f, f.replica.Sync(f.ctx))
	f.client = clientOf(f.T, f.replica.HTTPAddr())
}

// contents returns the table's entries in the form of seeded, or "empty", or "dropped".
func (f *fixture) contents() string {
	all, err := collect(f.node.Scan(f.ctx, f.table, kv.Query{}))
	if errors.Is(err, kv.ErrNoTable) {
		return "dropped"
	}
	require.NoError(f, err)
	if all == "" {
		return "empty"
	}
	return all
}

func (f *fixture) entry(key string) kv.Entry {
	e, err := f.node.Get(f.ctx, f.table, key)
	require.NoError(f, err)
	return e
}

func (f *fixture) info() kv.TableInfo {
	info, err := f.node.Table(f.ctx, f.table)
	require.NoError(f, err)
	return info
}

// expand replaces the placeholders of a command or of an expected result.
func (f *fixture) expand(text string) string {
	return strings.NewReplacer("$TABLE", f.table, "$FILE", f.file, "$TOKEN", f.token, "$KIND", f.kind.flags).Replace(text)
}

// command runs a command line in this process, and returns its standard output. After a failure, which
// must have changed nothing, it runs it again with --output json to learn the error's code.
func (f *fixture) command(line string) (any, error) {
	run := func(flags ...string) (code int, stdout, stderr string) {
		var out, errOut bytes.Buffer
		args := slices.Concat([]string{"kvnode", "--timeout", "5m", "--addr", f.node.HTTPAddr()}, flags, strings.Fields(f.expand(line)))
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "$SPACE", " ")
		}
		return cli.Run(f.ctx, args, strings.NewReader(""), &out, &errOut), out.String(), errOut.String()
	}
	code, stdout, stderr := run()
	if code == 0 {
		return stdout, nil
	}
	_, _, asJSON := run("--output", "json")
	for name, err := range map[string]error{"unsupported": kv.ErrUnsupported, "conflict": kv.ErrConflict, "bad_option": kv.ErrBadOption, "no_transform": kv.ErrNoTransform, "bad_txn": kv.ErrBadTxn} {
		if strings.Contains(asJSON, strconv.Quote(name)) {
			return nil, fmt.Errorf("%w: %s", err, stderr)
		}
	}
	return nil, fmt.Errorf("exit code %d: %s", code, stderr)
}

const pageHeader = `# Which verb works on which kind of table

A verb has the same name, flags and errors on every kind of table. Where a kind lacks a verb, the call
changes nothing and fails with the error ` + "`unsupported`: `ErrUnsupported`" + ` in Go, status 400 over HTTP, and exit
code 2 on the command line. "Bad option" marks an option that the kind rejects. "One key group" means that all keys of the call must be in the same
[key group](../guides/strong-tables.md#shards), or it fails with ` + "`bad_txn`" + `.

The method is that of ` + "`kvnode.Node`" + `. The column HTTP says whether the HTTP API has the verb too.
An [owned table](../guides/read-replicas.md#owned-tables) is an eventual table whose keys can only be put and deleted.
In a [Redis table](../guides/redis.md), a hash or a set cannot be updated or imported.

`

const pageFooter = `
This page is generated by running every cell through each interface that has the verb. To regenerate it, run
` + "`go test ./internal/dev/test/systemtest/conformance -rewrite`.\n"

func page(outcomes map[[2]string]outcome) string {
	var b strings.Builder
	row := func(cells ...string) { b.WriteString("| " + strings.Join(cells, " | ") + " |\n") }
	header := []string{"verb", "method", "command", "HTTP"}
	for _, k := range kinds() {
		header = append(header, k.name)
	}
	row(header...)
	row(slices.Repeat([]string{"---"}, len(header))...)
	for _, v := range verbs() {
		cells := []string{v.name, "`" + v.method + "`", "-", "-"}
		if v.command != "" {
			cells[2] = "`" + v.synopsis() + "`"
		}
		if v.shared != nil || v.http != nil {
			cells[3] = "yes"
		}
		for _, k := range kinds() {
			cells = append(cells, string(outcomes[[2]string{v.name, k.name}]))
		}
		row(cells...)
	}
	return pageHeader + b.String() + pageFooter
}

package systemtest_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeErasures = flag.String("write-erasures", "", "write a data directory and a backup with erasures there, for testdata/erasures")

const patient = `{"name":"Anna","diagnosis":"flu","phone":"1"}`

// fillWithErasures erases a key and a prefix, creates the key again, and keeps the contexts of the erased values.
func fillWithErasures(t *testing.T, dir string) {
	t.Helper()
	ctx, n := testContext(t), open(t, asSample(onDisk(t, "a", filepath.Join(dir, "4"))))
	must(n.InstallPlugin(ctx, "patients", must(os.ReadFile(inRepo("plugins/examples/people/people.wasm"))), kv.Limits{}))
	must(n.CreateTable(ctx, "patients", kv.TableOptions{Merge: kv.MergeThreeWay}))
	for _, key := range []string{"anna", "bob"} {
		written := must(n.Put(ctx, "patients", oneKey(key, patient)))
		require.NoError(t, os.WriteFile(filepath.Join(dir, key+".context"), []byte(written.Contexts[0]), 0o600))
	}
	must(n.Erase(ctx, "patients", []string{"anna"}))
	must(n.ErasePrefix(ctx, "patients", "b"))
	must(n.Put(ctx, "patients", oneKey("anna", `{}`)))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "v1.6.kvnode"), backup.Bytes(), 0o600))
	closeNode(t, n)
	for _, name := range []string{"cache", "members.json", "journal"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "4", name)))
	}
}

func TestErasuresOnDiskAndInABackupRefuseOldForms(t *testing.T) {
	t.Parallel()
	if *writeErasures != "" {
		fillWithErasures(t, *writeErasures)
	}
	sample := func(name string) []byte { return must(os.ReadFile(inRepo("testdata/erasures/" + name))) }
	ctx, dir, restored := testContext(t), t.TempDir(), open(t, onDisk(t, "b", t.TempDir()))
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/erasures/4"))))
	must(restored.Restore(ctx, bytes.NewReader(sample("v1.6.kvnode"))))
	for _, n := range []*kvnode.Node{open(t, asSample(onDisk(t, "a", dir))), restored} {
		client := clientOf(t, n)
		for _, key := range []string{"anna", "bob"} {
			form := kv.Entry{Key: key, Value: []byte(patient), State: kv.Single, Context: string(sample(key + ".context"))}
			form.Siblings = []kv.Version{{Value: form.Value}}
			require.ErrorIs(t, errOf(client.Save(ctx, "patients", form, bytes.Replace(form.Value, []byte("1"), []byte("2"), 1))), kv.ErrErased)
		}
		require.Equal(t, 1, must(n.Count(ctx, "patients", kv.Query{Key: "*"})))
		again := must(client.Get(ctx, "patients", "anna"))
		require.JSONEq(t, `{}`, string(again.Value))
		must(client.Save(ctx, "patients", again, []byte(`{"phone":"2"}`)))
	}
}

func TestMarksCountTowardsAQuotaUntilTheirPrefixIsErased(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openSignUps(t, local(t, "a"), "stored_bytes: 10kB")
	must(s.CreateTable(ctx, "notes", kv.TableOptions{}))
	anna := s.as("anna")
	must(anna.Put(ctx, "notes", oneKey("anna/note", "1")))
	for i := range 30 {
		must(s.Erase(ctx, "notes", []string{fmt.Sprint("anna/", i)}))
	}
	_, err := anna.Put(ctx, "notes", oneKey("anna/other", "1"))
	require.ErrorIs(t, err, access.ErrQuotaExceeded)
	require.ErrorContains(t, err, "erased keys")
	must(s.as("bob").Put(ctx, "notes", oneKey("bob/note", "1")))
	require.Equal(t, 1, must(s.ErasePrefix(ctx, "notes", "anna/")))
	must(anna.Put(ctx, "notes", oneKey("anna/other", "1")))
}

func TestADeviceCannotBringAnErasedKeyBackButCanCreateAndEraseIt(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	n, d := offlineWithOldSchema(t, `{"n":10}`)
	d.sell("tea", 1)
	must(n.Erase(ctx, "stock", []string{"tea"}))
	require.ErrorContains(t, d.deliverTo(n), "discard the write")
	require.Equal(t, "tea:erased", d.pending())
	must(d.DiscardPending(ctx, kv.PendingKeys{All: true}))

	for _, erase := range []func() error{
		func() error { return errOf(d.Erase(ctx, "stock", []string{"tea"})) },
		func() error { return errOf(d.ErasePrefix(ctx, "stock", "t")) },
		func() error { return errOf(d.client.ErasePrefix(ctx, "stock", "t")) },
		func() error { return d.EraseTable(ctx, "stock") },
	} {
		require.NoError(t, erase())
		require.ErrorIs(t, errOf(d.Get(ctx, "stock", "tea")), kv.ErrNotFound)
		must(d.Put(ctx, "stock", oneKey("tea", `{"n":5}`)))
		awaitStock(t, "tea", 5, n, d)
		d.sell("tea", 1)
		awaitStock(t, "tea", 4, n, d)
	}
}

func TestOwnerErasesAPrefixOfItsKeys(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "rows", kv.TableOptions{Owned: "30s"}))
	must(n.Put(ctx, "rows", []kv.KV{{Key: "a/p/1"}, {Key: "a/q"}}))
	require.Equal(t, 1, must(n.ErasePrefix(ctx, "rows", "a/p/")))
	require.ErrorIs(t, errOf(n.Get(ctx, "rows", "a/p/1")), kv.ErrNotFound)
	must(n.Get(ctx, "rows", "a/q"))
}

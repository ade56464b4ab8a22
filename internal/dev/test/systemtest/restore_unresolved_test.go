package systemtest_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// fillWithUnresolved leaves keys of the table stock that the rule manual has failed to merge, and returns their names.
func fillWithUnresolved(t *testing.T, n *kvnode.Node) []string {
	t.Helper()
	ctx := testContext(t)
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Documents: true, Removals: kv.RemovalsLose, HandlerConfig: new(`{"/n":"sum","/title":"manual"}`)}))
	put := func(key, value, context string) string {
		return must(n.Put(ctx, "stock", oneKey(key, value), kv.WithContext(context))).Contexts[0]
	}
	// No one base gives 115, since one side has edited twice.
	form := put("lamp", `{"n":100,"title":"lamp"}`, "")
	first := put("lamp", `{"n":102,"title":"lamp"}`, form)
	put("lamp", `{"n":105,"title":"red lamp"}`, first)
	put("lamp", `{"n":110,"title":"blue lamp"}`, put("lamp", `{"n":104,"title":"lamp"}`, form))

	// Only the field stamps say that the price of the older version is newer.
	form = put("stamped", `{"price":0,"note":0,"title":"a"}`, "")
	bystander := put("stamped", `{"price":1,"note":0,"title":"a"}`, form)
	put("stamped", `{"price":2,"note":0,"title":"b"}`, form)
	put("stamped", `{"price":1,"note":1,"title":"c"}`, bystander)

	// A value that is deleted and put back is not a creation.
	form = put("put back", `{"n":100,"title":"a"}`, "")
	put("put back", `{"n":99,"title":"b"}`, form)
	put("put back", `{"n":98,"title":"c"}`, form)
	put("put back", `{"n":100,"title":"a"}`, must(n.Delete(ctx, "stock", []string{"put back"}, kv.WithContext(form))).Contexts[0])
	return []string{"lamp", "stamped", "put back"}
}

func TestUnresolvedKeysAreMergedAfterARestoreAsAtTheirSource(t *testing.T) {
	t.Parallel()
	ctx, source, followed := testContext(t), open(t, onDisk(t, "a", t.TempDir())), newFollowed(t)
	followed.save(source)
	keys := fillWithUnresolved(t, source)
	followed.save(source)
	var file bytes.Buffer
	require.NoError(t, source.Backup(ctx, &file))

	mergeAll := func(n *kvnode.Node) (values []string) {
		for _, key := range keys {
			require.Equal(t, kv.Failed, must(n.Get(ctx, "stock", key)).State, key)
		}
		must(n.AlterTable(ctx, "stock", kv.TableOptions{HandlerConfig: new(`{"/n":"sum"}`)}))
		for _, key := range keys {
			merged := must(n.Get(ctx, "stock", key))
			require.Equal(t, kv.Resolved, merged.State, "%s: %s", key, merged.Reason)
			values = append(values, string(merged.Value))
		}
		return values
	}
	want := mergeAll(source)
	require.JSONEq(t, `{"n":115,"title":"blue lamp"}`, want[0])
	require.JSONEq(t, `{"price":2,"note":1,"title":"c"}`, want[1])
	require.JSONEq(t, `{"n":97,"title":"c"}`, want[2])

	cfg := onDisk(t, "b", t.TempDir())
	restored := open(t, cfg)
	for _, backup := range []*bytes.Reader{bytes.NewReader(file.Bytes()), followed.archive(restored)} {
		out := must(restored.Restore(ctx, backup))
		require.Equal(t, []kv.RestoredTable{{Name: "stock", Written: 3, Conflicts: 3}}, out.Tables)
		closeNode(t, restored)
		restored = open(t, cfg)
		require.Equal(t, want, mergeAll(restored))
		require.NoError(t, restored.DropTable(ctx, "stock"))
	}
}

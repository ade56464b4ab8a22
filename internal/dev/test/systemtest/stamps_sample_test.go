package systemtest_test

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeStamps = flag.String("write-stamps", "", "write a data directory with field stamps there, for testdata/stamps")

// fillWithStamps leaves three conflicts, whose results depend on what their versions carry.
func fillWithStamps(t *testing.T, dir string) {
	t.Helper()
	ctx, n := testContext(t), open(t, asSample(onDisk(t, "a", dir)))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Documents: true, HandlerConfig: new(`{"/n":"sum"}`)}))
	put := func(key, value, context string) string {
		return must(n.Put(ctx, "stock", oneKey(key, value), kv.WithContext(context))).Contexts[0]
	}
	form := put("stamped", `{"price":0,"note":0}`, "")
	bystander := put("stamped", `{"price":1,"note":0}`, form)
	put("stamped", `{"price":2,"note":0}`, form)
	put("stamped", `{"price":1,"note":1}`, bystander)

	form = put("restored", `{"n":100}`, "")
	put("restored", `{"n":99}`, form)
	put("restored", `{"n":100}`, must(n.Delete(ctx, "stock", []string{"restored"}, kv.WithContext(form))).Contexts[0])

	put("unread", `{"price":0}`, "")
	seen := must(n.Get(ctx, "stock", "unread"))
	put("unread", `{"price":1}`, "")
	must(kv.Save(ctx, n, "stock", must(kv.Save(ctx, n, "stock", seen, []byte(`{"price":2}`))), []byte(`{"price":2,"note":1}`)))
	closeNode(t, n)
	for _, name := range []string{"cache", "members.json", "journal"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

func TestStoredStampsMarksAndOverlapsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	if *writeStamps != "" {
		fillWithStamps(t, *writeStamps)
	}
	ctx, dir := testContext(t), t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/stamps"))))
	n := open(t, asSample(onDisk(t, "a", dir)))
	require.JSONEq(t, `{"price":2,"note":1}`, string(must(n.Get(ctx, "stock", "stamped")).Value))
	require.JSONEq(t, `{"n":99}`, string(must(n.Get(ctx, "stock", "restored")).Value))
	require.Equal(t, []string{"/price"}, must(n.Get(ctx, "stock", "unread")).Overlaps)
}

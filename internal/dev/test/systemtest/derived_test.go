package systemtest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/kv"
)

// openOrders has a plugin whose total is a copy of the lines from which it was computed.
func openOrders(t *testing.T, history kv.TTL) *sharedDocs {
	t.Helper()
	ctx, app, n := openSharing(t, "")
	must(n.InstallPlugin(ctx, "shop", rulesplugin.Module(`{"/total":"from:lines","/lines/*/qty":"sum"}`), kv.Limits{}))
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Documents: true, History: history, Handler: "shop", HandlerConfig: new("wrap")}))
	return app.shareDocs(n, n)
}

// orderOf returns an order with the right total. A line is a letter, its quantity and its price, such as "a12".
func orderOf(lines ...string) string {
	for i, line := range lines {
		lines[i] = fmt.Sprintf(`{"id":"%c","qty":%c,"price":%c}`, line[0], line[1], line[2])
	}
	return fmt.Sprintf(`{"lines":[%[1]s],"total":[{"lines":[%[1]s]}]}`, strings.Join(lines, ","))
}

func TestADerivedTotalFollowsThreeWritersAndTheirUndos(t *testing.T) {
	t.Parallel()
	d := openOrders(t, "1d")
	key := d.create("order", orderOf("a11", "b11", "c11"))
	read := d.get(key)
	d.save(d.anna, read, orderOf("a21", "b11", "c11"))
	d.save(d.ben, read, orderOf("a31", "b11", "c11", "d11"))
	d.save(d.eve, read, orderOf("a11", "c11"))
	d.requireValue(key, orderOf("a41", "c11", "d11"))

	must(d.anna.Undo(t.Context(), "photos", key, d.edits(key, false)[2].ID))
	d.requireValue(key, orderOf("a31", "c11", "d11"))
	d.undoUser(d.anna, "ben", d.prefix)
	d.requireValue(key, orderOf("a11", "c11"))
}

func TestADerivedTotalCountsWhatIsRestored(t *testing.T) {
	t.Parallel()
	for _, history := range []kv.TTL{"", "1d"} {
		d := openOrders(t, history)
		lose := func(name, ofBen, ofAnna string) (key string) {
			key = d.create(name, orderOf("a11", "b11"))
			read := d.get(key)
			d.save(d.ben, read, ofBen)
			d.save(d.anna, read, ofAnna)
			d.requireValue(key, ofAnna)
			return key
		}
		key := lose("line", orderOf("a11", "b21"), orderOf("a11"))
		require.True(t, d.restore(d.ben, key))
		d.requireValue(key, orderOf("a11", "b21"))

		key = lose("price", orderOf("a12", "b11"), orderOf("a13", "b21"))
		require.True(t, d.restore(d.ben, key))
		d.requireValue(key, orderOf("a12", "b21"))

		if history != "" {
			key = lose("undone", orderOf("a11", "b21"), orderOf("a11"))
			must(d.anna.Undo(t.Context(), "photos", key, d.edits(key, false)[0].ID))
			d.requireValue(key, orderOf("a11", "b21"))
		}
	}
}

package systemtest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func TestAnEndUserCanCorrectButNotWriteWhatAPluginCannotUpgrade(t *testing.T) {
	t.Parallel()
	for name, module := range map[string][]byte{"checked": shapedModule(2), "unchecked": rulesplugin.WithoutCheck(shapedModule(2))} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, s := testContext(t), openShops(t)
			app := s.withIssuer(t, "write: [stock], limits: {"+unthrottled+"}")
			require.NoError(t, s.node.DropTable(ctx, "stock"))
			createOrder(t, s.node)
			unusable := []string{`{"notes":"!fail"}`, `{"notes":"!trap"}`, `{"shape":3}`, `{"shape":"2"}`}
			for _, value := range unusable {
				must(s.node.Put(ctx, "stock", append(oneKey("corrected"+value, value), oneKey("deleted"+value, value)...)))
			}
			activateShop(t, s.node, module)
			anna := endUser(t, app, "anna").at(t, s.node, "")
			for _, value := range unusable {
				require.ErrorIs(t, errOf(anna.Put(ctx, "stock", oneKey("k", value))), kv.ErrInvalidValue, value)
				must(anna.Put(ctx, "stock", oneKey("corrected"+value, firstOrder)))
				must(s.node.Delete(ctx, "stock", []string{"deleted" + value})) // the check lets only staff delete
			}
			require.JSONEq(t, firstOrder, string(must(anna.Get(ctx, "stock", "k")).Value))
		})
	}
}

func TestADiscardedEditDoesNotReturnWithinARenamedArray(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.InstallPlugin(ctx, "shop", rulesplugin.WithoutCheck(rulesplugin.Shaped(2, `{}`)), kv.Limits{}))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Handler: "shop", AcceptOldWrites: true}))
	const first, discarded, edited = `{"notes":[1,2]}`, `{"notes":[3,2]}`, `{"notes":[3,4]}`
	k := newPushedKey(t, n, push.Via(clientOf(t, n)), "k", offlineHistory{first: []byte(first)})
	w := k.writeOf('d', timedEdit{at: time.Hour, value: []byte(edited)}, []byte(discarded), k.copied)
	w.Context = push.RebaseContext
	k.answerTo(w)
	require.NotContains(t, string(must(n.Get(ctx, "stock", "k")).Value), "3")
}

package systemtest_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/kv"
)

const (
	firstOrder     = `{"parts":10,"notes":"a pump","priority":"low"}`
	editedOrder    = `{"parts":8,"notes":"a pump leaks","priority":"high"}`
	convertedOrder = `{"quantity":15,"report":"a big pump","priority":1,"shape":2}`
	mergedOrder    = `{"quantity":13,"report":"a big pump leaks","priority":3,"shape":2}`
)

func shapedModule(shape int) []byte {
	return rulesplugin.Shaped(shape, `{"/quantity":"sum","/report":"prose"}`)
}

// createOrder creates the table stock with the key k, and the plugin shop without a shape.
func createOrder(t *testing.T, n *kvnode.Node) {
	t.Helper()
	ctx := testContext(t)
	must(n.InstallPlugin(ctx, "shop", rulesplugin.Module(`{"/parts":"sum","/notes":"prose"}`), kv.Limits{}))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Handler: "shop"}))
	must(n.Put(ctx, "stock", oneKey("k", firstOrder)))
}

func activateShop(t *testing.T, n *kvnode.Node, module []byte) (sha string) {
	t.Helper()
	sha = must(n.InstallPlugin(testContext(t), "shop", module, kv.Limits{})).SHA256
	must(n.Activate(testContext(t), "stock", sha))
	return sha
}

func TestAnOfflineEditMergesWithAConvertedDocument(t *testing.T) {
	t.Parallel()
	for name, module := range map[string][]byte{"checked": shapedModule(2), "unchecked": rulesplugin.WithoutCheck(shapedModule(2))} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), open(t, local(t, "a"))
			createOrder(t, n)
			d := openDevice(t, n, kvnode.ReplicaConfig{})
			var form kv.Entry
			await(t, func() bool {
				form, _ = d.Get(ctx, "stock", "k") // the copy may not have arrived yet
				return form.Exists()
			})
			d.disconnect()
			must(d.Save(ctx, "stock", form, []byte(editedOrder)))

			sha := activateShop(t, n, module)
			must(n.Save(ctx, "stock", must(n.Get(ctx, "stock", "k")), []byte(convertedOrder))) // it is the newer write
			require.NoError(t, d.deliverTo(n))
			require.JSONEq(t, mergedOrder, string(must(n.Get(ctx, "stock", "k")).Value))

			// The device itself merges a form that has stayed open.
			d.awaitOnlyModule(sha)
			await(t, func() bool { return bytes.Contains(must(d.Get(ctx, "stock", "k")).Value, []byte(":13")) })
			d.disconnect()
			must(d.Save(ctx, "stock", form, []byte(`{"parts":9,"notes":"a pump","priority":"low"}`)))
			const want = `{"quantity":12,"report":"a big pump leaks","priority":3,"shape":2}`
			require.JSONEq(t, want, string(must(d.Get(ctx, "stock", "k")).Value))
			require.NoError(t, d.deliverTo(n))
			require.JSONEq(t, want, string(must(n.Get(ctx, "stock", "k")).Value))
		})
	}
}

func TestAHigherShapeIsUnresolvedUntilItsPluginIsActive(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createOrder(t, n)
	activateShop(t, n, rulesplugin.WithoutCheck(shapedModule(1)))
	seen := must(n.Get(ctx, "stock", "k")).Context
	must(n.Put(ctx, "stock", oneKey("k", editedOrder), kv.WithContext(seen)))
	must(n.Put(ctx, "stock", oneKey("k", convertedOrder), kv.WithContext(seen)))
	e := must(n.Get(ctx, "stock", "k"))
	require.Equal(t, kv.Failed, e.State)
	require.Contains(t, e.Reason, "a document has the shape 2, but the plugin has only 1")

	activateShop(t, n, shapedModule(2))
	require.JSONEq(t, mergedOrder, string(must(n.Get(ctx, "stock", "k")).Value))
	_, err := n.Put(ctx, "stock", oneKey("other", `{"shape":3}`))
	require.ErrorIs(t, err, kv.ErrInvalidValue, "a check cannot understand it")
}

func TestALowerShapeIsActivatedOnlyByForce(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createOrder(t, n)
	c := clientOf(t, n)
	activateShop(t, n, shapedModule(1))
	activateShop(t, n, shapedModule(2))
	activateShop(t, n, rulesplugin.WithoutCheck(shapedModule(2)))
	require.Equal(t, 3, must(c.Rollback(ctx, "stock")).Number, "the same shape")

	_, rollback := c.Rollback(ctx, "stock")
	_, lower := c.Activate(ctx, "stock", "shop@2")
	_, none := c.Activate(ctx, "stock", "shop@1")
	_, altered := c.AlterTable(ctx, "stock", kv.TableOptions{Handler: "json-merge"})
	for _, err := range []error{rollback, lower, none, altered} {
		require.ErrorIs(t, err, kv.ErrBadOption)
		require.ErrorContains(t, err, "may have the shape 2")
	}
	require.Equal(t, 3, must(c.Table(ctx, "stock")).Active.Number)
	must(c.ActivateShadow(ctx, "stock", "shop@2"))

	require.Equal(t, 2, must(c.ForceRollback(ctx, "stock")).Number)
	require.Equal(t, 1, must(c.ActivateWith(ctx, "stock", "shop@1", kv.Activation{Force: true})).Number)
	require.Equal(t, 2, must(c.Rollback(ctx, "stock")).Number, "a higher shape")
}

func TestARestoredPluginKeepsItsShape(t *testing.T) {
	t.Parallel()
	ctx, n, other := testContext(t), open(t, local(t, "a")), open(t, local(t, "b"))
	createOrder(t, n)
	activateShop(t, n, shapedModule(2))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(other.Restore(ctx, bytes.NewReader(backup.Bytes())))

	form := must(other.Get(ctx, "stock", "k"))
	require.JSONEq(t, firstOrder, string(form.Value), "nothing that is stored is converted")
	must(other.Save(ctx, "stock", form, []byte(convertedOrder)))
	must(other.Save(ctx, "stock", form, []byte(editedOrder)))
	require.JSONEq(t, mergedOrder, string(must(other.Get(ctx, "stock", "k")).Value))
	_, err := other.Rollback(ctx, "stock")
	require.ErrorContains(t, err, "has no shape")
}

func TestAShadowDoesNotDifferByItsShapeAlone(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createOrder(t, n)
	form := must(n.Get(ctx, "stock", "k"))
	must(n.Save(ctx, "stock", form, []byte(editedOrder)))
	must(n.Save(ctx, "stock", form, []byte(`{"parts":15,"notes":"a big pump","priority":"low"}`)))
	must(n.Get(ctx, "stock", "k"))
	withoutSum := rulesplugin.Shaped(2, `{"/report":"prose"}`)
	for numDifferent, module := range [][]byte{shapedModule(2), withoutSum} {
		sha := must(n.InstallPlugin(ctx, "shop", module, kv.Limits{})).SHA256
		must(n.ActivateShadow(ctx, "stock", sha))
		await(t, func() bool { return must(n.Shadow(ctx, "stock")).Compared == 1 })
		require.Equal(t, numDifferent, must(n.Shadow(ctx, "stock")).Different)

		replayed := must(n.Replay(ctx, kv.ReplayQuery{Table: "stock", Plugin: sha}))
		require.Len(t, replayed, 1)
		require.Equal(t, numDifferent == 1, replayed[0].Changed)
	}
}

func TestAnOverlapOfARenamedFieldIsReportedAndRestoredInTheNewShape(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	ctx, n := testContext(t), m.open(configWithDir(t, "a", t.TempDir()))
	must(n.InstallPlugin(ctx, "shop", rulesplugin.WithoutCheck(shapedModule(2)), kv.Limits{}))
	must(n.CreateTable(ctx, "boards", kv.TableOptions{Handler: "shop"}))
	must(n.Put(ctx, "boards", oneKey("k", `{"settled":"low"}`)))
	anna, ben := m.form(n, "anna", "k"), m.form(n, "ben", "k")
	anna(`"low"`, `"high"`)
	ben(`"settled":"low"`, `"paid":2,"shape":2`)
	require.Equal(t, []string{`lost ["paid"]: anna 3 < ben 2`}, m.told(n, "anna", "k"))
	require.Equal(t, []string{`won ["paid"]: anna 3 < ben 2`}, m.told(n, "ben", "k"))
	conflict := must(n.Conflict(ctx, must(n.Get(ctx, "boards", "k")).Conflict))
	require.Equal(t, "3", string(conflict.Details[0].Sides[0].Value))

	client := m.at(n, "anna")
	require.True(t, must(client.RestoreEdit(ctx, must(client.OverlapReports(ctx, kv.Person{}))[0])))
	require.JSONEq(t, `{"paid":3,"shape":2}`, string(must(n.Get(ctx, "boards", "k")).Value))
}

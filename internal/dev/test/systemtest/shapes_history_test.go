package systemtest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/kv"
)

// reshaped has the key k in the table boards, whose plugin gets a shape during a test.
type reshaped struct {
	*colleagues

	node *kvnode.Node
}

func openReshaped(t *testing.T, history kv.TTL, value string) reshaped {
	t.Helper()
	m := newColleagues(t)
	ctx, n := testContext(t), m.open(configWithDir(t, "a", t.TempDir()))
	must(n.InstallPlugin(ctx, "shop", rulesplugin.Module(`{"/parts/n":"sum"}`), kv.Limits{}))
	must(n.CreateTable(ctx, "boards", kv.TableOptions{Handler: "shop", Documents: true, History: history}))
	must(n.Put(ctx, "boards", oneKey("k", value)))
	return reshaped{m, n}
}

func (r reshaped) activate() {
	module := rulesplugin.WithoutCheck(rulesplugin.Shaped(2, `{"/quantity/n":"sum"}`))
	must(r.node.Activate(r.t.Context(), "boards", must(r.node.InstallPlugin(r.t.Context(), "shop", module, kv.Limits{})).SHA256))
}

func (r reshaped) put(value string) (id string) {
	must(r.node.Put(r.t.Context(), "boards", oneKey("k", value)))
	return r.newestEdit()
}

func (r reshaped) newestEdit() string {
	return must(r.node.History(r.t.Context(), "boards", "k", kv.HistoryQuery{})).Edits[0].ID
}

// lose lets an edit of Anna's lose against one of Ben's. Each is a pair of old and new text.
func (r reshaped) lose(ofAnna, ofBen [2]string) kv.OverlapReport {
	anna, ben := r.form(r.node, "anna", "k"), r.form(r.node, "ben", "k")
	anna(ofAnna[:]...)
	ben(ofBen[:]...)
	require.Len(r.t, r.told(r.node, "anna", "k"), 1)
	return must(r.at(r.node, "anna").OverlapReports(r.t.Context(), kv.Person{}))[0]
}

func (r reshaped) restore(report kv.OverlapReport) error {
	return errOf(r.at(r.node, "anna").RestoreEdit(r.t.Context(), report))
}

func (r reshaped) requireValue(want string) {
	r.t.Helper()
	require.JSONEq(r.t, want, string(must(r.node.Get(r.t.Context(), "boards", "k")).Value))
}

func TestALostChangeIsRestoredAcrossAChangeOfShape(t *testing.T) {
	t.Parallel()
	for former, present := range map[string]string{"priority": "priority", "settled": "paid"} {
		for _, history := range []kv.TTL{"", "1d"} {
			for _, isConverted := range []bool{false, true} {
				t.Run(fmt.Sprint(former, history, isConverted), func(t *testing.T) {
					t.Parallel()
					r := openReshaped(t, history, fmt.Sprintf(`{%q:"none","x":1}`, former))
					report := r.lose([2]string{"none", "high"}, [2]string{"none", "low"})
					r.activate()
					if isConverted {
						must(r.node.Put(t.Context(), "boards", oneKey("k", fmt.Sprintf(`{%q:1,"x":1,"shape":2}`, present))))
					}
					for range 2 {
						require.NoError(t, r.restore(report))
						r.requireValue(fmt.Sprintf(`{%q:3,"x":1,"shape":2}`, present))
					}
				})
			}
		}
	}
}

func TestARestoreAcrossAChangeOfShapeKeepsALaterChange(t *testing.T) {
	t.Parallel()
	r := openReshaped(t, "1d", `{"settled":"none"}`)
	report := r.lose([2]string{"none", "high"}, [2]string{"none", "low"})
	r.activate()
	r.put(`{"paid":2,"shape":2}`)
	require.ErrorContains(t, r.restore(report), "changed again since")
	require.NoError(t, r.at(r.node, "anna").DismissOverlapReports(t.Context(), kv.Person{}, report)) // or the node would use its own
	report.Shape = 3
	require.ErrorContains(t, r.restore(report), "change of shape")
	r.requireValue(`{"paid":2,"shape":2}`)
}

func TestALostChangeOfAnElementIsRestoredAfterItsArrayWasRenamed(t *testing.T) {
	t.Parallel()
	const card = `{"id":"c","priority":"none"}`
	for _, history := range []kv.TTL{"", "1d"} {
		r := openReshaped(t, history, `{"notes":[{"id":"a"},`+card+`]}`)
		report := r.lose([2]string{"none", "high"}, [2]string{"none", "low"})
		r.activate()
		must(r.node.Put(t.Context(), "boards", oneKey("k", `{"report":[{"id":"a"},{"id":"c","priority":1}],"shape":2}`)))
		require.NoError(t, r.restore(report))
		r.requireValue(`{"report":[{"id":"a"},{"id":"c","priority":3}],"shape":2}`)
	}

	r := openReshaped(t, "1d", `{"notes":[`+card+`],"parts":[],"done":[]}`)
	report := r.lose([2]string{card + `],"parts":[`, `],"parts":[` + card}, [2]string{card + `],"parts":[],"done":[`, `],"parts":[],"done":[` + card})
	r.activate()
	r.put(`{"report":[],"quantity":[],"done":[` + card + `],"shape":2}`)
	require.NoError(t, r.restore(report))
	r.requireValue(`{"report":[],"quantity":[` + card + `],"done":[],"shape":2}`)
}

func TestARemovedValueReturnsInTheNewShape(t *testing.T) {
	t.Parallel()
	const converted, want = `{"x":1,"shape":2}`, `{"quantity":{"n":2,"priority":1},"x":1,"shape":2}`
	remove := func(history kv.TTL) (reshaped, kv.OverlapReport) {
		r := openReshaped(t, history, `{"parts":{"n":1,"priority":"low"},"x":1}`)
		report := r.lose([2]string{`"n":1`, `"n":2`}, [2]string{`"parts":{"n":1,"priority":"low"},`, ""})
		r.activate()
		return r, report
	}

	r, report := remove("1d")
	r.put(converted)
	require.NoError(t, r.restore(report))
	r.requireValue(want)

	r, _ = remove("1d")
	removal := r.newestEdit()
	r.put(converted)
	must(r.node.Undo(t.Context(), "boards", "k", removal))
	r.requireValue(want)

	r, report = remove("")
	must(r.node.Put(t.Context(), "boards", oneKey("k", `{"x":1}`)))
	require.NoError(t, r.restore(report))
	r.requireValue(want)

	// No document of the earlier shape is left, on whose other members the upgrade might depend.
	r, report = remove("")
	must(r.node.Put(t.Context(), "boards", oneKey("k", converted)))
	err := r.restore(report)
	require.ErrorIs(t, err, kv.ErrConflict)
	require.ErrorContains(t, err, "change of shape")
	r.requireValue(converted)
}

func TestUndosVersionsAndTheTrashHaveTheNewShape(t *testing.T) {
	t.Parallel()
	ctx, r := testContext(t), openReshaped(t, "1d", `{"settled":"low","x":1}`)
	created := r.newestEdit()
	raised := r.put(`{"settled":"high","x":1}`)
	r.form(r.node, "ben", "k")(`"x":1`, `"x":2`)
	r.activate()
	conversion := r.put(`{"paid":3,"x":2,"shape":2}`)
	require.ErrorContains(t, errOf(r.node.Undo(ctx, "boards", "k", conversion)), "change of shape")

	must(r.node.UndoAll(ctx, "boards", kv.UndoQuery{User: "ben", Since: time.Now().Add(-time.Hour)}))
	r.requireValue(`{"paid":3,"x":1,"shape":2}`)
	must(r.node.Undo(ctx, "boards", "k", raised))
	r.requireValue(`{"paid":1,"x":1,"shape":2}`)
	require.JSONEq(t, `{"paid":1,"x":1,"shape":2}`, string(must(r.node.Version(ctx, "boards", "k", kv.VersionQuery{ID: created}))))
	must(r.node.GoBack(ctx, "boards", "k", kv.VersionQuery{ID: raised}))
	r.requireValue(`{"paid":3,"x":1,"shape":2}`)

	r.put(`{"settled":"low"}`)
	must(r.node.Delete(ctx, "boards", []string{"k"}))
	must(r.node.Undo(ctx, "boards", "k", r.newestEdit()))
	r.requireValue(`{"paid":1,"shape":2}`)

	// An edit that has made the document impossible to upgrade can still be taken back.
	must(r.node.Undo(ctx, "boards", "k", r.put(`{"settled":"!fail"}`)))
	r.requireValue(`{"paid":1,"shape":2}`)
}

package systemtest_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/caller"
)

func TestSavesOfAnotherFieldDoNotUndoAColleaguesNewerValue(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n)
	must(n.Put(ctx, "stock", oneKey("plan", `{"title":"Plan","body":0}`)))
	opened := must(n.Get(ctx, "stock", "plan"))
	anna := must(n.Save(caller.WithUser(ctx, "anna"), "stock", opened, []byte(`{"title":"Anna","body":0}`)))
	must(n.Save(caller.WithUser(ctx, "bob"), "stock", opened, []byte(`{"title":"Bob","body":0}`)))
	for body := 1; body <= 3; body++ {
		anna = must(n.Save(caller.WithUser(ctx, "anna"), "stock", anna, fmt.Appendf(nil, `{"title":"Anna","body":%d}`, body)))
		require.JSONEq(t, fmt.Sprintf(`{"title":"Bob","body":%d}`, body), string(must(n.Get(ctx, "stock", "plan")).Value))
	}

	anna = must(n.Save(caller.WithUser(ctx, "anna"), "stock", anna, []byte(`{"title":"Final","body":3}`)))
	require.JSONEq(t, `{"title":"Final","body":3}`, string(must(n.Get(ctx, "stock", "plan")).Value))
	require.Equal(t, []string{"/title"}, anna.Overlaps)
	var users []string
	for _, v := range must(n.Conflict(ctx, anna.Conflict)).Versions {
		users = append(users, v.Author.User)
	}
	require.Equal(t, []string{"bob", "anna"}, users)
}

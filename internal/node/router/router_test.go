package router_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/kv"
)

// host lends the router a node's engine.
type host struct{ engine *engine.Engine }

func (h host) Engine() *engine.Engine                              { return h.engine }
func (h host) AwaitEngine(context.Context) (*engine.Engine, error) { return h.engine, nil }

// unimplemented has the methods that the tests do not call.
type unimplemented = router.Kind

// fakeKind's claims carry an error instead of a backend, by which a test can tell whose claim has won.
type fakeKind struct {
	unimplemented

	kind              kinds.Kind
	name              string
	certain, possible []string
}

func (k *fakeKind) Option() string          { return "consistency=" + k.name }
func (k *fakeKind) Kind() kinds.Kind        { return k.kind }
func (*fakeKind) InUse(*engine.Engine) bool { return true }

func (k *fakeKind) Claim(_ context.Context, _ *engine.Engine, table string) router.Claim {
	if !slices.Contains(k.certain, table) && !slices.Contains(k.possible, table) {
		return router.Claim{}
	}
	return router.Claim{Err: errors.New(k.name), IsCertain: slices.Contains(k.certain, table)}
}

func (k *fakeKind) Owned(_ context.Context, names []string) ([]string, error) {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Contains(k.certain, name) }), nil
}

func (k *fakeKind) Tables(context.Context) (all []kv.TableInfo, _ error) {
	for _, name := range k.certain {
		all = append(all, kv.TableInfo{Name: name, Options: kv.TableOptions{Consistency: kv.Consistency(k.name)}})
	}
	return all, nil
}

func (*fakeKind) CheckCreate(context.Context, string, kv.TableOptions) (bool, error) {
	return false, nil
}

func (k *fakeKind) CreateTable(_ context.Context, name string, _ kv.TableOptions) (kv.TableInfo, error) {
	k.certain = append(k.certain, name)
	return kv.TableInfo{Name: name}, nil
}

// newRouter returns a router over two fake kinds, and an engine with the tables "plain" and "all".
func newRouter(t *testing.T) *router.Router {
	t.Helper()
	n, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	for _, name := range []string{"plain", "all"} {
		_, err := n.CreateTable(t.Context(), name, kv.TableOptions{})
		require.NoError(t, err)
	}
	return router.New(host{nodetest.Engine(n)},
		&fakeKind{kind: kinds.Content, name: "second", certain: []string{"all", "late"}, possible: []string{"doubtful"}},
		&fakeKind{kind: kinds.Strong, name: "first", certain: []string{"all"}, possible: []string{"late", "doubtful"}})
}

func TestFirstCertainClaimWinsThenFirstUncertainThenTheEngine(t *testing.T) {
	t.Parallel()
	r := newRouter(t)
	for table, winner := range map[string]string{"all": "first", "late": "second", "doubtful": "first"} {
		_, _, err := r.Route(t.Context(), table)
		require.EqualError(t, err, winner, table)
	}
	for _, table := range []string{"plain", "absent"} {
		_, e, err := r.Route(t.Context(), table)
		require.NoError(t, err)
		require.NotNil(t, e)
	}
}

func TestTablesListsEachNameOnceWithTheKindThatOwnsIt(t *testing.T) {
	t.Parallel()
	tables, err := newRouter(t).Tables(t.Context())
	require.NoError(t, err)
	require.Len(t, tables, 3)
	require.Equal(t, []string{"all", "late", "plain"}, []string{tables[0].Name, tables[1].Name, tables[2].Name})
	require.EqualValues(t, "first", tables[0].Options.Consistency)
	require.EqualValues(t, "second", tables[1].Options.Consistency)
}

func TestNoKindCanTakeTheNameOfAnother(t *testing.T) {
	t.Parallel()
	r := newRouter(t)
	create := func(name string, kind kv.Consistency) error {
		_, err := r.CreateTable(t.Context(), name, kv.TableOptions{Consistency: kind})
		return err
	}
	_, err := r.CreateTable(t.Context(), "new", kv.TableOptions{Copies: 1})
	require.NoError(t, err)
	for _, kind := range []kv.Consistency{kv.Strong, kv.Eventual} {
		require.ErrorIs(t, create("new", kind), kv.ErrTableExists)
		require.ErrorContains(t, create("new", kind), "consistency=second")
	}
	require.ErrorContains(t, create("plain", kv.Strong), "consistency=eventual")
	require.ErrorIs(t, create("other", "unknown"), kv.ErrBadOption)
}

package gateway_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// users is a users file with an admin, root, and the user anna. Both log in by certificate.
type users struct {
	guard *access.Guard
	path  string
}

// newUsers gives anna the rights, written as YAML such as "read: [t]".
func newUsers(t *testing.T, rights string) users {
	t.Helper()
	u := users{path: filepath.Join(t.TempDir(), "users.yaml")}
	u.grant(t, rights)
	var err error
	u.guard, err = access.Open(u.path)
	require.NoError(t, err)
	return u
}

// grant replaces anna's rights.
func (u users) grant(t *testing.T, rights string) {
	t.Helper()
	text := fmt.Sprintf("users:\n- {name: root, certificate: true, admin: ['*']}\n- {name: anna, certificate: true, %s}\n", rights)
	require.NoError(t, os.WriteFile(u.path, []byte(text), 0o600))
	require.NoError(t, u.guard.Reload())
}

func (u users) login(t *testing.T, name string) access.Session {
	t.Helper()
	session, err := u.guard.Login(t.Context(), access.Credentials{Certified: name})
	require.NoError(t, err)
	return session
}

func newGateway(t *testing.T, store gateway.Store) *gateway.Gateway {
	t.Helper()
	g := gateway.New(gateway.Config{Store: store, Builtins: []string{"counter"}})
	t.Cleanup(g.Close)
	return g
}

// viewWith returns the store as anna sees it with the given rights.
func viewWith(t *testing.T, store gateway.Store, rights string) gateway.View {
	t.Helper()
	return newGateway(t, store).As(newUsers(t, rights).login(t, "anna"))
}

const (
	allRights = "admin: ['*']"
	noRights  = "metrics: true"
)

// fakeStore has the tables t and secret, with a conflict and a plugin each. It is not a gateway.Node,
// and its other methods panic.
type fakeStore struct{ gateway.Store }

func (fakeStore) Status(context.Context) (kv.Status, error) {
	strong := &kv.ReplicaStatus{Shards: &kv.ShardHealth{AtRisk: []string{"secret has lost a copy"}}}
	unresolved := map[string]int{"secret": 1, "t": 1}
	return kv.Status{
		Ready: true, Tables: 2, Keys: 30, Conflicts: 2, Unresolved: unresolved, MemoryTables: []string{"secret", "t"},
		Disc: "secret is damaged", Consistent: strong, ThreeWayTables: []kv.ThreeWayTable{{Name: "secret"}, {Name: "t"}},
	}, nil
}

func (fakeStore) Tables(context.Context) ([]kv.TableInfo, error) {
	return []kv.TableInfo{{Name: "secret", Keys: 20, Conflicts: 1}, {Name: "t", Keys: 10, Conflicts: 1}}, nil
}

func (fakeStore) Table(_ context.Context, name string) (kv.TableInfo, error) {
	return kv.TableInfo{Name: name}, nil
}

func (fakeStore) IsPlainTable(context.Context, string) (bool, error) { return true, nil }

func (fakeStore) CreateTable(_ context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return kv.TableInfo{Name: name, Options: o}, nil
}

func (fakeStore) Conflicts(_ context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	all := []kv.Conflict{{ID: "c1", Table: "secret"}, {ID: "c2", Table: "t"}}
	if limit := kv.GatherJournalOptions(opts...).Limit; limit > 0 {
		all = all[:limit]
	}
	return all, nil
}

func (fakeStore) Conflict(_ context.Context, id string) (kv.Conflict, error) {
	return kv.Conflict{ID: id}, nil
}

func (fakeStore) Plugins(context.Context) ([]kv.PluginInfo, error) {
	return []kv.PluginInfo{
		{Name: "private", Tables: []string{"secret"}},
		{Name: "shared", Tables: []string{"secret", "t"}, Runs: &kv.RunStats{}},
	}, nil
}

func (s fakeStore) Plugin(ctx context.Context, name string) ([]kv.PluginInfo, error) {
	all, _ := s.Plugins(ctx)
	for _, p := range all {
		if p.Name == name {
			return []kv.PluginInfo{p}, nil
		}
	}
	return nil, kv.ErrNoPlugin
}

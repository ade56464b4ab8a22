package gateway_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// onePluginStore has one plugin, whatever is asked for.
type onePluginStore struct {
	fakeStore

	plugin kv.PluginInfo
}

func (s onePluginStore) Plugin(context.Context, string) ([]kv.PluginInfo, error) {
	return []kv.PluginInfo{s.plugin}, nil
}

func TestHiddenPluginStaysHiddenWhenItsNameBecomesBuiltIn(t *testing.T) {
	t.Parallel()
	for isBuiltin, want := range map[bool]error{true: nil, false: access.ErrForbidden} {
		store := onePluginStore{plugin: kv.PluginInfo{Name: "counter", Builtin: isBuiltin, Tables: []string{"secret"}}}
		_, err := viewWith(t, store, "admin: [t]").CreateTable(t.Context(), "t", kv.TableOptions{Handler: "counter"})
		require.ErrorIs(t, err, want)
	}
}

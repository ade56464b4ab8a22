package handlers

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func loadStampHandler(t *testing.T, module []byte, config string) engine.StampHandler {
	t.Helper()
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
	m, err := host.Load(t.Context(), module, plugins.Limits{})
	require.NoError(t, err)
	return handler{module: m, config: []byte(config)}
}

func TestAHandlerGetsItsOwnChangesBackAsStamps(t *testing.T) {
	h := loadStampHandler(t, examples.JSONMerge(), `{"/n":"sum"}`)
	changes, _, err := h.ListChanges(t.Context(), "k", []byte(`{"n":1}`), []byte(`{"n":2,"s":0}`))
	require.NoError(t, err)
	require.Len(t, changes, 2)
	require.Equal(t, fieldstamp.Added, changes[0].Kind)
	require.Equal(t, fieldstamp.Edited, changes[1].Kind)

	versions := []engine.Sibling{{Value: []byte(`{"n":2,"s":0}`), Stamp: 1}, {Value: []byte(`{"n":2,"s":1}`), Stamp: 2}}
	stamped := h.WithStamps([]fieldstamp.Stamp{{Change: changes[0], Time: 4, Earliest: 3}}, 1)
	v, err := stamped.Judge(t.Context(), "k", versions, &engine.Sibling{Value: []byte(`{"n":1,"s":0}`)})
	require.NoError(t, err)
	require.JSONEq(t, `{"n":3,"s":0}`, string(v.Value))
}

func TestATrapInListChangesIsNotATrapOfTheHandler(t *testing.T) {
	h := loadStampHandler(t, plugintest.Module(t, "stamped"), "")
	require.True(t, h.ListsChanges())
	_, _, err := h.ListChanges(t.Context(), "trap", nil, nil)
	require.ErrorIs(t, err, fieldstamp.ErrNotListed)
	require.ErrorContains(t, err, "unreachable")
	_, isTrap := errors.AsType[*engine.Trap](err)
	require.False(t, isTrap)
}

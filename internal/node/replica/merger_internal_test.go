package replica

import (
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

func openMerger(t *testing.T) *merger {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	dir, err := store.Open(t.Context(), store.Config{Path: t.TempDir(), Logger: log})
	require.NoError(t, err)
	m := newMerger(log, dir)
	t.Cleanup(func() {
		require.NoError(t, m.close())
		require.NoError(t, dir.Close())
	})
	return &m
}

// A node of 0.4.0 names no rules, and neither does a later one for a plugin that 0.4.0 has built.
func TestJSONMergeStandsInForAPluginWithAConfigurationOfItsOwn(t *testing.T) {
	t.Parallel()
	m := openMerger(t)
	sides := queue.Sides{Base: []byte(`{"n":10}`), Shown: []byte(`{"n":7,"a":1}`), Saved: []byte(`{"n":9,"b":1}`)}
	for config, want := range map[string]string{
		`{"/n":"sum"}`:       `{"n":6,"a":1,"b":1}`,
		`{"currency":"EUR"}`: `{"n":9,"a":1,"b":1}`,
	} {
		missing := feed.Access{Handler: "shop", HandlerSHA256: strings.Repeat("ab", 32), HandlerConfig: config}
		merged, isMerged := m.merge(feed.FullAccess{Access: missing, HandlerHasRules: true}.AsAccess(), "k", sides)
		require.True(t, isMerged && merged.IsApproximate, config)
		require.JSONEq(t, want, string(merged.Value), config)
	}
}

func TestPluginThatFailsKeepsItsBuiltInRulesEvenIfTheNodeHasNamedNone(t *testing.T) {
	t.Parallel()
	m, module := openMerger(t), rulesplugin.Module(`{"/task":"own","/n":"sum"}`)
	sum := sha256.Sum256(module)
	table := feed.Access{Handler: "shop", HandlerSHA256: hex.EncodeToString(sum[:]), HandlerConfig: "trap"}
	require.NoError(t, m.dir.SaveModule(table.HandlerSHA256, module, nil))
	sides := queue.Sides{Base: []byte(`{"n":10}`), Shown: []byte(`{"n":7,"task":"a"}`), Saved: []byte(`{"n":9,"task":"b"}`)}
	merged, isMerged := m.merge(feed.FullAccess{Access: table, HandlerHasRules: true}.AsAccess(), "k", sides)
	require.True(t, isMerged && merged.IsApproximate)
	require.JSONEq(t, `{"n":6,"task":"b"}`, string(merged.Value))
}

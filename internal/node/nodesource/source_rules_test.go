package nodesource_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

const pluginRules = `{"/n":"sum"}`

// slowCompiler needs a minute for any module, which then has pluginRules.
type slowCompiler struct {
	enginetest.Handlers

	err error
}

func (c slowCompiler) Check(ctx context.Context, _ []byte, l kv.Limits) (engine.ModuleInfo, error) {
	info, err := c.Handlers.Check(ctx, []byte("sum"), l)
	info.ThreeWay = true
	return info, err
}

func (c slowCompiler) Load(ctx context.Context, _ []byte, l kv.Limits) (engine.LoadedHandler, error) {
	<-time.After(time.Minute) // in virtual time
	if c.err != nil {
		return nil, c.err
	}
	loaded, err := c.Handlers.Load(ctx, []byte("sum"), l)
	return withRules{loaded}, err
}

type withRules struct{ engine.LoadedHandler }

func (withRules) Rules() string { return pluginRules }

func TestDescriptionIsIncompleteWhileThePluginIsBeingCompiled(t *testing.T) {
	for rules, compiler := range map[string]slowCompiler{pluginRules: {}, "": {err: errors.New("bad module")}} {
		synctest.Test(t, func(t *testing.T) {
			c := enginetest.NewCluster(t, 1)
			c.UseResolver(compiler)
			c.StartAll("a")
			a := c.Node("a")
			_, err := a.InstallPlugin(t.Context(), "shop", rulesplugin.Module(pluginRules), kv.Limits{})
			require.NoError(t, err)
			create(t, a, kv.TableOptions{Handler: "shop"})
			require.True(t, feed.FullAccessOf(onlyTable(t, sourceOf(a)).Access).IsIncomplete)

			c.Pass(time.Minute + time.Second)
			described := feed.FullAccessOf(onlyTable(t, sourceOf(a)).Access)
			require.False(t, described.IsIncomplete)
			require.Equal(t, rules, described.RunRules)
		})
	}
}

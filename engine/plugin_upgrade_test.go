package engine_test

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func hashesOf(modules ...string) (out []string) {
	for _, m := range modules {
		out = append(out, fmt.Sprintf("%x", sha256.Sum256([]byte(m))))
	}
	return out
}

// previousRelease has the built-in handlers "json" and "same".
func previousRelease(cfg *engine.Config) {
	cfg.Release = releasedLevel
	cfg.Builtin = func(name string) (engine.Builtin, bool) {
		own, ok := map[string]engine.Builtin{
			"json": {Module: []byte("latest"), Limits: kv.Limits{Fuel: 100}},
			"same": {Module: []byte("union")},
		}[name]
		return own, ok
	}
}

// thisRelease has another module for "json", and adds "text".
func thisRelease(cfg *engine.Config) {
	var before engine.Config
	previousRelease(&before)
	cfg.Release = before.Release + 1
	cfg.Builtin = func(name string) (engine.Builtin, bool) {
		own, ok := map[string]engine.Builtin{
			"json": {Module: []byte("tag"), ThreeWay: true, Hashes: hashesOf("latest", "tag")},
			"same": {Module: []byte("union"), Hashes: hashesOf("union")},
			"text": {Module: []byte("tag text"), ThreeWay: true, Hashes: hashesOf("tag text")},
		}[name]
		own.Previous = func() (engine.Builtin, bool) { return before.Builtin(name) }
		return own, ok
	}
}

// halfUpgraded returns the node old of the previous release, and a of this one. The modules that old
// installs get no limits per byte, like those in a data directory from before 0.1.0.
func halfUpgraded(t *testing.T) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	require.NoError(t, c.Start("old", previousRelease).AwaitReady(t.Context()))
	c.UseResolver(tagResolver{})
	require.NoError(t, c.Start("a", thisRelease).AwaitReady(t.Context()))
	return c
}

func finishUpgrade(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	c.Crash("old")
	require.NoError(t, c.Start("old", thisRelease).AwaitReady(t.Context()))
	c.Pass(5 * time.Second)
}

func createWith(t *testing.T, n *enginetest.Node, table string, o kv.TableOptions) *kv.Handler {
	t.Helper()
	created, err := n.CreateTable(t.Context(), table, o)
	require.NoError(t, err)
	return created.Active
}

// describeHandler lists what an upgrade changes of a handler.
func describeHandler(h *kv.Handler) string {
	return fmt.Sprintf("%s@%d %s fuel %d+%d config %q", h.Plugin, h.Number, h.Merge, h.Limits.Fuel, h.Limits.FuelPerByte, h.Config)
}

func TestMixedClusterGetsThePreviousBuiltinHandlerAndThenTheNewOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const before, after = `json@1 siblings fuel 100+0 config ""`, `json@2 three-way fuel 0+1000 config ""`
		c := halfUpgraded(t)
		a := c.Node("a")
		require.Equal(t, before, describeHandler(createWith(t, c.Node("old"), "carts", kv.TableOptions{Handler: "json"})))
		require.Equal(t, 1, createWith(t, a, "other", kv.TableOptions{Handler: "json"}).Number)
		_, err := a.InstallPlugin(t.Context(), "json", []byte("tag"), kv.Limits{})
		require.ErrorIs(t, err, kv.ErrOldMembers)
		fork(t, a, "k", "1", "2")
		everywhere(t, c, "k", "2")
		stored := held(t, a, "carts")

		finishUpgrade(t, c)
		require.Equal(t, after, describeHandler(info(t, a, "carts").Active))
		everywhere(t, c, "k", ":1,2")
		require.Equal(t, stored, held(t, a, "carts"))
		modules, err := a.Plugin(t.Context(), "json")
		require.NoError(t, err)
		require.True(t, modules[0].Builtin && modules[1].Builtin)

		configure(t, a, "x")
		require.Equal(t, after, describeHandler(new(rollBack(t, a))))
		require.Equal(t, before, describeHandler(new(rollBack(t, a))))
		finishUpgrade(t, c)
		everywhere(t, c, "k", "2")
		_, err = a.AlterTable(t.Context(), "carts", kv.TableOptions{HandlerConfig: new("x")})
		require.ErrorIs(t, err, kv.ErrBadOption, "the old module takes none")
	})
}

func TestNewTableOfAnUpgradedClusterGetsTheNewModuleWhateverItAsksFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := halfUpgraded(t)
		createWith(t, c.Node("old"), "carts", kv.TableOptions{Handler: "json"})
		finishUpgrade(t, c)
		for table, test := range map[string]struct {
			o    kv.TableOptions
			want string
		}{
			"plain":  {kv.TableOptions{}, `json@2 three-way fuel 0+1000 config ""`},
			"mode":   {kv.TableOptions{Merge: kv.MergeSiblings}, `json@2 siblings fuel 0+1000 config ""`},
			"config": {kv.TableOptions{HandlerConfig: new("x")}, `json@2 three-way fuel 0+1000 config "x"`},
			"both":   {kv.TableOptions{Merge: kv.MergeSiblings, HandlerConfig: new("x")}, `json@2 siblings fuel 0+1000 config "x"`},
		} {
			test.o.Handler = "json"
			require.Equal(t, test.want, describeHandler(createWith(t, c.Node("a"), table, test.o)), table)
		}
	})
}

func TestUnchangedBuiltinModuleGetsLimitsPerByteUnlessItWasGivenLimits(t *testing.T) {
	for given, want := range map[kv.Limits]kv.Limits{{}: perByteDefaults(), {Fuel: 7}: {Fuel: 7}} {
		synctest.Test(t, func(t *testing.T) {
			c := halfUpgraded(t)
			a := c.Node("a")
			createWith(t, c.Node("old"), "carts", kv.TableOptions{Handler: "same"})
			_, err := c.Node("old").InstallPlugin(t.Context(), "same", []byte("union"), given)
			require.NoError(t, err)
			finishUpgrade(t, c)
			require.Equal(t, want, info(t, a, "carts").Active.Limits)
		})
	}
}

func TestNewBuiltinHandlerIsRefusedWhileAMemberIsOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := halfUpgraded(t)
		a, ctx, o := c.Node("a"), t.Context(), kv.TableOptions{Handler: "text"}
		from := tagCluster(t, 2).Start("a", thisRelease)
		createWith(t, from, "notes", o)
		create(t, a, "carts", "")
		_, created := a.CreateTable(ctx, "notes", o)
		_, altered := a.AlterTable(ctx, "carts", o)
		_, activated := a.Activate(ctx, "carts", "text")
		_, installed := a.InstallPlugin(ctx, "text", []byte("tag text"), kv.Limits{})
		_, restored := a.Restore(ctx, backUp(t, from))
		for i, err := range []error{created, altered, activated, installed, restored} {
			require.ErrorIs(t, err, kv.ErrOldMembers, i)
		}
		finishUpgrade(t, c)
		require.Equal(t, `text@1 three-way fuel 0+1000 config ""`, describeHandler(createWith(t, a, "notes", o)))
		_, err := a.InstallPlugin(ctx, "text", []byte("union"), kv.Limits{})
		require.ErrorIs(t, err, kv.ErrBuiltinName)
	})
}

func TestUsersPluginKeepsANameThatBecomesBuiltIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const users = `text@1 siblings fuel 0+0 config ""`
		c := halfUpgraded(t)
		a, o := c.Node("a"), kv.TableOptions{Handler: "text"}
		install(t, c.Node("old"), "text", "union")
		require.Equal(t, users, describeHandler(createWith(t, a, "carts", o)))
		finishUpgrade(t, c)
		require.Equal(t, users, describeHandler(info(t, a, "carts").Active))
		require.Equal(t, users, describeHandler(createWith(t, a, "later", o)))

		require.False(t, install(t, a, "text", "latest").Builtin)
		require.Equal(t, `text@2 siblings fuel 0+1000 config ""`, describeHandler(new(activate(t, a, "text"))))
		require.Equal(t, users, describeHandler(new(rollBack(t, a))))

		to := tagCluster(t, 2).Start("a", thisRelease)
		restoreAt(t, to, a)
		require.Equal(t, users, describeHandler(info(t, to, "carts").Active))
		require.Equal(t, users, describeHandler(createWith(t, to, "restored", o)))
	})
}

func TestBackupOfThePreviousReleaseGetsTheCurrentBuiltinHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := tagCluster(t, 2).Start("a", previousRelease)
		createWith(t, from, "carts", kv.TableOptions{Handler: "json"})
		mixed, upgraded := halfUpgraded(t).Node("a"), tagCluster(t, 3).Start("a", thisRelease)
		for to, want := range map[*enginetest.Node]string{mixed: "latest", upgraded: "tag"} {
			restoreAt(t, to, from)
			require.Equal(t, hashesOf(want)[0], info(t, to, "carts").Active.SHA256)
		}
	})
}

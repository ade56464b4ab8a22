package engine_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// tagResolver has default limits per byte, and one more module. "tag" takes a configuration, and puts it
// before the union of the versions.
type tagResolver struct{ enginetest.Handlers }

// perByteDefaults are the limits that a new installation records.
func perByteDefaults() kv.Limits { return kv.Limits{FuelPerByte: 1000, MemoryPerByte: 48} }

func (r tagResolver) Defaults() kv.Limits {
	l := r.Handlers.Defaults()
	l.FuelPerByte, l.MemoryPerByte = perByteDefaults().FuelPerByte, perByteDefaults().MemoryPerByte
	return l
}

func (r tagResolver) Check(ctx context.Context, module []byte, l kv.Limits) (engine.ModuleInfo, error) {
	if name, _, _ := strings.Cut(string(module), " "); name == "tag" {
		return engine.ModuleInfo{}, nil
	}
	return r.Handlers.Check(ctx, module, l)
}

func (r tagResolver) Load(ctx context.Context, module []byte, l kv.Limits) (engine.LoadedHandler, error) {
	union, err := r.Handlers.Load(ctx, []byte("union"), l)
	if name, _, _ := strings.Cut(string(module), " "); name == "tag" {
		return tagHandler{LoadedHandler: union}, err
	}
	return r.Handlers.Load(ctx, module, l)
}

type tagHandler struct {
	engine.LoadedHandler

	config string
}

func (tagHandler) CheckConfig(_ context.Context, config string) error {
	if config == "bad" {
		return fmt.Errorf("%w: it is bad", kv.ErrBadOption)
	}
	return nil
}

func (h tagHandler) WithConfig(config string) engine.LoadedHandler {
	h.config = config
	return h
}

func (h tagHandler) Judge(ctx context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	if h.config == "trap" {
		return engine.Verdict{}, &engine.Trap{Reason: "unreachable"}
	}
	v, err := h.LoadedHandler.Judge(ctx, key, versions, base)
	v.Value = append([]byte(h.config+":"), v.Value...)
	return v, err
}

// tagCluster starts a node with tagResolver for each name.
func tagCluster(t *testing.T, seed uint64, names ...string) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, seed)
	c.UseResolver(tagResolver{})
	for _, name := range names {
		require.NoError(t, c.Start(name).AwaitReady(t.Context()))
	}
	return c
}

// createTagged creates the table carts with the plugin tags and a configuration.
func createTagged(t *testing.T, n *enginetest.Node, config string) {
	t.Helper()
	install(t, n, "tags", "tag")
	_, err := n.CreateTable(t.Context(), "carts", kv.TableOptions{Handler: "tags", HandlerConfig: &config})
	require.NoError(t, err)
}

// openTagged returns the nodes a and b, with a conflict under the configuration "x".
func openTagged(t *testing.T) *enginetest.Cluster {
	t.Helper()
	c := tagCluster(t, 1, "a", "b")
	createTagged(t, c.Node("a"), "x")
	fork(t, c.Node("a"), "k", "1", "2")
	everywhere(t, c, "k", "x:1,2")
	return c
}

func alterCarts(t *testing.T, n *enginetest.Node, o kv.TableOptions) {
	t.Helper()
	_, err := n.AlterTable(t.Context(), "carts", o)
	require.NoError(t, err)
}

func configure(t *testing.T, n *enginetest.Node, config string) {
	t.Helper()
	alterCarts(t, n, kv.TableOptions{HandlerConfig: &config})
}

func rollBack(t *testing.T, n *enginetest.Node) kv.Handler {
	t.Helper()
	h, err := n.Rollback(t.Context(), "carts")
	require.NoError(t, err)
	return h
}

func TestNewConfigurationResolvesConflictsAgainAndCanBeRolledBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTagged(t)
		a, b := c.Node("a"), c.Node("b")
		w := watch(t, b, kv.Pattern{})
		configure(t, a, "y")
		w.next("k=y:1,2")
		everywhere(t, c, "k", "y:1,2")
		epoch := info(t, b, "carts").Active.Epoch
		configure(t, a, "y")
		alterCarts(t, a, kv.TableOptions{Handler: "tags", Ack: kv.AckOne})
		require.Equal(t, epoch, info(t, b, "carts").Active.Epoch, "nothing has changed")
		configure(t, a, "")
		c.Converge()
		everywhere(t, c, "k", ":1,2")
		for _, want := range []string{"y", "x"} {
			require.Equal(t, want, rollBack(t, b).Config)
			everywhere(t, c, "k", want+":1,2")
		}
		_, err := b.Rollback(t.Context(), "carts")
		require.ErrorIs(t, err, kv.ErrNoEarlier, "the table has never been without its first configuration")
	})
}

func TestModeAndConfigurationChangeInOneStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openTagged(t).Node("a")
		alterCarts(t, a, kv.TableOptions{Merge: kv.MergeThreeWay, HandlerConfig: new("y")})
		now := info(t, a, "carts").Active
		require.Equal(t, "three-way y", string(now.Merge)+" "+now.Config)
		before := rollBack(t, a)
		require.Equal(t, "siblings x", string(before.Merge)+" "+before.Config)
	})
}

func TestAnotherModuleKeepsTheConfigurationOrIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTagged(t)
		a := c.Node("a")
		install(t, a, "tags", "tag 2")
		require.Equal(t, "x", activate(t, a, "tags").Config)

		install(t, a, "tags", "union")
		_, err := a.Activate(t.Context(), "carts", "tags")
		require.ErrorIs(t, err, kv.ErrBadOption)
		require.ErrorContains(t, err, "tags@3: the module does not export check_config")
		everywhere(t, c, "k", "x:1,2")
		_, err = a.ActivateWith(t.Context(), "carts", "tags", kv.Activation{Config: new("")})
		require.NoError(t, err)
		everywhere(t, c, "k", "1,2")
		require.Equal(t, "x", rollBack(t, a).Config)

		install(t, a, "other", "tag")
		require.Equal(t, "x", activate(t, a, "other").Config)
		alterCarts(t, a, kv.TableOptions{Handler: "tags", HandlerConfig: new("")})
		alterCarts(t, a, kv.TableOptions{Handler: "other", HandlerConfig: new("z")})
		everywhere(t, c, "k", "z:1,2")
	})
}

func TestRefusedConfigurationChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, ctx := openTagged(t).Node("a"), t.Context()
		install(t, a, "plain", "union")
		create(t, a, "bare", "")
		was := digest(t, a)
		for name, o := range map[string]kv.TableOptions{
			"the module refuses it": {Handler: "tags", HandlerConfig: new("bad")},
			"too long":              {Handler: "tags", HandlerConfig: new(strings.Repeat("x", kv.MaxHandlerConfigBytes+1))},
			"not UTF-8":             {Handler: "tags", HandlerConfig: new("\xff")},
			"the module takes none": {Handler: "plain", HandlerConfig: new("x")},
			"there is no module":    {Handler: "missing", HandlerConfig: new("x")},
		} {
			o.Ack = kv.AckOne
			_, err := a.CreateTable(ctx, "new", o)
			require.ErrorIs(t, err, kv.ErrBadOption, name)
			for _, table := range []string{"carts", "bare"} {
				_, err = a.AlterTable(ctx, table, o)
				require.ErrorIs(t, err, kv.ErrBadOption, name)
			}
			for _, isShadow := range []bool{false, true} {
				_, err = a.ActivateWith(ctx, "carts", o.Handler, kv.Activation{Config: o.HandlerConfig, Shadow: isShadow})
				require.ErrorIs(t, err, kv.ErrBadOption, name)
			}
		}
		_, err := a.AlterTable(ctx, "bare", kv.TableOptions{HandlerConfig: new("x")})
		require.ErrorIs(t, err, kv.ErrBadOption)
		require.Equal(t, was, digest(t, a))
		configure(t, a, strings.Repeat("x", kv.MaxHandlerConfigBytes))
	})
}

func TestCreatingATableAgainComparesItsConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTagged(t)
		for config, want := range map[*string]error{nil: nil, new("x"): nil, new("y"): kv.ErrTableExists, new(""): kv.ErrTableExists} {
			_, err := c.Node("b").CreateTable(t.Context(), "carts", kv.TableOptions{Handler: "tags", HandlerConfig: config})
			require.ErrorIs(t, err, want)
		}
		everywhere(t, c, "k", "x:1,2")

		require.NoError(t, c.Node("a").DropTable(t.Context(), "carts"))
		for _, config := range []string{"y", ""} {
			createTagged(t, c.Node("b"), config)
			require.Equal(t, config, info(t, c.Node("a"), "carts").Active.Config)
			require.NoError(t, c.Node("a").DropTable(t.Context(), "carts"))
		}
	})
}

func TestTableWithAConfigurationIsCreatedWithTheNewestModule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := tagCluster(t, 1, "a").Node("a")
		install(t, a, "tags", "union")
		createTagged(t, a, "x")
		require.Equal(t, 2, info(t, a, "carts").Active.Number)
		install(t, a, "tags", "latest")
		createTagged(t, a, "x") // the table exists, so it does not matter that the newest module takes none
	})
}

func TestTableHasItsConfigurationWhileItsCreationAwaitsAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := tagCluster(t, 1, "a", "b")
		a, o := c.Node("a"), kv.TableOptions{Handler: "tags", HandlerConfig: new("x")}
		install(t, a, "tags", "tag")
		c.Net().Cut([]string{"a"}, []string{"b"})
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = a.CreateTable(t.Context(), "carts", o) // it may not be acknowledged
		}()
		synctest.Wait()
		require.Equal(t, "x", info(t, a, "carts").Active.Config)
		<-done
	})
}

func TestConfigurationsOfTwoSidesOfASplitConverge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTagged(t)
		isolate(c)
		configure(t, c.Node("a"), "z")
		configure(t, c.Node("b"), "y")
		c.Converge()
		winner := info(t, c.Node("a"), "carts").Active.Config
		everywhere(t, c, "k", winner+":1,2")
		require.ElementsMatch(t, []string{"y", "z"}, []string{winner, rollBack(t, c.Node("b")).Config})
	})
}

func TestNewConfigurationLiftsQuarantines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTagged(t)
		configure(t, c.Node("a"), "trap")
		restart(t, c, 1)
		c.Converge()
		quarantined(t, c, "k")
		configure(t, c.Node("a"), "y")
		everywhere(t, c, "k", "y:1,2")
	})
}

func TestShadowCanTryAnotherConfigurationOfTheActiveModule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTagged(t)
		a := c.Node("a")
		install(t, a, "tags", "tag 2")
		h, err := a.ActivateShadow(t.Context(), "carts", "tags")
		require.NoError(t, err)
		require.Equal(t, "x", h.Config)

		_, err = a.ActivateWith(t.Context(), "carts", "tags@1", kv.Activation{Config: new("y"), Shadow: true})
		require.NoError(t, err)
		c.Pass(5 * time.Second)
		report, err := c.Node("b").Shadow(t.Context(), "carts")
		require.NoError(t, err)
		require.Len(t, report.Differences, 1)
		require.Equal(t, "y:1,2", string(report.Differences[0].Shadow.Value))
		everywhere(t, c, "k", "x:1,2")

		configure(t, a, "z")
		require.NotNil(t, info(t, a, "carts").Shadow)
		configure(t, a, "y")
		require.Nil(t, info(t, a, "carts").Shadow)
	})
}

func TestReplayUsesTheConfigurationThatAnActivationWould(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openTagged(t).Node("a")
		install(t, a, "tags", "tag 2")
		install(t, a, "tags", "union")
		install(t, a, "other", "tag")
		for plugin, want := range map[string]string{
			"": "x:1,2 ", "tags@2": "x:1,2 ", "other": "x:1,2 ",
			"tags@3": "1,2 replayed without the table's handler configuration: the module does not export check_config, and so takes no configuration",
		} {
			r, err := a.Replay(t.Context(), kv.ReplayQuery{Table: "carts", Plugin: plugin})
			require.NoError(t, err)
			require.Equal(t, want, string(r[0].After.Value)+" "+r[0].After.Reason, plugin)
		}
	})
}

func TestBackupHasTheConfigurationsOfAllHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, to := openTagged(t).Node("a"), tagCluster(t, 2, "a").Node("a")
		configure(t, a, "y")
		createTagged(t, to, "other")
		_, err := to.Restore(t.Context(), backUp(t, a))
		require.ErrorIs(t, err, kv.ErrTableExists, "the empty table would keep its own")
		restoreAt(t, to, a, kv.RestoreAs(kv.RestoreReplace))
		require.Equal(t, "y:1,2", string(get(t, to, "k").Value))
		require.Equal(t, "x", rollBack(t, to).Config)
	})
}

func TestRenamedTableKeepsItsConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTagged(t)
		a, ctx := c.Node("a"), t.Context()
		require.NoError(t, a.NoteCensus(ctx, tableDirectory(1, "carts")))
		require.NoError(t, a.Displace(ctx, "carts", confirmed))
		require.NoError(t, a.MoveDisplaced(ctx))
		require.Equal(t, "x:1,2", c.Node("b").Value(ctx, "carts.a", "k"))
	})
}

func TestStandaloneNodeBringsItsConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := tagCluster(t, 1, "a", "b")
		a := startAlone(t, c)
		createTagged(t, a, "x")
		fork(t, a, "k", "1", "2")
		c.Converge()
		require.Equal(t, 1, c.Count(engine.EventWritesReplayed))
		everywhere(t, c, "k", "x:1,2")
	})
}

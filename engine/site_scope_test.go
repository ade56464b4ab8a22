package engine_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

// scopeCluster has the table carts. Its nodes are in the sites with which their names begin, such as eu1.
type scopeCluster struct {
	*enginetest.Cluster

	t *testing.T
	// script is what every Redis script does.
	script func(call func(command string) string)
}

// runInSites starts the nodes, of which those that end in "d" have a disk, and creates the table.
func runInSites(t *testing.T, names string, o kv.TableOptions, test func(c *scopeCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &scopeCluster{Cluster: enginetest.NewCluster(t, 1), t: t}
		for name := range strings.FieldsSeq(names) {
			require.NoError(t, c.start(name).AwaitReady(t.Context()))
		}
		first := c.Node(c.Names()[0])
		if module, ok := map[string]string{"counter": "latest", "sum": "sum"}[o.Handler]; ok {
			_, err := first.InstallPlugin(t.Context(), o.Handler, []byte(module), kv.Limits{})
			require.NoError(t, err)
		}
		_, err := first.CreateTable(t.Context(), "carts", o)
		require.NoError(t, err)
		c.Pass(3 * time.Second)
		test(c)
	})
}

func (c *scopeCluster) start(name string) *enginetest.Node {
	return c.Start(name, func(cfg *engine.Config) {
		if cfg.Site, cfg.HTTP, cfg.Scripts = name[:2], name+":80", c; strings.HasSuffix(name, "d") {
			new(enginetest.Disk).Use(cfg)
		}
	})
}

// Run implements redis.Scripts.
func (c *scopeCluster) Run(out *resp.Writer, _ []byte, _, _ [][]byte, _ time.Time, call func([][]byte) ([]byte, error)) error {
	c.script(func(command string) string {
		var args [][]byte
		for word := range strings.FieldsSeq(command) {
			args = append(args, []byte(word))
		}
		encoded, _ := call(args)
		reply, _ := resp.ParseReply(encoded)
		return string(reply.Bytes)
	})
	out.OK()
	return nil
}

func (c *scopeCluster) cutLink() {
	sides := map[bool][]string{}
	for _, name := range c.Names() {
		sides[name < "us"] = append(sides[name < "us"], name)
	}
	c.Net().Cut(sides[true], sides[false])
}

func (c *scopeCluster) put(at, value string, opts ...kv.WriteOption) error {
	return tryPut(c.t.Context(), c.Node(at), "k", value, opts...)
}

func (c *scopeCluster) siblings(at string) (values []string) {
	for _, v := range get(c.t, c.Node(at), "k").Siblings {
		values = append(values, string(v.Value))
	}
	return values
}

func (c *scopeCluster) batch(at string, b redis.Batch, command string) (r redis.Result) {
	b.Commands = resp.AppendCommand(nil, strings.Fields(command)...)
	require.NoError(c.t, engine.RedisTables(c.Node(at).Engine).Run(c.t.Context(), "carts", &b, &r))
	return r
}

func (c *scopeCluster) command(at, command string) string {
	reply, _ := resp.ParseReply(c.batch(at, redis.Batch{Writes: true}, command).Replies)
	return string(reply.Bytes)
}

// withoutWaiting fails if do lets virtual time pass, as waiting for a silent member would.
func (c *scopeCluster) withoutWaiting(do func()) {
	began := time.Now()
	do()
	require.Zero(c.t, time.Since(began))
}

func TestLevelsOfScopeSiteCountOnlyThatSite(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 eu2 eu3 us1 us2", kv.TableOptions{Scope: kv.SiteScope}, func(c *scopeCluster) {
		c.cutLink()
		for range 2 { // before the sites notice the cut, and after
			c.withoutWaiting(func() {
				for _, level := range kv.AckLevels() {
					require.NoError(c.t, c.put("eu1", "eu "+string(level), kv.WithAck(level)))
					require.NoError(c.t, c.put("us1", "us "+string(level), kv.WithAck(level)))
				}
			})
			require.Equal(c.t, []string{"us all"}, c.siblings("us2"))
			c.Pass(10 * time.Second)
		}
		c.Converge()
		c.Crash("us2")
		require.ErrorIs(c.t, c.put("us1", "unconfirmed", kv.WithAck(kv.AckQuorum)), kv.ErrNotAcknowledged)
		for _, level := range []kv.AckLevel{kv.AckOne, kv.AckQuorum, kv.AckRemote} {
			err := c.put("us1", "refused", kv.WithAck(level))
			require.ErrorIs(c.t, err, kv.ErrNoQuorum)
			require.ErrorContains(c.t, err, "only the members of site us count")
		}
	})
}

func TestSiteAloneChangesNoLevel(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 eu2 us1", kv.TableOptions{Ack: kv.AckQuorum}, func(c *scopeCluster) {
		c.cutLink()
		c.Pass(10 * time.Second)
		require.NoError(c.t, c.put("eu1", "v"))
		require.ErrorIs(c.t, c.put("us1", "v"), kv.ErrNoQuorum)
	})
}

func TestLevelRemoteNeedsAnotherSite(t *testing.T) {
	t.Parallel()
	for _, scope := range []kv.Scope{kv.ClusterScope, kv.SiteScope} {
		runInSites(t, "eu1 eu2 us1", kv.TableOptions{Scope: scope, Ack: kv.AckRemote}, func(c *scopeCluster) {
			require.NoError(c.t, c.put("eu1", "1"))
			require.Equal(c.t, []string{"1"}, c.siblings("us1"))
			c.cutLink()
			require.ErrorIs(c.t, c.put("eu1", "2"), kv.ErrNotAcknowledged)
			c.Pass(10 * time.Second)
			require.ErrorIs(c.t, c.put("eu1", "3"), kv.ErrNoQuorum)
			require.Equal(c.t, []string{"2"}, c.siblings("eu1"))
		})
	}
}

func TestLevelRemoteOnDiskNeedsADiskInAnotherSite(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1d eu2d us1", kv.TableOptions{Storage: kv.OnDisk, Ack: kv.AckRemote}, func(c *scopeCluster) {
		require.ErrorIs(c.t, c.put("eu1d", "v"), kv.ErrNoQuorum)
		require.ErrorIs(c.t, c.put("us1", "v"), kv.ErrNoQuorum, "its own memory is not a second copy on disk")
		require.NoError(c.t, c.start("us2d").AwaitReady(c.t.Context()))
		c.Pass(time.Second)
		require.NoError(c.t, c.put("us1", "v"))
		c.Net().Cut([]string{"us2d"}, []string{"eu1d", "eu2d", "us1"})
		require.ErrorIs(c.t, c.put("eu1d", "w"), kv.ErrNotAcknowledged)
	})
}

func TestSiteOptionsAreRefusedWhereTheyCannotWork(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 us1", kv.TableOptions{Local: true}, func(c *scopeCluster) {
		require.ErrorIs(c.t, c.put("eu1", "v", kv.WithAck(kv.AckRemote)), kv.ErrUnsupported)
		_, err := c.Node("eu1").AlterTable(c.t.Context(), "carts", kv.TableOptions{Scope: kv.SiteScope})
		require.ErrorIs(c.t, err, kv.ErrBadOption)
	})
}

func TestScopeIsAlteredAndRestored(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 eu2 us1 us2", kv.TableOptions{}, func(c *scopeCluster) {
		for _, scope := range []kv.Scope{kv.SiteScope, kv.ClusterScope, kv.SiteScope} {
			_, err := c.Node("us1").AlterTable(c.t.Context(), "carts", kv.TableOptions{Scope: scope})
			require.NoError(c.t, err)
			for i := range 8 {
				home := func(at string) string { return engine.HomeOf(c.Node(at).Engine, "carts", strconv.Itoa(i)).String() }
				require.Equal(c.t, home("eu1"), home("eu2"))
				require.Equal(c.t, home("us1"), home("us2"))
				require.Equal(c.t, scope == kv.ClusterScope, home("eu1") == home("us1"))
			}
		}
		backup, other := backUp(c.t, c.Node("eu1")), fresh(c.t, 2)
		restore(c.t, other, backup)
		require.Equal(c.t, kv.SiteScope, info(c.t, other, "carts").Options.Scope)
	})
}

func TestHandoffsAskOnlyTheOwnSite(t *testing.T) {
	t.Parallel()
	for _, o := range []kv.TableOptions{{Handler: "counter"}, {Type: kv.Redis}} {
		o.Scope = kv.SiteScope
		runInSites(t, "eu1 eu2 us1 us2", o, func(c *scopeCluster) {
			c.cutLink()
			c.Restart("eu2")
			c.Restart("us2")
			c.Await("the nodes are back", func() bool { return c.Node("eu2").Ready() && c.Node("us2").Ready() })
			c.Converge()
			c.cutLink()
			c.withoutWaiting(func() {
				for i, name := range c.Names() {
					counted, err := c.Node(name).Incr(c.t.Context(), "carts", "k", 1)
					require.NoError(c.t, err)
					require.Equal(c.t, int64(i%2+1), counted.Number)
				}
			})
			c.Converge()
			counted, err := c.Node("eu1").Incr(c.t.Context(), "carts", "k", 1)
			require.NoError(c.t, err)
			require.Equal(c.t, int64(5), counted.Number)
		})
	}
}

// updateDuring runs an update at eu1 that writes the value "mine", and calls meanwhile during its first run.
func (c *scopeCluster) updateDuring(meanwhile func()) (runs int) {
	_, err := c.Node("eu1").Update(c.t.Context(), "carts", "k", func(kv.Entry) ([]byte, error) {
		if runs++; runs == 1 {
			meanwhile()
			c.Pass(time.Millisecond)
		}
		return []byte("mine"), nil
	})
	require.NoError(c.t, err)
	return runs
}

func TestUpdateRunsAgainOnlyForItsOwnSite(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 eu2 us1", kv.TableOptions{Scope: kv.SiteScope}, func(c *scopeCluster) {
		putAt := func(at, value string) {
			require.NoError(c.t, c.put(at, value))
			c.Pass(time.Millisecond)
		}
		deleteAt := func(at string) {
			_, err := c.Node(at).Delete(c.t.Context(), "carts", []string{"k"})
			require.NoError(c.t, err)
		}
		require.Equal(c.t, 1, c.updateDuring(func() { putAt("us1", "created") }))
		require.ElementsMatch(c.t, []string{"created", "mine"}, c.siblings("eu2"))
		require.Equal(c.t, 1, c.updateDuring(func() { putAt("us1", "theirs") }))
		require.ElementsMatch(c.t, []string{"theirs", "mine"}, c.siblings("eu2"))
		require.Equal(c.t, 1, c.updateDuring(func() { deleteAt("us1") }))
		require.Equal(c.t, 2, c.updateDuring(func() { putAt("eu2", "ours") }))
		require.Equal(c.t, 2, c.updateDuring(func() { deleteAt("eu2") }))
		require.Equal(c.t, 2, c.updateDuring(func() { putAt("eu2", "ours"); putAt("us1", "over ours") }))
		require.Equal(c.t, 2, c.updateDuring(func() { putAt("eu2", "ours"); putAt("us1", "collected"); c.Pass(20 * time.Second) }))
		require.Equal(c.t, []string{"mine"}, c.siblings("eu2"))

		read := token(c.t, c.Node("eu1"), "carts", "k")
		putAt("us1", "theirs")
		require.ErrorIs(c.t, c.put("eu1", "late", kv.IfUnchanged(read)), kv.ErrConflict)
	})
}

func TestUpdateOfAThreeWayTableCountsBesideAnotherSite(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 eu2 us1", kv.TableOptions{Scope: kv.SiteScope, Handler: "sum"}, func(c *scopeCluster) {
		runs := 0
		add := func(at string, by int, meanwhile func()) {
			_, err := c.Node(at).Update(c.t.Context(), "carts", "k", func(e kv.Entry) ([]byte, error) {
				runs++
				meanwhile()
				c.Pass(time.Millisecond)
				n, _ := strconv.Atoi(string(e.Value))
				return []byte(strconv.Itoa(n + by)), nil
			})
			require.NoError(c.t, err)
			c.Pass(time.Millisecond)
		}
		for _, at := range []string{"eu1", "eu2", "eu1", "eu2"} { // on no version, and then on siblings
			add(at, 1, func() { add("us1", 100, func() {}) })
		}
		for _, at := range []string{"eu1", "eu2"} { // on one version
			add("us1", 100, func() {})
			add(at, 1, func() { add("us1", 100, func() {}) })
		}
		require.Equal(c.t, 14, runs)
		everywhere(c.t, c.Cluster, "k", "806")

		early := get(c.t, c.Node("us1"), "k")
		add("us1", 100, func() {})
		add("eu1", 1, func() { require.NoError(c.t, c.put("us1", "1806", kv.WithContext(early.Context))) }) // adds a sibling
		require.Equal(c.t, 16, runs)
		everywhere(c.t, c.Cluster, "k", "1907")
	})
}

func TestRedisBatchRunsOnceWhateverAnotherSiteDoes(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 us1 us2", kv.TableOptions{Scope: kv.SiteScope, Type: kv.Redis}, func(c *scopeCluster) {
		require.Equal(c.t, "1", c.command("eu1", "INCR k"))
		for _, meanwhile := range []func(){
			func() { c.command("us1", "INCRBY k 100") },
			func() { // a lost frame
				c.cutLink()
				c.command("us1", "INCRBY k 100")
				c.Net().Heal()
				c.command("us1", "INCRBY k 100")
			},
			func() { c.Crash("us2"); c.Pass(10 * time.Second) },
		} {
			runs := 0
			c.script = func(call func(string) string) {
				if call("INCR k"); runs == 0 {
					meanwhile()
					c.Pass(time.Millisecond)
				}
				runs++
			}
			c.command("eu1", "EVAL script 0")
			require.Equal(c.t, 1, runs)
		}
		c.Converge()
		everywhere(c.t, c.Cluster, "k", "304")
	})
}

func TestRedisHotKeyDoesNotWaitForAFlappingLink(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 eu2 us1 us2", kv.TableOptions{Scope: kv.SiteScope, Type: kv.Redis}, func(c *scopeCluster) {
		const delay = 5 * time.Millisecond
		c.Net().SetFaults(bus.Faults{Delay: delay})
		var seen sync.Map
		var total atomic.Int64
		count := func(d time.Duration) {
			end := time.Now().Add(d)
			require.NoError(c.t, errors.Join(together(c.Cluster, 4, func(_ int, n *enginetest.Node) error {
				for began := time.Now(); began.Before(end); began = time.Now() {
					var r redis.Result
					b := redis.Batch{Commands: resp.AppendCommand(nil, "INCR", "k"), Writes: true}
					err := engine.RedisTables(n.Engine).Run(c.t.Context(), "carts", &b, &r)
					_, isRepeated := seen.LoadOrStore(n.Name[:2]+string(r.Replies), true)
					if total.Add(1); err != nil || isRepeated || time.Since(began) > 6*delay { // forwarding, a handoff, and an ack
						return fmt.Errorf("%s got %q after %v, repeated %v: %w", n.Name, r.Replies, time.Since(began), isRepeated, err)
					}
				}
				return nil
			})...))
		}
		for _, down := range []time.Duration{100 * time.Millisecond, 2500 * time.Millisecond} {
			c.cutLink()
			count(down)
			c.Net().Heal()
			count(600 * time.Millisecond)
		}
		c.Converge()
		require.Positive(c.t, c.Count(engine.EventMemberDown))
		require.LessOrEqual(c.t, len(c.siblings("eu1")), 2)
		everywhere(c.t, c.Cluster, "k", strconv.FormatInt(total.Load(), 10))
	})
}

func TestWatchFailsOnAChangeFromAnotherSite(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 us1", kv.TableOptions{Scope: kv.SiteScope, Type: kv.Redis}, func(c *scopeCluster) {
		c.command("eu1", "SET k 1")
		exec := redis.Batch{Writes: true, IsTransaction: true, Watches: c.batch("eu1", redis.Batch{}, "WATCH k").Watches}
		c.batch("eu1", exec, "SET before yes")
		c.command("us1", "SET k 2")
		c.Converge()
		c.batch("eu1", exec, "SET after yes")
		require.Equal(c.t, []string{"yes", ""}, []string{c.command("eu1", "GET before"), c.command("eu1", "GET after")})
	})
}

func TestIncrOfScopeSiteNeedsTheCounterHandler(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 us1", kv.TableOptions{Scope: kv.SiteScope}, func(c *scopeCluster) {
		_, err := c.Node("eu1").Incr(c.t.Context(), "carts", "k", 1)
		require.ErrorIs(c.t, err, kv.ErrUnsupported)
		require.ErrorContains(c.t, err, "--scope site --handler counter")
	})
}

func TestMergesOfCountersAreOnlyCounted(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 us1", kv.TableOptions{Scope: kv.SiteScope, Handler: "counter"}, func(c *scopeCluster) {
		c.cutLink()
		for _, name := range c.Names() {
			_, err := c.Node(name).Incr(c.t.Context(), "carts", "k", 1)
			require.NoError(c.t, err)
		}
		c.Pass(10 * time.Second)
		c.Converge()
		c.Pass(5 * time.Second)
		require.Equal(c.t, kv.Resolved, get(c.t, c.Node("eu1"), "k").State)
		require.Equal(c.t, uint64(1), info(c.t, c.Node("eu1"), "carts").Counts.RoutineMerges)
		require.NoError(c.t, c.put("eu1", "0"))
		conflicts, err := c.Node("eu1").Conflicts(c.t.Context())
		require.NoError(c.t, err)
		require.Empty(c.t, conflicts)
		require.Zero(c.t, c.Count(engine.EventConflict)+c.Count(engine.EventResolved))

		c.cutLink()
		require.NoError(c.t, c.put("eu1", "not a counter"))
		require.NoError(c.t, c.put("us1", "1"))
		c.Converge()
		require.Positive(c.t, c.Count(engine.EventConflict))
	})
}

func TestRequestsAreForwardedToTheOwnSiteFirst(t *testing.T) {
	t.Parallel()
	runInSites(t, "eu1 us1 us2", kv.TableOptions{}, func(c *scopeCluster) {
		for name, want := range map[string]string{"us1": "us2:80", "eu1": "us1:80"} {
			addr, _ := c.Node(name).ReadyPeer()
			require.Equal(c.t, want, addr)
		}
	})
}

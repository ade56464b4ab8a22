package main

// The cores and devices of the benchmarks in devices_test.go.

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus/links"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

const (
	// shopTable is a three-way table on disk. Its values are those of orderLine, and their quantities are summed.
	shopTable = "orders"
	// The ends of the link between the device process and the first core.
	deviceEnd, coreEnd = "device", "core"
	// deviceTimeout is how long a device may take to catch up.
	deviceTimeout = 10 * time.Minute
)

// order is a value of shopTable.
type order struct {
	Article   string `json:"article"`
	Quantity  int    `json:"quantity"`
	Price     int    `json:"price"`
	Currency  string `json:"currency"`
	State     string `json:"state"`
	Warehouse string `json:"warehouse"`
}

// shopStore is a core or a device.
type shopStore interface {
	Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error]
	Modify(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error)
}

// devicesCluster has numCores processes with data directories, and a user for each shop.
type devicesCluster struct {
	*sitesCluster

	cores  []kvnode.Config
	tokens []string // by shop
	random *rand.Rand

	mu sync.Mutex // guards want while edits run
	// want is what shopTable must contain once all writes are delivered.
	want map[string]order
}

// newDevicesCluster starts the cores. Each shop may write the keys with its prefix, or all if that is empty.
func newDevicesCluster(b *testing.B, prefixes ...string) *devicesCluster {
	b.Helper()
	s := &site{dir: b.TempDir(), Programs: programs{KVNode: *contentProgram}}
	c := &devicesCluster{
		sitesCluster: &sitesCluster{kvnodeCluster: &kvnodeCluster{site: s}, b: b, links: links.New()},
		random:       rand.New(rand.NewPCG(1, 2)), want: map[string]order{},
	}
	b.Cleanup(c.links.Close)
	b.Cleanup(s.close)
	b.ReportMetric(0, "ns/op") // hides it
	adminToken := c.addUsers(prefixes)
	for i := range numCores {
		addr, route, err := s.ports.reservePair()
		require.NoError(b, err)
		client, err := rest.NewClientWith(rest.ClientConfig{Addrs: []string{addr}, Token: adminToken})
		require.NoError(b, err)
		name := fmt.Sprint("core", i)
		c.cores = append(c.cores, kvnode.Config{Name: name, HTTP: addr, Route: route, Join: c.routes, DataDir: filepath.Join(s.dir, name)})
		c.routes, c.clients = append(c.routes, route), append(c.clients, client)
	}
	c.startCores()
	_, err := c.clients[0].CreateTable(b.Context(), shopTable, kv.TableOptions{
		Type: kv.OrderedSet, Storage: kv.OnDisk, Ack: kv.AckQuorum, Handler: "json-merge", HandlerConfig: new(`{"/quantity":"sum"}`),
	})
	require.NoError(b, err)
	c.await(c.isEqual)
	return c
}

func (c *devicesCluster) addUsers(prefixes []string) (adminToken string) {
	adminToken, hash := access.NewToken()
	file := access.File{Users: []*access.User{{Name: "office", Tokens: []string{hash}, Admin: []string{"*"}}}}
	for i, prefix := range prefixes {
		right := shopTable
		if prefix != "" {
			right += ":" + prefix
		}
		token, hash := access.NewToken()
		file.Users = append(file.Users, &access.User{Name: fmt.Sprint("shop", i), Tokens: []string{hash}, Write: []string{right}})
		c.tokens = append(c.tokens, token)
	}
	encoded, err := file.Encode()
	require.NoError(c.b, err)
	c.flags = []string{"--users", c.writeFile("users.yaml", encoded), "--cluster-secret-file", c.writeFile("secret", []byte("the secret of a cluster in a benchmark"))}
	return adminToken
}

func (c *devicesCluster) writeFile(name string, content []byte) (path string) {
	path = filepath.Join(c.site.dir, name)
	require.NoError(c.b, os.WriteFile(path, content, 0o600))
	return path
}

func (c *devicesCluster) startCores() {
	for _, cfg := range c.cores {
		require.NoError(c.b, c.start(c.b.Context(), cfg))
	}
	c.await(c.whole)
}

// stopAll stops the cores and the device process gracefully.
func (c *devicesCluster) stopAll() {
	for _, p := range c.site.servers {
		require.NoError(c.b, p.cmd.Process.Signal(syscall.SIGTERM))
		<-p.done
	}
	c.site.servers = nil
}

// startDevice starts the process of the first shop's device, and waits until it is ready.
func (c *devicesCluster) startDevice() *rest.Client {
	addr, err := c.site.ports.reserve()
	require.NoError(c.b, err)
	via, err := c.links.Via(deviceEnd, coreEnd)
	require.NoError(c.b, err)
	require.NoError(c.b, c.site.serve(c.b.Context(), addr, c.site.Programs.KVNode, "start", "--name", "shop0", "--http", addr, "--follow", via,
		"--insecure", "--follow-token-file", c.writeFile("token", []byte(c.tokens[0])), "--data", filepath.Join(c.site.dir, "shop0")))
	client, err := rest.NewClient(addr)
	require.NoError(c.b, err)
	c.await(func(ctx context.Context) error {
		status, err := client.Status(ctx)
		if err == nil && !status.Ready {
			err = fmt.Errorf("the device is not ready: %s", status.ReadReplica.Problem)
		}
		return err
	})
	return client
}

// openDevice opens a shop's device in this process. It is the real code, but for its disk.
func (c *devicesCluster) openDevice(shop int) *readreplica.Replica {
	cfg := readreplica.Config{Name: fmt.Sprint("shop", shop), Cores: []string{c.cores[shop%numCores].HTTP}, Tables: []string{"*"}, Token: c.tokens[shop]}
	device.Attach(&cfg, device.Config{Queue: unstoredQueue{}, Copy: unstoredCopy{}})
	d, err := readreplica.Open(cfg)
	require.NoError(c.b, err)
	c.b.Cleanup(d.Close)
	return d
}

// unstoredQueue and unstoredCopy discard their records, which a device reads only when it starts.
type (
	unstoredQueue struct{}
	unstoredCopy  struct{}
)

func (unstoredQueue) Load() ([]queue.Record, error)           { return nil, nil }
func (unstoredQueue) Commit([]queue.Record) error             { return nil }
func (unstoredQueue) CheckRoom() error                        { return nil }
func (unstoredCopy) Load(func(_, _ []byte) error) error       { return nil }
func (unstoredCopy) LoadHidden(func(_, _ []byte) error) error { return nil }
func (unstoredCopy) Commit([]follower.Op) error               { return nil }

func (c *devicesCluster) connect() { c.links.Attach(coreEnd, c.cores[0].HTTP) }

func (c *devicesCluster) disconnect() {
	c.links.Attach(coreEnd, "")
	c.resetLink()
}

func (c *devicesCluster) resetLink() { c.links.Reset([]string{deviceEnd}, []string{coreEnd}) }

// slowDown gives the link 50 kbit/s in each direction, and a round-trip time of 600 ms.
func (c *devicesCluster) slowDown() {
	c.links.Limit(50_000 / 8)
	c.links.Delay(600*time.Millisecond, 0, []string{deviceEnd}, []string{coreEnd})
}

// trafficOf returns the TCP payload that the device process sends and receives during work.
func (c *devicesCluster) trafficOf(work func()) (up, down float64) {
	sent := func(from, to string) float64 { return float64(c.links.Sent([]string{from}, []string{to})) }
	up, down = sent(deviceEnd, coreEnd), sent(coreEnd, deviceEnd)
	work()
	return sent(deviceEnd, coreEnd) - up, sent(coreEnd, deviceEnd) - down
}

// create writes new keys at a core, and waits until all cores have them.
func (c *devicesCluster) create(keys []string) {
	for chunk := range slices.Chunk(keys, fillBatch) {
		batch := make([]kv.KV, len(chunk))
		for i, key := range chunk {
			batch[i] = kv.KV{Key: key, Value: []byte(orderLine(c.random))}
			var o order
			require.NoError(c.b, json.Unmarshal(batch[i].Value, &o))
			c.want[key] = o
		}
		c.put(shopTable, batch)
	}
	c.await(c.isEqual)
}

// add adds to the quantity of a key.
func (c *devicesCluster) add(at shopStore, key string, n int) error {
	return c.edit(at, key, func(o *order) { o.Quantity += n })
}

func (c *devicesCluster) edit(at shopStore, key string, change func(*order)) error {
	_, err := at.Modify(c.b.Context(), shopTable, key, func(e kv.Entry) ([]byte, error) {
		var o order
		if err := json.Unmarshal(e.Value, &o); err != nil {
			return nil, fmt.Errorf("%s is %s (%s): %w", key, e.State, e.Reason, err)
		}
		change(&o)
		return json.Marshal(o)
	})
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.want[key]
	change(&o)
	c.want[key] = o
	return nil
}

// addToEach adds to the quantities of keys, with several clients at a time.
func (c *devicesCluster) addToEach(at shopStore, keys []string, n int) {
	var g errgroup.Group
	g.SetLimit(8)
	for _, key := range keys {
		g.Go(func() error { return c.add(at, key, n) })
	}
	require.NoError(c.b, g.Wait())
}

// editOffline creates keys, and returns a device process that is offline and has a pending edit of each.
// A tenth of them have been edited at a core meanwhile.
func (c *devicesCluster) editOffline(keys []string) *rest.Client {
	c.create(keys)
	c.connect()
	d := c.startDevice()
	c.deliver(d)
	c.disconnect()
	c.addToEach(d, keys, -1)
	c.addToEach(c.clients[0], keys[:len(keys)/10], 100)
	status, err := d.Status(c.b.Context())
	require.NoError(c.b, err)
	require.Equal(c.b, len(keys), status.ReadReplica.Pending.Writes)
	return d
}

// deliver waits until a device's writes are delivered, and its copy is current.
func (c *devicesCluster) deliver(d kv.Device) {
	ctx, cancel := context.WithTimeout(c.b.Context(), deviceTimeout)
	defer cancel()
	require.NoError(c.b, d.AwaitPending(ctx))
}

func (c *devicesCluster) processorTime(pids []int) time.Duration {
	used, err := processorTime(pids...)
	require.NoError(c.b, err)
	return used
}

// check succeeds if a store has exactly the expected keys with a prefix, and none of them is pending.
func (c *devicesCluster) check(ctx context.Context, at shopStore, prefix string) error {
	missing := 0
	for key := range c.want {
		if strings.HasPrefix(key, prefix) {
			missing++
		}
	}
	for e, err := range at.Match(ctx, shopTable, kv.Pattern{}) {
		if err != nil {
			return err
		}
		var o order
		if json.Unmarshal(e.Value, &o) != nil || o != c.want[e.Key] || e.Pending {
			return fmt.Errorf("%s is %.200s (%s, pending: %t), and should have the quantity %d", e.Key, e.Value, e.State, e.Pending, c.want[e.Key].Quantity)
		}
		missing--
	}
	if missing != 0 {
		return fmt.Errorf("%d keys are missing", missing)
	}
	return nil
}

// awaitData waits until check succeeds. It does not make a device connect or sync.
func (c *devicesCluster) awaitData(at shopStore, prefix string) {
	ctx, cancel := context.WithTimeout(c.b.Context(), deviceTimeout)
	defer cancel()
	require.NoError(c.b, c.site.await(ctx, func() error { return c.check(ctx, at, prefix) }))
}

func (c *devicesCluster) checkCores() {
	for _, client := range c.clients {
		c.await(func(ctx context.Context) error { return c.check(ctx, client, "") })
	}
}

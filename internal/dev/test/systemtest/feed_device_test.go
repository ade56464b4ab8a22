package systemtest_test

import (
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// payloadCounter counts the bytes that are written to it.
type payloadCounter struct{ atomic.Int64 }

func (c *payloadCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

// relayCounting returns the address of a relay to a node, which counts the bytes in both directions.
func relayCounting(t *testing.T, to string, payload *payloadCounter) string {
	t.Helper()
	listener := must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	var relays sync.WaitGroup
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(io.MultiWriter(payload, to), from)
		_ = errors.Join(to.Close(), from.Close())
	}
	relays.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if node, err := new(net.Dialer).DialContext(t.Context(), "tcp", to); err == nil {
				relays.Go(func() { pass(node, client) })
				relays.Go(func() { pass(client, node) })
			}
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		relays.Wait()
	})
	return listener.Addr().String()
}

func TestFeedOfADeviceFollowsItsPrefixesAndIsCheapWhenIdle(t *testing.T) {
	t.Parallel()
	ctx, cfg, shop := testContext(t), local(t, "a"), newTokenUser("shop", "write")
	granting := func(grant string) string {
		return usersText(newTokenUser("root", "admin"), tokenUser{line: strings.Replace(shop.line, "*", grant, 1)})
	}
	cfg.UsersFile = fileWith(t, granting("*:shop1/"))
	n := open(t, cfg)
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Type: kv.OrderedSet, Handler: "lww", Merge: kv.MergeThreeWay}))
	must(n.CreateTable(ctx, "secret", kv.TableOptions{Local: true}))
	setKey(t, n, "stock", "shop1/tea", "1")
	setKey(t, n, "stock", "shop2/tea", "2")
	require.Empty(t, feedClientOf(t, n, shop.token).open(t, feed.Request{Tables: feed.Selection{"*"}}).Sync(), "only devices may use prefixes")

	var payload payloadCounter
	client := must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{relayCounting(t, n.HTTPAddr(), &payload)}, Token: shop.token}))
	t.Cleanup(client.Close)
	client.MarkAsReplica()
	frames := must(client.OpenFeed(ctx, feed.Request{IsDevice: true, Tables: feed.Selection{"*"}}))
	t.Cleanup(func() { _ = frames.Close() })
	f, c := feedtest.NewReader(t, frames, func(id string, s feed.Sync) error {
		s.Report = feed.Report{DeviceID: strings.Repeat("a", 32), Pending: &kv.PendingSummary{}, LastFullCopy: kv.FullCopy{Table: "stock"}}
		return client.SyncFeed(ctx, id, s)
	}), feedtest.NewCopy("stock")
	f.CatchUp(c)
	require.Equal(t, []string{"shop1/tea=1"}, c.Lines())
	require.Equal(t, []string{"begin stock"}, feedtest.Lines(f.Frames[0]))
	rights := f.Frames[0].Sections[0].Access
	require.True(t, rights.AllowsOfflineWrites && slices.Equal(rights.Write.Prefixes, []string{"shop1/"}))

	const syncs = 10
	before := payload.Load()
	for range syncs {
		setKey(t, n, "stock", "shop2/tea", "3")
		require.Empty(t, f.Sync())
	}
	rate := float64(payload.Load()-before) / syncs / feed.DeviceSyncInterval.Seconds()
	t.Logf("idle: %.1f B/s", rate)
	require.Less(t, rate, 25.0, "the other half is for TLS and tokens")

	overwrite(t, cfg.UsersFile, granting("stock:shop2/"))
	must(n.Reload(ctx, cfg))
	setKey(t, n, "stock", "shop1/tea", "revoked")
	f.CatchUp(c)
	require.Equal(t, []string{"shop2/tea=3"}, c.Lines())
}

package systemtest_test

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// errorCounter counts the lines of a log that have the level error.
type errorCounter struct {
	slog.Handler

	n *atomic.Int64
}

func (errorCounter) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelError
}
func (c errorCounter) WithAttrs([]slog.Attr) slog.Handler { return c }

func (c errorCounter) Handle(context.Context, slog.Record) error {
	c.n.Add(1)
	return nil
}

func (d *shopDevice) problems() string {
	all := health.Check(health.Report{Status: must(d.client.Status(testContext(d.t)))}, nil)
	return strings.Join(all[0].Problems, "; ")
}

func TestADeviceThatIsRefusedSaysSo(t *testing.T) {
	t.Parallel()
	root, shop := newTokenUser("root", "admin"), withPrefix("shop", "stock:shop1/")
	cfg, foreign := local(t, "a"), local(t, "b")
	cfg.UsersFile, foreign.UsersFile, foreign.Cluster = fileWith(t, usersText(root, shop)), fileWith(t, usersText(root, shop)), "other"
	ctx, n := testContext(t), open(t, cfg)
	setUsers := func(users ...tokenUser) {
		overwrite(t, cfg.UsersFile, usersText(users...))
		must(n.Reload(ctx, cfg))
	}
	createStock(t, n, "shop1/tea")
	log := errorCounter{slog.DiscardHandler, new(atomic.Int64)}
	d := openDevice(t, n, kvnode.ReplicaConfig{FollowToken: shop.token, Logger: slog.New(log)})
	portal := func(w http.ResponseWriter, _ *http.Request) bool {
		_, _ = io.WriteString(w, "<html>Log in first</html>")
		return true
	}
	for i, c := range []struct {
		cause   string
		prepare func() *kvnode.Node
	}{
		{"--follow-token-file", func() *kvnode.Node { setUsers(root); return n }},
		{"delete the folder copy", func() *kvnode.Node { return open(t, foreign) }},
		{"captive portal", func() *kvnode.Node { d.link.intercept.Store(&portal); return n }},
	} {
		d.disconnect()
		d.sell("shop1/tea", 1)
		require.Empty(t, d.problems(), "being offline is normal")
		core := c.prepare()
		for range 2 {
			err := d.deliverTo(core)
			require.ErrorIs(t, err, kv.ErrBlocked)
			require.ErrorContains(t, err, c.cause)
		}
		require.Contains(t, d.problems(), c.cause)
		require.Contains(t, must(d.client.Pending(ctx))[0].Message, c.cause)
		require.ErrorContains(t, errOf(d.Incr(ctx, "stock", "shop1/tea", 1)), c.cause)
		await(t, func() bool { return log.n.Load() > int64(i) })

		d.link.core.Store(n)
		d.link.intercept.Store(nil)
		setUsers(root, shop)
		await(t, func() bool { return d.deliverTo(n) == nil })
		require.Empty(t, d.problems())
		require.EqualValues(t, i+1, log.n.Load(), "it is logged once")
	}
	awaitStock(t, "shop1/tea", 7, n, d)
}

func TestADevicesCopyIsCurrentOnlyWithItsCurrentRights(t *testing.T) {
	t.Parallel()
	root, shop := newTokenUser("root", "admin"), withPrefix("shop", "stock:shop1/")
	cfg := local(t, "a")
	cfg.UsersFile = fileWith(t, usersText(root, shop))
	ctx, n := testContext(t), open(t, cfg)
	createStock(t, n, "shop1/tea", "shop2/tea")
	d := openDevice(t, n, kvnode.ReplicaConfig{FollowToken: shop.token})
	grant := func(right string) {
		overwrite(t, cfg.UsersFile, usersText(root, tokenUser{line: strings.Replace(shop.line, "stock:shop1/", right, 1)}))
		must(n.Reload(ctx, cfg))
		require.NoError(t, d.AwaitPending(ctx))
	}
	grant("stock:shop2/")
	require.Equal(t, `shop2/tea={"n":10}`, pairsOf(d.Match(ctx, "stock", kv.Pattern{})))
	grant("other:shop2/")
	require.ErrorIs(t, errOf(d.Get(ctx, "stock", "shop2/tea")), access.ErrForbidden)
	require.ErrorContains(t, errOf(d.client.Put(ctx, "stock", oneKey("shop2/tea", "{}"))), "grant it that right")
	d.disconnect()
	require.ErrorContains(t, errOf(d.Put(ctx, "stock", oneKey("shop2/tea", "{}"))), "grant it that right")
}

func TestAWriteThatIsTooLargeForAProxyIsBlocked(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea")
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	limit := func(w http.ResponseWriter, r *http.Request) bool {
		if r.ContentLength > 5000 {
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		}
		return r.ContentLength > 5000
	}
	d.link.intercept.Store(&limit)
	incompressible := make([]byte, 10_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(incompressible) // it never fails
	must(d.Put(ctx, "stock", oneKey("large", string(incompressible))))
	d.sell("tea", 3)

	err := d.deliverTo(n)
	require.ErrorIs(t, err, kv.ErrBlocked)
	require.ErrorContains(t, err, "413")
	awaitStock(t, "tea", 7, n, d)
	require.Equal(t, "large:too_large", d.pending())
	d.link.intercept.Store(nil)
	await(t, func() bool { return d.deliverTo(n) == nil })

	d.disconnect()
	d.sell("tea", 1)
	require.NoError(t, n.DropTable(ctx, "stock"))
	must(n.CreateTable(ctx, "other", kv.TableOptions{}))
	require.Equal(t, 1, strings.Count(d.deliverTo(n).Error(), "create it"), "the message has one remedy")
}

package systemtest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// tablesOfEveryKind returns a table for each kind, and for each level that needs other members.
func tablesOfEveryKind() map[string]kv.TableOptions {
	return map[string]kv.TableOptions{
		"all": {Storage: kv.OnDisk}, "one": {Ack: kv.AckOne}, "quorum": {Ack: kv.AckQuorum, Storage: kv.OnDisk}, "remote": {Ack: kv.AckRemote},
		"site-one":    {Scope: kv.SiteScope, Ack: kv.AckOne},
		"site-quorum": {Scope: kv.SiteScope, Ack: kv.AckQuorum, Storage: kv.OnDisk},
		"site-remote": {Scope: kv.SiteScope, Ack: kv.AckRemote, Storage: kv.OnDisk},
		"site-redis":  {Scope: kv.SiteScope, Type: kv.Redis},
		"local":       {Local: true}, "owned": {Owned: "1h"}, "one-copy": {Copies: 1}, "two-copies": {Copies: 2},
		"strong": {Consistency: kv.Strong}, "sharded": sharded(kv.ShardPolicy{Max: 2}),
	}
}

// siteLoss is a cluster whose site a is destroyed. The first letter of a node's name is its site.
type siteLoss struct {
	*kvnode.Lab

	lost, left []string
	metrics    *prometheus.Registry // of the first lost node
}

func TestHealthForetellsWhatTheLossOfASiteDoes(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	for _, c := range []struct{ lost, left, voters, atRisk string }{
		{"a1 a2", "b1 c1", "a1 b1 c1", "one-copy quorum remote site-one"},
		{"a1 a2", "b1", "a1 a2 b1", "one one-copy quorum remote sharded site-one site-remote strong"},
		{"a1", "b1 b2", "a1 b1 b2", "one-copy remote site-remote"},
	} {
		t.Run(c.lost+" of "+c.lost+" "+c.left, func(t *testing.T) {
			t.Parallel()
			l := startSiteLoss(t, strings.Fields(c.lost), strings.Fields(c.left), strings.Fields(c.voters))
			atRisk := strings.Fields(c.atRisk)
			retryUntil(t, nil, func() error { return l.checkForecast(t, atRisk) })
			acknowledged := l.destroyUnderLoad(t)

			names := slices.Sorted(maps.Keys(tablesOfEveryKind()))
			require.NoError(t, atOnce(len(names), func(i int) error { return l.checkTable(testContext(t), names[i], slices.Contains(atRisk, names[i])) }))
			for table, keys := range acknowledged {
				for _, key := range keys {
					retryUntil(t, nil, func() error { return hasValueOf(t.Context(), l.Node(l.left[0]), table, key) })
				}
			}
		})
	}
}

func startSiteLoss(t *testing.T, lost, left, voters []string) siteLoss {
	t.Helper()
	ctx, l := testContext(t), siteLoss{lost: lost, left: left, metrics: prometheus.NewRegistry()}
	l.Lab = lab(t, func(cfg *kvnode.Config) {
		if cfg.Site, cfg.DataDir = cfg.Name[:1], t.TempDir(); cfg.Name == lost[0] {
			cfg.Metrics = l.metrics
		}
	}, slices.Concat(lost, left)...)
	first := l.Node(lost[0])
	retryUntil(t, nil, func() error { return errOf(first.CreateTable(ctx, "strong", tablesOfEveryKind()["strong"])) })
	retryUntil(t, nil, func() error { return first.SetVoters(ctx, voters) })
	for name, o := range tablesOfEveryKind() {
		retryUntil(t, nil, func() error { return errOf(first.CreateTable(ctx, name, o)) })
	}
	var nodes []*kvnode.Node
	for _, name := range slices.Concat(lost, left) {
		nodes = append(nodes, l.Node(name))
	}
	awaitConverged(t, nodes...)
	for table := range tablesOfEveryKind() {
		for _, key := range l.keysBefore(table) {
			retryUntil(t, nil, func() error { return putValueOf(ctx, l.Node(left[0]), table, key, kv.WithAck(levelBefore(table))) })
		}
	}
	awaitConverged(t, nodes...)
	return l
}

// levelBefore returns a level at which a table can be written at every site.
func levelBefore(table string) kv.AckLevel {
	if table == "site-one" {
		return kv.AckAll
	}
	return ""
}

// keysBefore returns the keys that a remaining node writes before the loss. A table with one copy has so
// many that some are in each site.
func (l siteLoss) keysBefore(table string) (keys []string) {
	for i := range 1 + 7*min(tablesOfEveryKind()[table].Copies, 1) {
		keys = append(keys, fmt.Sprintf("%s/%d", l.left[0], i))
	}
	return keys
}

func valueOfKey(table, key string) []byte { return noise(table+key, 10_000) }

func putValueOf(ctx context.Context, n *kvnode.Node, table, key string, opts ...kv.WriteOption) error {
	return errOf(n.Put(ctx, table, []kv.KV{{Key: key, Value: valueOfKey(table, key)}}, opts...))
}

func hasValueOf(ctx context.Context, n *kvnode.Node, table, key string) error {
	e, err := n.Get(ctx, table, key)
	if err == nil && !bytes.Equal(e.Value, valueOfKey(table, key)) {
		err = errors.New("it has another value")
	}
	if err != nil {
		return fmt.Errorf("get %s %s: %w", table, key, err)
	}
	return nil
}

// checkForecast fails unless all members are healthy, and health names exactly these tables.
func (l siteLoss) checkForecast(t *testing.T, atRisk []string) error {
	t.Helper()
	var answer struct {
		Members []struct {
			Health  string        `json:"health"`
			Without string        `json:"without"`
			Risks   []kv.SiteRisk `json:"risks"`
		} `json:"members"`
	}
	response := sendRaw(t, l.Node(l.left[0]), "GET /v1/cluster/health?without=a")
	require.Equal(t, http.StatusServiceUnavailable, response.status)
	require.NoError(t, json.Unmarshal([]byte(response.body), &answer))
	var named []string
	for _, m := range answer.Members {
		if m.Without == "" && m.Health != "healthy" {
			return errors.New(response.body)
		}
		for _, r := range slices.DeleteFunc(m.Risks, func(r kv.SiteRisk) bool { return r.Expected }) {
			named = append(named, r.Tables...)
		}
	}
	if slices.Sort(named); !slices.Equal(slices.Compact(named), atRisk) {
		return errors.New(response.body)
	}
	return nil
}

// destroyUnderLoad cuts the site off while it writes at the level remote behind a slow link, and stops its
// nodes. It returns the acknowledged keys by table.
func (l siteLoss) destroyUnderLoad(t *testing.T) map[string][]string {
	t.Helper()
	ctx, stop := context.WithCancel(testContext(t))
	defer stop()
	var mu sync.Mutex
	var writers sync.WaitGroup
	tables, acknowledged := []string{"all", "site-quorum", "site-redis", "two-copies"}, map[string][]string{}
	l.Delay(40*time.Millisecond, l.lost, l.left)
	for i, table := range tables {
		writers.Go(func() {
			for n, began := 0, time.Now(); ctx.Err() == nil; n++ {
				if putValueOf(ctx, l.Node(l.lost[i%len(l.lost)]), table, strconv.Itoa(n), kv.WithAck(kv.AckRemote)) != nil {
					pauseSince(began)
					continue
				}
				mu.Lock()
				acknowledged[table] = append(acknowledged[table], strconv.Itoa(n))
				mu.Unlock()
			}
		})
	}
	await(t, func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(acknowledged) == len(tables) && valueOf(gather(t, l.metrics)["kvnode_site_round_trip_seconds"], "b") > 0
	})
	l.Cut(l.lost, l.left)
	require.NoError(t, putValueOf(ctx, l.Node(l.lost[0]), "all", "unsent", kv.WithAck(kv.AckLocal)))
	await(t, func() bool { return valueOf(gather(t, l.metrics)["kvnode_site_lag_seconds"], "b") > 0 })
	require.Positive(t, valueOf(gather(t, l.metrics)["kvnode_site_sent_bytes_total"], "b"))
	require.Positive(t, valueOf(gather(t, l.metrics)["kvnode_site_received_bytes_total"], "b"))
	for _, name := range l.lost {
		for _, at := range l.left {
			awaitGone(t, l.Node(at), name)
		}
	}
	stop()
	writers.Wait()
	require.NoError(t, atOnce(len(l.lost), func(i int) error { return l.Node(l.lost[i]).Close(testContext(t)) }))
	require.ErrorIs(t, hasValueOf(t.Context(), l.Node(l.left[0]), "all", "unsent"), kv.ErrNotFound)
	return acknowledged
}

// checkTable checks that a table has lost data or refuses writes if it was at risk, and otherwise that it
// has all its keys and can be written at every remaining node.
func (l siteLoss) checkTable(ctx context.Context, table string, wasAtRisk bool) error {
	use := func(ctx context.Context) (err error) {
		for _, name := range l.left {
			err = errors.Join(err, putValueOf(ctx, l.Node(name), table, name+"/after"))
		}
		for _, key := range l.keysBefore(table) {
			err = errors.Join(err, hasValueOf(ctx, l.Node(l.left[0]), table, key))
		}
		return err
	}
	if !wasAtRisk {
		return whileUnavailable(ctx, func() error { return use(ctx) })
	}
	isStrong := tablesOfEveryKind()[table].Consistency == kv.Strong
	if isStrong { // it waits for a majority
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
	}
	if err := use(ctx); err == nil || !isStrong && !errors.Is(err, kv.ErrNoQuorum) && !errors.Is(err, kv.ErrContentUnavailable) {
		return fmt.Errorf("table %s was at risk, but using it gives: %w", table, err)
	}
	return nil
}

func TestSitesNameOnlyTheTablesThatTheUserMayRead(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), local(t, "a")
	root, reader := newTokenUser("root", "admin"), newTokenUser("reader", "read")
	reader.line = strings.Replace(reader.line, "'*'", "t", 1)
	cfg.Site, cfg.UsersFile = "eu", fileWith(t, usersText(root, reader))
	n := open(t, cfg)
	for _, table := range []string{"secret", "t"} {
		must(n.CreateTable(ctx, table, kv.TableOptions{Scope: kv.SiteScope, Ack: kv.AckOne}))
	}
	r := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, FollowToken: root.token})
	require.Equal(t, []string{"secret", "t"}, must(r.Sites(ctx))[0].Risks[0].Tables)
	for _, at := range []httpServer{n, r} {
		s := must(reader.at(t, at, "").Sites(ctx))[0]
		require.Equal(t, []any{"eu", false, []string{"t"}, []string{"t"}}, []any{s.Name, s.MayBeLost, s.Risks[0].Tables, s.Notes[0].Tables})
	}

	login := "Authorization: Bearer " + reader.token
	response := sendRaw(t, n, "GET /v1/cluster/health?without=eu", login)
	require.Equal(t, http.StatusServiceUnavailable, response.status)
	require.Contains(t, response.body, "not safe to lose site eu: table t: ")
	require.NotContains(t, response.body, "secret")
	for _, site := range []string{"", "us", "eu&without=eu"} {
		require.Equal(t, http.StatusBadRequest, sendRaw(t, n, "GET /v1/cluster/health?without="+site, login).status, site)
	}
	require.Contains(t, sendRaw(t, r, "GET /v1/cluster/health?without=eu", login).body, "ask a node")
}

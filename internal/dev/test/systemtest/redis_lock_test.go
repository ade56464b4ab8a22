package systemtest_test

import (
	"context"
	"fmt"
	"math"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestRedisLockOnAStrongTableIsLinearizableThroughCutsAndKills(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	c, history := startLockCluster(t, kv.Strong), &lockHistory{}
	retryUntil(t, nil, func() error { return c.running["a"].SetVoters(t.Context(), c.names) })
	ctx, cancel := context.WithCancel(t.Context())
	var users sync.WaitGroup
	stopUsers := func() {
		cancel()
		users.Wait()
	}
	defer stopUsers()
	for i := range 2 * len(c.names) {
		u := &lockUser{lockHistory: history, addr: c.resp[c.names[i/2]]}
		users.Go(func() { u.compete(ctx) })
	}
	for _, name := range c.names { // so one of the cuts isolates the leader, unless it has just changed
		history.awaitProgress(t)
		c.isolate(name)
		history.awaitProgress(t)
		c.links.Heal()
	}
	for _, victims := range [][]string{{"a"}, {"b"}, c.names} {
		history.awaitProgress(t)
		if c.kill(victims...); len(victims) == 1 {
			history.awaitProgress(t)
		}
		c.start(victims...)
	}
	history.awaitProgress(t)
	stopUsers()
	t.Logf("%d operations; the lock was taken %d times", len(history.operations), history.numTaken.Load())
	require.Equal(t, porcupine.Ok, history.check())
}

func TestRedisLockOnAnEventualTableHasTwoHoldersInANetworkSplit(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	c, history := startLockCluster(t, kv.Eventual), &lockHistory{}
	c.isolate("a")
	takeAt := func(name string) {
		u := &lockUser{lockHistory: history, addr: c.resp[name]}
		defer u.disconnect()
		for ctx := testContext(t); u.take(ctx) == ""; u.releaseIfGivenUp(ctx) {
			require.NoError(t, ctx.Err())
		}
	}
	takeAt("a")
	require.Equal(t, porcupine.Ok, history.check())
	takeAt("b")
	require.Equal(t, porcupine.Illegal, history.check())
}

// lockCluster is three child processes with the Redis table locks, whose routes can be cut.
type lockCluster struct {
	*shardProcesses

	names  []string
	links  *bus.Links
	resp   map[string]string
	fields map[string]map[string]any
}

func startLockCluster(t *testing.T, consistency kv.Consistency) *lockCluster {
	t.Helper()
	c := &lockCluster{
		shardProcesses: &shardProcesses{T: t, dir: t.TempDir(), running: map[string]childNode{}},
		names:          []string{"a", "b", "c"}, links: bus.NewLinks(), resp: map[string]string{}, fields: map[string]map[string]any{},
	}
	t.Cleanup(c.links.Close)
	for _, name := range c.names {
		var join []string
		for _, other := range c.others(name) {
			join = append(join, must(c.links.Via(name, other)))
		}
		route := porttest.Reserve(t)
		c.links.Attach(name, route)
		c.resp[name] = porttest.Reserve(t)
		c.fields[name] = map[string]any{
			"Name": name, "DataDir": filepath.Join(c.dir, name), "Join": join, "Route": route, "RESP": c.resp[name],
			"Advertise": porttest.Reserve(t), // nothing listens there, so no route bypasses the links
		}
	}
	c.start(c.names...)
	retryUntil(t, nil, func() error {
		return errOf(c.running["a"].CreateTable(t.Context(), "locks", kv.TableOptions{Type: kv.Redis, Consistency: consistency}))
	})
	for _, addr := range c.resp { // over HTTP, a peer would answer for a node that is not ready
		u := &lockUser{addr: addr}
		await(t, func() bool { return u.connect(t.Context()) })
		u.disconnect()
	}
	return c
}

func (c *lockCluster) start(names ...string) {
	for _, name := range names {
		n := startChildWith(c.T, c.fields[name])
		c.running[name] = n
		c.Cleanup(func() { _ = n.process.Kill() }) // which is quicker than a graceful stop
	}
}

func (c *lockCluster) others(name string) []string {
	return slices.DeleteFunc(slices.Clone(c.names), func(other string) bool { return other == name })
}

func (c *lockCluster) isolate(name string) { c.links.Cut([]string{name}, c.others(name)) }

// freeLock is the value of a lock without a holder.
const freeLock = "nil"

// lockSwap is an attempt to change the lock's value.
type lockSwap struct{ from, to string }

type lockOutcome int

const (
	lockSwapped lockOutcome = iota
	lockRefused
	lockInDoubt
)

// lockHistory is what the users of one lock have been told.
type lockHistory struct {
	// clock orders the calls and the replies.
	clock, numTaken atomic.Int64
	// givenUp has the tokens that anyone may release. That stands in for expiry, which the model lacks.
	givenUp sync.Map

	mu         sync.Mutex
	operations []porcupine.Operation
}

func (h *lockHistory) record(began int64, swap lockSwap, outcome lockOutcome) {
	op := porcupine.Operation{Call: began, Input: swap, Output: outcome, Return: h.clock.Add(1)}
	if outcome == lockInDoubt {
		op.Return = math.MaxInt64
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.operations = append(h.operations, op)
}

func (h *lockHistory) awaitProgress(t *testing.T) {
	t.Helper()
	goal := h.numTaken.Load() + 10
	await(t, func() bool { return h.numTaken.Load() >= goal })
}

// check leaves an operation in doubt no choice but to take effect, or to come after the end of the
// history. If it could also fail at any point, the search would be exponential in their number.
func (h *lockHistory) check() porcupine.CheckResult {
	const ended = "ended"
	end := porcupine.Operation{Call: h.clock.Add(1), Return: h.clock.Add(1)}
	return porcupine.CheckOperationsTimeout(porcupine.Model{
		Init: func() any { return freeLock },
		Step: func(state, input, outcome any) (bool, any) {
			switch swap, isSwap := input.(lockSwap); {
			case !isSwap || state == ended:
				return true, ended
			case outcome == lockRefused:
				return state != swap.from, state
			default:
				return state == swap.from, swap.to
			}
		},
	}, append(slices.Clone(h.operations), end), testTimeout)
}

// lockUser is a client of one node.
type lockUser struct {
	*lockHistory

	addr string
	conn *client.Conn
}

func (u *lockUser) compete(ctx context.Context) {
	defer u.disconnect()
	for ctx.Err() == nil {
		token := u.take(ctx)
		<-time.After(2 * time.Millisecond)
		u.givenUp.Store(token, true)
		u.releaseIfGivenUp(ctx)
	}
}

// take returns the token with which it holds the lock, or "".
func (u *lockUser) take(ctx context.Context) string {
	if !u.connect(ctx) {
		return ""
	}
	began := u.clock.Add(1)
	swap := lockSwap{freeLock, fmt.Sprint("token", began)}
	switch reply := u.do("SET", "lock", swap.to, "NX", "PX", "3600000"); {
	case reply == "OK":
		u.record(began, swap, lockSwapped)
		u.numTaken.Add(1)
		return swap.to
	case reply == "nil":
		u.record(began, swap, lockRefused)
	case strings.HasPrefix(reply, "INDOUBT"):
		u.record(began, swap, lockInDoubt)
	}
	u.givenUp.Store(swap.to, true)
	return ""
}

func (u *lockUser) releaseIfGivenUp(ctx context.Context) {
	if !u.connect(ctx) || u.do("UNWATCH") != "OK" || u.do("WATCH", "lock") != "OK" {
		return
	}
	began := u.clock.Add(1)
	token := u.do("GET", "lock")
	if token == freeLock || strings.HasPrefix(token, "token") {
		u.record(began, lockSwap{token, token}, lockSwapped)
	}
	if _, isGivenUp := u.givenUp.Load(token); !isGivenUp {
		return
	}
	if u.do("MULTI") != "OK" || u.do("DEL", "lock") != "QUEUED" {
		u.disconnect()
		return
	}
	began = u.clock.Add(1)
	switch reply := u.do("EXEC"); {
	case strings.HasPrefix(reply, "["):
		u.record(began, lockSwap{token, freeLock}, lockSwapped)
	case strings.HasPrefix(reply, "INDOUBT"):
		u.record(began, lockSwap{token, freeLock}, lockInDoubt)
	}
}

func (u *lockUser) connect(ctx context.Context) bool {
	if u.conn != nil {
		return true
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", u.addr)
	if err != nil {
		return false
	}
	if u.conn = (&client.Conn{Conn: conn}); u.do("SELECT", "locks") != "OK" {
		u.disconnect()
	}
	return u.conn != nil
}

// do treats a broken connection as INDOUBT.
func (u *lockUser) do(args ...string) string {
	reply, err := u.conn.Do(args...)
	if err != nil {
		u.disconnect()
		return "INDOUBT"
	}
	return reply
}

func (u *lockUser) disconnect() {
	if u.conn != nil {
		u.conn, _ = nil, u.conn.Close()
	}
}

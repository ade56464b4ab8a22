package bus_test

import (
	"context"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
)

// listenTCP takes a free port of loopback, on which nobody answers.
func listenTCP(t *testing.T) net.Listener {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func soon(t *testing.T, limit time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// joinError returns the error of Joined once it has the wanted text, or else at waitTimeout. Joined
// tells the reason only when it gives up, and may not have learned it by then.
func joinError(t *testing.T, n *node, limit time.Duration, want string) error {
	t.Helper()
	for ctx := soon(t, waitTimeout); ; {
		err := n.Joined(soon(t, limit))
		if err == nil || strings.Contains(err.Error(), want) || ctx.Err() != nil {
			return err
		}
	}
}

// signal returns a callback and a channel that has an element after it was called.
func signal() (func(), <-chan struct{}) {
	c := make(chan struct{}, 1)
	return func() {
		select {
		case c <- struct{}{}:
		default:
		}
	}, c
}

func awaitSignal(t *testing.T, c <-chan struct{}, what string) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(waitTimeout):
		require.FailNow(t, "waited in vain", what)
	}
}

func TestOpenNamesTheFieldThatIsWrong(t *testing.T) {
	for field, cfg := range map[string]bus.Config{
		"ID":         {},
		"Cluster":    {ID: "a", Cluster: "two words"},
		"Route":      {ID: "a", Route: "6222"},
		"Advertise":  {ID: "a", Advertise: "host:0"},
		"ClientAddr": {ID: "a", ClientAddr: "host:port"},
		"StaleAfter": {ID: "a", StaleAfter: -1},
		"Join":       {ID: "a", Join: []string{"127.0.0.1:6222", "127.0.0.1"}},
	} {
		_, err := bus.Open(t.Context(), cfg)
		require.ErrorIs(t, err, bus.ErrConfig, field)
		require.ErrorContains(t, err, field)
	}
	cfg := bus.DefaultConfig()
	cfg.ID = "a"
	require.NoError(t, cfg.Validate())
}

func TestOpenSaysThatAddressIsInUse(t *testing.T) {
	taken := listenTCP(t).Addr().String()
	_, err := bus.Open(t.Context(), bus.Config{ID: "a", Route: taken})
	require.ErrorIs(t, err, bus.ErrAddrInUse)
	require.EqualError(t, err, "listen on "+taken+": address already in use; choose another address, or stop what uses it")
	_, err = bus.Open(t.Context(), bus.Config{ID: "a", Route: "127.0.0.1:0", ClientAddr: taken})
	require.ErrorIs(t, err, bus.ErrAddrInUse)
	require.ErrorContains(t, err, taken)
}

func TestOpenSaysThatItCannotListen(t *testing.T) {
	_, err := bus.Open(t.Context(), bus.Config{ID: "a", Route: "192.0.2.1:6222"})
	require.ErrorIs(t, err, bus.ErrListen)
	require.ErrorContains(t, err, "192.0.2.1:6222")
}

func TestOpenSaysThatExternalNATSIsUnreachable(t *testing.T) {
	_, err := bus.Open(t.Context(), bus.Config{ID: "a", URL: "nats://me:secret@" + porttest.Reserve(t)})
	require.ErrorIs(t, err, bus.ErrUnreachable)
	require.NotContains(t, err.Error(), "secret")
}

func TestPortIsFreeAgainAfterClose(t *testing.T) {
	addr := porttest.Reserve(t)
	for i := range 3 {
		n := newNATS(t, bus.Config{ID: "a" + strconv.Itoa(i), Route: addr})
		require.Equal(t, addr, n.RouteAddr())
		require.NoError(t, n.Close())
	}
}

func TestJoinedReturnsAtOnceWithNobodyToJoin(t *testing.T) {
	alone := record(t, "a", newNATS(t, bus.Config{ID: "a"}))
	require.NoError(t, alone.Joined(t.Context()))
	addr := porttest.Reserve(t)
	self := record(t, "b", newNATS(t, bus.Config{ID: "b", Route: addr, Join: []string{addr}}))
	require.NoError(t, self.Joined(t.Context()))
	_, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	require.NoError(t, self.Close())
	again := record(t, "c", newNATS(t, bus.Config{ID: "c", Route: addr, Join: []string{"localhost:" + port}}))
	require.NoError(t, again.Joined(t.Context()))
}

func TestJoinedSaysWhoDidNotAnswerAndWhy(t *testing.T) {
	t.Parallel()
	refuses, silent := porttest.Reserve(t), listenTCP(t).Addr().String()
	n := record(t, "a", newNATS(t, bus.Config{ID: "a", Join: []string{refuses, silent}}))
	err := joinError(t, n, 2500*time.Millisecond, "no answer within")
	require.ErrorIs(t, err, bus.ErrNotJoined)
	require.ErrorIs(t, err, bus.ErrUnreachable)
	require.ErrorContains(t, err, refuses+": unreachable: connection refused")
	require.ErrorContains(t, err, silent+": unreachable: no answer within")
}

func TestJoinedSaysThatSomethingElseAnswers(t *testing.T) {
	t.Parallel()
	l := listenTCP(t)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte("220 mail.example.org ESMTP\r\n"))
			_ = conn.Close()
		}
	}()
	n := record(t, "a", newNATS(t, bus.Config{ID: "a", Join: []string{l.Addr().String()}}))
	require.ErrorIs(t, joinError(t, n, 1500*time.Millisecond, bus.ErrNotNode.Error()), bus.ErrNotNode)
}

func TestJoinedWaitsForANodeThatStartsLater(t *testing.T) {
	t.Parallel()
	addr := porttest.Reserve(t)
	early := record(t, "a", newNATS(t, bus.Config{ID: "a", Join: []string{addr}}))
	joined := make(chan error, 1)
	go func() { joined <- early.Joined(soon(t, waitTimeout)) }()
	late := record(t, "b", newNATS(t, bus.Config{ID: "b", Route: addr}))
	require.NoError(t, <-joined)
	awaitConnected(t, early, late)
}

func TestAnotherClusterIsRefusedAndBothAreTold(t *testing.T) {
	told := make(chan error, 16)
	red := record(t, "a", newNATS(t, bus.Config{ID: "a", Cluster: "red", OnError: func(err error) { told <- err }}))
	toldBlue := make(chan error, 16)
	blue := record(t, "b", newNATS(t, bus.Config{
		ID: "b", Cluster: "blue", Join: []string{red.RouteAddr()}, OnError: func(err error) { toldBlue <- err },
	}))
	started := time.Now()
	err := blue.Joined(soon(t, waitTimeout))
	require.Less(t, time.Since(started), waitTimeout/2, "it must not wait for what cannot come")
	for _, err := range []error{err, <-told, <-toldBlue} {
		require.ErrorIs(t, err, bus.ErrClusterName)
		require.ErrorContains(t, err, `"red"`)
		require.ErrorContains(t, err, `"blue"`)
	}
}

func TestAnotherClusterIsReportedAtRunTime(t *testing.T) {
	told := make(chan error, 16)
	red := record(t, "a", newNATS(t, bus.Config{ID: "a", Cluster: "red"}))
	blue := record(t, "b", newNATS(t, bus.Config{ID: "b", Cluster: "blue", OnError: func(err error) { told <- err }}))
	require.NoError(t, blue.SetRoutes([]string{red.RouteAddr()}))
	require.ErrorIs(t, <-told, bus.ErrClusterName)
}

func TestClustersDoNotMixInOneExternalNATS(t *testing.T) {
	url := newServer(t, -1).ClientURL()
	open := func(id, cluster string) *node {
		return record(t, id, newNATS(t, bus.Config{ID: id, Cluster: cluster, URL: url}))
	}
	red1, red2, blue1, blue2 := open("a", "x.red"), open("b", "x.red"), open("a", "x*>"), open("b", "x*>")
	awaitConnected(t, red1, red2)
	awaitConnected(t, blue1, blue2)
	require.NoError(t, red1.Broadcast(bus.LaneControl, []byte("red")))
	require.NoError(t, blue1.Broadcast(bus.LaneControl, []byte("blue")))
	red2.awaitMessage(t, message{from: "a", payload: "red"})
	blue2.awaitMessage(t, message{from: "a", payload: "blue"})
	require.Len(t, red2.messages(), 1)
	require.Len(t, blue2.messages(), 1)
}

func TestRoutePassword(t *testing.T) {
	t.Parallel()
	seed := record(t, "a", newNATS(t, bus.Config{ID: "a", Password: "s3cret"}))
	friend := record(t, "b", newNATS(t, bus.Config{ID: "b", Password: "s3cret", Join: []string{seed.RouteAddr()}}))
	require.NoError(t, friend.Joined(soon(t, waitTimeout)))
	awaitConnected(t, seed, friend)
	third := record(t, "c", newNATS(t, bus.Config{ID: "c", Password: "s3cret"}))
	require.NoError(t, third.SetRoutes([]string{friend.RouteAddr()}))
	awaitConnected(t, seed, friend, third)
	told := make(chan error, 16)
	stranger := record(t, "d", newNATS(t, bus.Config{
		ID: "d", Password: "guess", Join: []string{seed.RouteAddr()}, OnError: func(err error) { told <- err },
	}))
	require.ErrorIs(t, <-told, bus.ErrPassword)
	require.ErrorIs(t, joinError(t, stranger, 1500*time.Millisecond, bus.ErrPassword.Error()), bus.ErrPassword)
}

func TestClientsAreApartFromTheNodes(t *testing.T) {
	addr := porttest.Reserve(t)
	open := record(t, "a", newNATS(t, bus.Config{ID: "a", ClientAddr: addr}))
	client, err := nats.Connect("nats://" + addr)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	var seen atomic.Int64
	_, err = client.Subscribe(">", func(*nats.Msg) { seen.Add(1) })
	require.NoError(t, err)
	require.NoError(t, client.Flush())
	other := record(t, "b", newNATS(t, bus.Config{ID: "b", Join: []string{open.RouteAddr()}}))
	awaitConnected(t, open, other)
	require.NoError(t, client.Flush())
	require.Zero(t, seen.Load())
}

func TestExternalNATSThatComesBackIsUsedAgain(t *testing.T) {
	t.Parallel()
	lost, losses := signal()
	port := reservePort(t)
	server := newServer(t, port)
	url := server.ClientURL()
	a := record(t, "a", newNATS(t, bus.Config{ID: "a", URL: url, OnLoss: lost}))
	b := record(t, "b", newNATS(t, bus.Config{ID: "b", URL: url}))
	awaitConnected(t, a, b)
	server.Shutdown()
	server.WaitForShutdown()
	awaitSignal(t, losses, "OnLoss when the connection goes")
	require.Eventually(t, func() bool { return a.Broadcast(bus.LaneControl, []byte("lost")) != nil }, waitTimeout, time.Millisecond)
	require.ErrorIs(t, a.Broadcast(bus.LaneControl, []byte("lost")), bus.ErrUnreachable)
	newServer(t, port)
	awaitSignal(t, losses, "OnLoss when the connection is back")
	require.Eventually(t, func() bool { return a.Broadcast(bus.LaneControl, []byte(hello)) == nil }, waitTimeout, 10*time.Millisecond)
	require.Eventually(t, func() bool { return b.Broadcast(bus.LaneBulk, []byte(hello)) == nil }, waitTimeout, 10*time.Millisecond)
	require.Eventually(t, func() bool { return b.Broadcast(bus.LaneControl, []byte(hello)) == nil }, waitTimeout, 10*time.Millisecond)
	require.Eventually(t, func() bool { return a.Broadcast(bus.LaneBulk, []byte(hello)) == nil }, waitTimeout, 10*time.Millisecond)
	awaitConnected(t, a, b)
}

func TestLossIsReportedWhenAPeerLeavesAndReturns(t *testing.T) {
	lost, losses := signal()
	a := record(t, "a", newNATS(t, bus.Config{ID: "a", OnLoss: lost}))
	b := record(t, "b", newNATS(t, bus.Config{ID: "b", Join: []string{a.RouteAddr()}}))
	awaitSignal(t, losses, "OnLoss when a route comes up")
	awaitConnected(t, a, b)
	require.NoError(t, b.Close())
	awaitSignal(t, losses, "OnLoss when a route goes")
}

func TestJoinAddressThatHangsUpIsNoLoss(t *testing.T) {
	t.Parallel()
	const calls = 3
	l := listenTCP(t)
	var losses atomic.Int64
	record(t, "a", newNATS(t, bus.Config{ID: "a", Join: []string{l.Addr().String()}, OnLoss: func() { losses.Add(1) }}))
	for range calls {
		conn, err := l.Accept()
		require.NoError(t, err)
		require.NoError(t, conn.Close())
	}
	require.Zero(t, losses.Load())
}

func TestFragmentsAreReportedBeforeThePayloadIsComplete(t *testing.T) {
	eachKindOfNATS(t, func(t *testing.T, cfg bus.Config) {
		t.Helper()
		var parts atomic.Int64
		a := record(t, "a", newNATS(t, cfg))
		cfg.ID, cfg.OnPart = "b", func(from string, lane int) {
			if from == "a" && lane == bus.LaneBulk {
				parts.Add(1)
			}
		}
		if cfg.URL == "" {
			cfg.Join = []string{a.RouteAddr()}
		}
		b := record(t, "b", newNATS(t, cfg))
		awaitConnected(t, a, b)
		require.Zero(t, parts.Load(), "small payloads have no parts")
		require.NoError(t, a.Send("b", bus.LaneBulk, make([]byte, 4*bus.FragmentSize)))
		b.awaitCount(t, 1)
		require.Equal(t, int64(3), parts.Load())
	})
}

// eachKindOfNATS runs rule with the configuration of a node "a" that embeds a server, and of one
// that uses another.
func eachKindOfNATS(t *testing.T, rule func(t *testing.T, cfg bus.Config)) {
	t.Helper()
	t.Run("embedded", func(t *testing.T) { rule(t, bus.Config{ID: "a"}) })
	t.Run("external", func(t *testing.T) { rule(t, bus.Config{ID: "a", URL: newServer(t, -1).ClientURL()}) })
}

func TestForeignFramesAreDroppedAndCounted(t *testing.T) {
	url := newServer(t, -1).ClientURL()
	a := record(t, "a", newNATS(t, bus.Config{ID: "a", URL: url}))
	b := record(t, "b", newNATS(t, bus.Config{ID: "b", URL: url}))
	awaitConnected(t, a, b)
	stranger, err := nats.Connect(url)
	require.NoError(t, err)
	t.Cleanup(stranger.Close)
	for _, raw := range []string{"", "x", "\x01", "\x02\x00\x01zhi", "\x01\x07\x01zhi", "\x01\x00\x00hi", "\x01\x01\x01zshort"} {
		require.NoError(t, stranger.Publish("kvnode.kvnode.0.all", []byte(raw)))
	}
	require.NoError(t, stranger.Publish("kvnode.kvnode.0.all", []byte("\x01\x00\x01zhi")))
	a.awaitMessage(t, message{from: "z", payload: "hi"})
	require.Equal(t, uint64(7), a.Stats().Total().Dropped)
}

package redisserver_test

import (
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/server/redisserver"
)

// noticeTime is within which the other nodes notice that one has stopped.
const noticeTime = 4 * time.Second

// sentinel is a server on a network in memory.
type sentinel struct {
	*redisserver.Server

	t         *testing.T
	listener  pipeListener
	isUnready atomic.Bool
	kill      func()
}

func newNetwork(t *testing.T) *bus.Memory {
	t.Helper()
	network := bus.NewMemory(bus.MemoryConfig{})
	t.Cleanup(network.Close)
	return network
}

// startSentinel starts a node that the others list under an address. announced is its Config.Address.
func startSentinel(t *testing.T, network *bus.Memory, name, address, announced string) *sentinel {
	t.Helper()
	s, killed := &sentinel{t: t, listener: make(pipeListener)}, make(chan struct{})
	s.Server = redisserver.New(redisserver.Config{
		Connections: gateway.NewConnections(100, slog.Default()), Logger: slog.New(slog.DiscardHandler),
		Node: name, Cluster: "shop", Address: announced, Ready: func() bool { return !s.isUnready.Load() },
	})
	s.Start(s.listener, nil)
	port, err := network.Node(name).Port(redisserver.PortName)
	require.NoError(t, err)
	go s.Connect(port, address).Run(killed)
	s.kill = sync.OnceFunc(func() { close(killed) })
	t.Cleanup(func() { s.kill(); s.Close() })
	synctest.Wait()
	return s
}

type connAt struct {
	net.Conn

	local net.Addr
}

func (c connAt) LocalAddr() net.Addr { return c.local }

// dial returns a function that runs a command on a connection to one of the node's addresses. Without
// a command, it returns the next message.
func (s *sentinel) dial(address string) func(command string) string {
	near, far := net.Pipe()
	s.listener <- connAt{far, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))}
	c := &client.Conn{Conn: near}
	return func(command string) string {
		if command != "" {
			require.NoError(s.t, c.Send(strings.Fields(command)))
		}
		reply, err := c.Receive()
		require.NoError(s.t, err)
		return reply
	}
}

func TestASentinelNamesTheAddressThatItsClientHasReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ask = "SENTINEL get-master-addr-by-name any"
		s := startSentinel(t, newNetwork(t), "a", "192.0.2.1:6379", "")
		require.Equal(t, "[198.51.100.1 6379]", s.dial("198.51.100.1:6379")(ask))
		require.Equal(t, "[198.51.100.1 6379]", s.dial("[::ffff:198.51.100.1]:6379")(ask))
		require.Equal(t, "[2001:db8::1 6379]", s.dial("[2001:db8::1]:6379")(ask))

		behindNAT := startSentinel(t, newNetwork(t), "a", "a.example:7000", "a.example:7000")
		require.Equal(t, "[a.example 7000]", behindNAT.dial("192.0.2.1:6379")(ask))
	})
}

func TestASentinelListsTheOthersThatItsClientCanReach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		a := startSentinel(t, network, "a", "192.0.2.1:6379", "")
		startSentinel(t, network, "b", "[2001:db8::2]:6380", "")
		startSentinel(t, network, "c", "127.0.0.1:6381", "")
		startSentinel(t, network, "d", "", "")
		const (
			b      = "[name b ip 2001:db8::2 port 6380 runid b flags sentinel]"
			c      = "[name c ip 127.0.0.1 port 6381 runid c flags sentinel]"
			master = " ip 192.0.2.1 port 6379 runid a flags master role-reported master config-epoch 0 num-slaves 0 num-other-sentinels 1 quorum 1]"
		)
		do := a.dial("192.0.2.1:6379")
		require.Equal(t, "["+b+"]", do("SENTINEL sentinels shop"))
		require.Equal(t, "["+c+" "+b+"]", a.dial("127.0.0.1:6379")("SENTINEL sentinels shop"))
		require.Equal(t, "[name any"+master, do("SENTINEL master any"))
		require.Equal(t, "[[name shop"+master+" [name mymaster"+master+"]", do("SENTINEL masters"))
	})
}

func TestANodeThatIsNotReadyOrIsStoppingIsNamedByNobody(t *testing.T) {
	for name, retire := range map[string]func(*sentinel){
		"not ready": func(s *sentinel) { s.isUnready.Store(true) },
		"stopping":  func(s *sentinel) { s.Drain() },
	} {
		synctest.Test(t, func(t *testing.T) {
			network := newNetwork(t)
			a, b := startSentinel(t, network, "a", "192.0.2.1:6379", ""), startSentinel(t, network, "b", "192.0.2.2:6379", "")
			do := a.dial("192.0.2.1:6379")
			retire(a)
			require.Equal(t, "nil", do("SENTINEL get-master-addr-by-name shop"), name)
			require.Equal(t, "[]", do("SENTINEL masters"), name)
			require.Contains(t, do("SENTINEL master shop"), "ERR No such master", name)
			require.Contains(t, do("SENTINEL sentinels shop"), "192.0.2.2", name)
			require.Equal(t, "PONG", do("PING"), name)
			<-time.After(noticeTime)
			require.Equal(t, "[]", b.dial("192.0.2.2:6379")("SENTINEL sentinels shop"), name)
		})
	}
}

func TestTheOthersAnnounceASwitchFromANodeThatFallsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		a, b := startSentinel(t, network, "a", "192.0.2.1:6379", ""), startSentinel(t, network, "b", "192.0.2.2:6379", "")
		listener, application := b.dial("198.51.100.2:6379"), b.dial("198.51.100.2:6379")
		listener("SUBSCRIBE +switch-master")
		application("PSUBSCRIBE *")
		<-time.After(noticeTime)

		a.kill()
		restarted := startSentinel(t, network, "a2", "192.0.2.1:6379", "")
		<-time.After(noticeTime)
		require.Equal(t, "[pong ]", listener("PING"), "a restart in place is not a switch")

		restarted.kill()
		<-time.After(3 * noticeTime)
		for _, name := range []string{"shop", "mymaster"} {
			require.Equal(t, "[message +switch-master "+name+" 192.0.2.1 6379 198.51.100.2 6379]", listener(""))
		}
		require.Equal(t, "[pong ]", listener("PING"), "it is announced once")
		require.Equal(t, "[pong ]", application("PING"), "no pattern matches it")
	})
}

package redisserver

// Sentinel's discovery commands, with which a client finds a running node.
//
// Every node accepts writes, so there is nothing to elect: each node acts as a sentinel that names
// itself as the master, and lists the other nodes as sentinels. When a client loses its node, it asks
// the next sentinel on its list, and so reaches one that runs. A node that is not ready or is about to
// stop answers as a sentinel that knows no master, which also makes clients ask the next.
//
// Some clients ask only once, and then wait for +switch-master. So when another node falls silent or
// wants no more clients, a node announces a switch from that one to itself. Its own clients stay.
//
// There are no replicas, because clients check that a replica's ROLE is not that of a master.
//
// INFO never says redis_mode:sentinel, so .NET's StackExchange.Redis refuses a node as a sentinel. That is
// intended. The client keeps its connection to a former master, which it expects to return as a replica.
// A node returns as a master, and the client then sends its commands to both in turn, so that a pipelined
// EXPIRE can overtake its SET.

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/features/redis"
)

const (
	// usualMasterName is the one in Sentinel's own configuration file, and so in that of most clients.
	usualMasterName = "mymaster"
	// maxMasterNameBytes bounds what a reply repeats of a name.
	maxMasterNameBytes = 1 << 10
)

// Drain makes SENTINEL send new clients to other nodes. The server keeps serving.
func (s *Server) Drain() { s.isDraining.Store(true) }

func (s *Server) wantsClients() bool {
	return s.isStarted.Load() && !s.isDraining.Load() && !s.isClosing.Load() && (s.cfg.Ready == nil || s.cfg.Ready())
}

// masterNames are for listings and events. A command that takes a name accepts any.
func (s *Server) masterNames() []string {
	return slices.Compact([]string{cmp.Or(s.cfg.Cluster, usualMasterName), usualMasterName})
}

// ownAddress returns where the client can reach this node. Any goroutine may call it.
func (c *conn) ownAddress() string {
	return cmp.Or(c.server.cfg.Address, c.socket.LocalAddr().String())
}

// hostAndPort returns an address as Sentinel writes it, in which an IPv6 host has no brackets.
func hostAndPort(address string) []string {
	host, port, _ := net.SplitHostPort(address)
	return []string{host, port}
}

func isLoopback(address string) bool { return net.ParseIP(hostAndPort(address)[0]).IsLoopback() }

// otherSentinels returns the names of the other nodes by their addresses. It leaves out loopback
// addresses for a client on another machine, where they lead to something else.
func (c *conn) otherSentinels() map[string]string {
	r := c.server.channels.relay.Load()
	if r == nil {
		return nil
	}
	names, own := r.servingPeers(), c.ownAddress()
	isLocal := isLoopback(own) || isLoopback(c.socket.LocalAddr().String())
	maps.DeleteFunc(names, func(address, _ string) bool { return address == own || isLoopback(address) && !isLocal })
	return names
}

func (c *conn) masterAddress([][]byte) redis.Error {
	if c.server.wantsClients() {
		c.writeList(hostAndPort(c.ownAddress()))
	} else {
		c.out.NullArray()
	}
	return ""
}

func (c *conn) master(args [][]byte) redis.Error {
	if !c.server.wantsClients() {
		return "ERR No such master with that name (this node is not ready, or is stopping: ask another)"
	}
	c.describeMaster(string(excerpt(args[2], maxMasterNameBytes)))
	return ""
}

func (c *conn) masters([][]byte) redis.Error {
	var names []string
	if c.server.wantsClients() {
		names = c.server.masterNames()
	}
	c.out.Array(len(names))
	for _, name := range names {
		c.describeMaster(name)
	}
	return ""
}

func (c *conn) sentinels([][]byte) redis.Error {
	names := c.otherSentinels()
	c.out.Array(len(names))
	for _, address := range slices.Sorted(maps.Keys(names)) {
		c.describeInstance(names[address], address, names[address], "sentinel")
	}
	return ""
}

func (c *conn) replicas([][]byte) redis.Error {
	c.out.Array(0)
	return ""
}

func (c *conn) describeMaster(name string) {
	c.describeInstance(name, c.ownAddress(), c.server.cfg.Node, "master", "role-reported", "master", "config-epoch", "0",
		"num-slaves", "0", "num-other-sentinels", strconv.Itoa(len(c.otherSentinels())), "quorum", "1")
}

// describeInstance keeps Sentinel's order of the first fields, which some clients read by position.
func (c *conn) describeInstance(name, address, node, flags string, more ...string) {
	at := hostAndPort(address)
	fields := append([]string{"name", name, "ip", at[0], "port", at[1], "runid", node, "flags", flags}, more...)
	c.out.Map(len(fields) / 2)
	c.out.Strings(fields...)
}

// announceSwitch tells this node's subscribers that it replaces the node at an address.
func (s *Server) announceSwitch(from string) {
	if !s.wantsClients() {
		return
	}
	s.channels.mu.RLock()
	defer s.channels.mu.RUnlock()
	for c := range s.channels.subscribers[byName][redis.SwitchMaster] {
		addresses := strings.Join(append(hostAndPort(from), hostAndPort(c.ownAddress())...), " ")
		for _, name := range s.masterNames() {
			push(map[*conn]struct{}{c: {}}, []byte(name+" "+addresses), "message", redis.SwitchMaster)
		}
	}
}

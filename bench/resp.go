package main

// The rows of kvnode's Redis port. Both systems get the same client: redis-benchmark at one node, and
// a minimal one at three, because redis-benchmark cannot follow a SET with a WAIT.

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/resp/client"
)

const (
	respPrefix      = "resp-"
	respSection     = "The Redis protocol, 50 connections"
	respConnections = 50
	respPipeline    = 16
)

// limiterScript is a fixed-window rate limiter.
const limiterScript = `
local hits = redis.call('INCR', KEYS[1])
local left = redis.call('PTTL', KEYS[1])
if left < 0 then
  redis.call('PEXPIRE', KEYS[1], ARGV[1])
  left = tonumber(ARGV[1])
end
return {hits, left}`

// respLoad is one command, repeated on random keys.
type respLoad struct {
	name, title string
	// command is for redis-benchmark, with the placeholders VALUE and SHA. It is empty for three nodes.
	command string
	// spread is the number of values of __rand_int__.
	spread int
	// bounds are the targets without and with a pipeline, as shares of Redis's rate.
	bounds [2]float64

	pipeline int
}

func respLoads() (all []respLoad) {
	for _, l := range []respLoad{
		{name: "get", title: "one node, GET", command: "GET key:__rand_int__", spread: loadKeys, bounds: [2]float64{0.9, 0.7}},
		{name: "set", title: "one node, SET", command: "SET key:__rand_int__ VALUE", spread: loadKeys, bounds: [2]float64{0.7, 0.35}},
		{name: "incr", title: "one node, INCR", command: "INCR count:__rand_int__", spread: loadKeys, bounds: [2]float64{0.7, 0.35}},
		{name: "hset", title: "one node, HSET among 10 fields", command: "HSET small __rand_int__ VALUE", spread: 10, bounds: [2]float64{0.5, 0.25}},
		{name: "hset100", title: "one node, HSET among 100 fields", command: "HSET large __rand_int__ VALUE", spread: 100, bounds: [2]float64{0.5, 0.25}},
		{name: "script", title: "one node, a limiter's script", command: "EVALSHA SHA 1 limit:__rand_int__ 600000", spread: loadKeys, bounds: [2]float64{0.5, 0.25}},
		{name: "all", title: "three nodes, SET at all", bounds: [2]float64{0.7, 0.4}},
	} {
		piped := l
		l.pipeline, piped.pipeline, piped.title = 1, respPipeline, l.title+", pipelines of 16"
		all = append(all, l, piped)
	}
	return all
}

func (l respLoad) rowName() string { return fmt.Sprintf("%s%s-%d", respPrefix, l.name, l.pipeline) }

func respTrials() (trials []trial) {
	for _, l := range respLoads() {
		r := row{section: respSection, title: l.title, shares: respPrefix + l.name, measure: l.measureOne}
		if l.command == "" {
			r.measure = l.measureThree
		}
		trials = append(trials, r.on(l.rowName(), respSystem, redisSystem)...)
	}
	return trials
}

func respTargets() (all []target) {
	for _, l := range respLoads() {
		all = append(all, target{trialID{l.rowName(), respSystem}, "Redis protocol, " + l.title, rate, redisSystem, l.bounds[l.pipeline/respPipeline], true})
	}
	return all
}

// respServer is a cluster that Redis clients can write to, at any of the addresses.
type respServer interface{ respAddrs() []string }

func (c *redisCluster) respAddrs() []string { return []string{c.clients[0].Options().Addr} }

// respCluster is kvnode with its Redis ports.
type respCluster struct {
	kvnodeCluster

	addrs []string
}

func (c *respCluster) respAddrs() []string { return c.addrs }

func (c *respCluster) grow(ctx context.Context) error {
	addr, err := c.site.ports.reserve()
	if err != nil {
		return err
	}
	c.addrs, c.flags = append(c.addrs, addr), []string{"--resp", addr}
	if err := c.add(ctx, false); err != nil {
		return err
	}
	return c.site.await(ctx, func() error { return knock(ctx, addr) })
}

// dialRESP spreads clients over the members that accept writes. The connection ends with the turn.
func dialRESP(ctx context.Context, s *site, clientIndex int) (*client.Conn, error) {
	addrs := s.cluster.(respServer).respAddrs()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addrs[clientIndex%len(addrs)])
	return &client.Conn{Conn: conn}, err
}

// prepare stores the keys that GET reads and the script, and returns the arguments of redis-benchmark.
func (l respLoad) prepare(ctx context.Context, s *site) ([]string, error) {
	conn, err := dialRESP(ctx, s, 0)
	if err != nil {
		return nil, err
	}
	text, fill := strings.Repeat("x", usualSize), []string{"MSET"}
	for i := range loadKeys {
		fill = append(fill, fmt.Sprintf("key:%012d", i), text)
	}
	if err := exchange(conn, [][]string{fill}); err != nil {
		return nil, err
	}
	sha, err := conn.Do("SCRIPT", "LOAD", limiterScript)
	command := strings.NewReplacer("VALUE", text, " SHA", " "+sha).Replace(l.command)
	return strings.Fields(fmt.Sprintf("-h %s -p %s --csv -c %d -P %d -r %d %s", loopback, portOf(conn.RemoteAddr().String()), respConnections, l.pipeline, l.spread, command)), err
}

// measureOne makes a first run to warm up, and to learn how many requests fill the duration.
func (l respLoad) measureOne(ctx context.Context, s *site) (figures, error) {
	if err := s.growTo(ctx, 1); err != nil {
		return nil, err
	}
	args, err := l.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	f, err := redisBenchmark(ctx, s, 50_000, args)
	if err != nil {
		return nil, err
	}
	return redisBenchmark(ctx, s, f[rate], args)
}

// redisBenchmark runs for the site's duration, if the server has the expected rate. The program fails
// at the first error reply.
func redisBenchmark(ctx context.Context, s *site, expectedRate float64, args []string) (figures, error) {
	requests := max(int(expectedRate*s.Duration.Seconds()), 10_000)
	before, err := processorTime(s.pids()...)
	if err != nil {
		return nil, err
	}
	out, err := command(ctx, "redis-benchmark", slices.Concat([]string{"-n", strconv.Itoa(requests)}, args)...).CombinedOutput()
	lines, badCSV := csv.NewReader(bytes.NewReader(out)).ReadAll()
	if err = errors.Join(err, badCSV); err != nil || len(lines) != 2 {
		return nil, errors.Join(fmt.Errorf("redis-benchmark printed %q", out), err)
	}
	after, err := processorTime(s.pids()...)
	columns := map[string]float64{}
	for i, name := range lines[0] {
		columns[name], _ = strconv.ParseFloat(lines[1][i], 64) // the first is the command
	}
	return figures{rate: columns["rps"], p50: 1000 * columns["p50_latency_ms"], p99: 1000 * columns["p99_latency_ms"], serverCPU: micros(after-before) / float64(requests)}, err
}

// measureThree gives Redis one WAIT for each pipeline, as kvnode waits once for each batch.
func (l respLoad) measureThree(ctx context.Context, s *site) (figures, error) {
	if err := s.growTo(ctx, 3); err != nil {
		return nil, err
	}
	c := crowd{timeEvery: 1}
	for i := range respConnections {
		conn, err := dialRESP(ctx, s, i)
		if err != nil {
			return nil, err
		}
		var commands [][]string
		for k := range l.pipeline {
			commands = append(commands, []string{"SET", keyOf(i*l.pipeline + k), strings.Repeat("x", usualSize)})
		}
		if s.System == redisSystem {
			commands = append(commands, []string{"WAIT", "2", "0"})
		}
		if err := exchange(conn, commands); err != nil {
			return nil, err
		}
		c.clients = append(c.clients, func() error { return exchange(conn, commands) })
	}
	f, err := c.measure(s)
	n := float64(l.pipeline)
	return figures{rate: f[rate] * n, p50: f[p50], p99: f[p99], serverCPU: f[serverCPU] / n}, err
}

// exchange sends a pipeline of writes, and checks their replies.
func exchange(conn *client.Conn, commands [][]string) error {
	if err := conn.Send(commands...); err != nil {
		return err
	}
	for _, args := range commands {
		want := "OK"
		if args[0] == "WAIT" {
			want = args[1]
		}
		if reply, err := conn.Next(); string(reply.Bytes) != want {
			return errors.Join(fmt.Errorf("%s got the reply %q", args[0], reply.Bytes), err)
		}
	}
	return nil
}

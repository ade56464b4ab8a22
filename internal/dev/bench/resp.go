package main

// The rows of kvnode's Redis port. Both systems get the same client: redis-benchmark at one node, and
// a minimal one at three, because redis-benchmark cannot follow a SET with a WAIT.

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/resp"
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
		r := row{section: respSection, title: l.title, keepsCluster: true, measure: l.measureOne}
		if l.command == "" {
			r.measure = l.measureThree
		}
		trials = append(trials, r.on(l.rowName(), respSystem, redisSystem)...)
	}
	return trials
}

func respTargets() (all []target) {
	for _, l := range respLoads() {
		all = append(all, relativeTarget(l.rowName(), respSystem, "Redis protocol, "+l.title, rate, redisSystem, l.bounds[l.pipeline/respPipeline]))
	}
	return all
}

// respCluster is kvnode with its Redis ports.
type respCluster struct {
	kvnodeCluster

	respClients []redisClient
}

func (c *respCluster) grow(ctx context.Context) error {
	addr, err := c.site.ports.reserve()
	if err != nil {
		return err
	}
	c.respClients, c.flags = append(c.respClients, newRedisClient(addr)), []string{"--resp", addr}
	if err := c.add(ctx, false); err != nil {
		return err
	}
	return c.site.await(ctx, func() error { return knock(ctx, addr) })
}

// respClient spreads clients over the members that accept writes. It also returns the number of
// replicas to WAIT for, which is 0 where a write itself waits.
func respClient(s *site, index int) (_ redisClient, replicas int) {
	switch c := s.cluster.(type) {
	case *respCluster:
		return c.respClients[index%s.members], 0
	case *redisCluster:
		return c.clients[0], s.members - 1
	}
	panic("bench: " + s.System + " has no Redis port")
}

// prepare stores the keys that GET reads and the script, and returns the arguments of redis-benchmark.
func (l respLoad) prepare(ctx context.Context, s *site) ([]string, error) {
	client, _ := respClient(s, 0)
	text, fill := strings.Repeat("x", usualSize), []string{"MSET"}
	for i := range loadKeys {
		fill = append(fill, fmt.Sprintf("key:%012d", i), text)
	}
	if _, err := client.do(ctx, fill...); err != nil {
		return nil, err
	}
	sha, err := client.do(ctx, "SCRIPT", "LOAD", limiterScript)
	command := strings.NewReplacer("VALUE", text, " SHA", " "+string(sha)).Replace(l.command)
	return strings.Fields(fmt.Sprintf("-h %s -p %s --csv -c %d -P %d -r %d %s", loopback, portOf(client.addr), respConnections, l.pipeline, l.spread, command)), err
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
	f, err := redisBenchmark(ctx, s, 0, args)
	if err != nil {
		return nil, err
	}
	return redisBenchmark(ctx, s, f[rate], args)
}

// redisBenchmark runs for the time of a load, if the server has the expected rate. The program fails
// at the first error reply.
func redisBenchmark(ctx context.Context, s *site, expectedRate float64, args []string) (figures, error) {
	requests := max(int(expectedRate*s.loadTime().Seconds()), 10_000)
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
		var commands []byte
		for k := range l.pipeline {
			commands = resp.AppendCommand(commands, "SET", keyOf(i*l.pipeline+k), strings.Repeat("x", usualSize))
		}
		client, replicas := respClient(s, i)
		c.clients = append(c.clients, func() error { return client.pipeline(ctx, replicas, commands, l.pipeline) })
	}
	f, err := c.measure(s)
	n := float64(l.pipeline)
	return figures{rate: f[rate] * n, p50: f[p50], p99: f[p99], serverCPU: f[serverCPU] / n}, err
}

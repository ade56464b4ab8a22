package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// The rows about durable writes compare each kind of table with peers that also sync a write before they answer.
const (
	durablePrefix  = "durable-"
	durableSection = "Durable writes at three nodes"
	durableBytes   = 400

	syncedNATSSystem  = "nats-synced"
	syncedRedisSystem = "redis-synced"

	// In these, each caller has its own connection.
	memoryApartSystem = "kvnode-memory"
	plainSystem       = "kvnode-plain"
	plainAllSystem    = "kvnode-plain-all"
	documentsSystem   = "kvnode-documents"
	historySystem     = "kvnode-history"
	strongApartSystem = "kvnode-strong"
)

func durablePeers() []string { return []string{syncedNATSSystem, etcdSystem, syncedRedisSystem} }

func durableTrials(options) (trials []trial) {
	own := []string{plainSystem, plainAllSystem, diskSystem, documentsSystem, historySystem, strongApartSystem, memoryApartSystem}
	for _, n := range []int{64, 1} {
		l := load{members: 3, clients: n, level: kv.AckQuorum, size: durableBytes, isJSON: true}
		r := l.row(durableSection, fmt.Sprintf("%s, %s", counted(durableBytes, "byte"), counted(n, "writer")))
		trials = append(trials, r.on(fmt.Sprint(durablePrefix, n), slices.Concat(own, durablePeers())...)...)
	}
	return trials
}

func durableSummary() (lines []comparison) {
	for _, l := range []struct{ work, system string }{
		{"a table on disk", plainSystem},
		{"… at the default level, `all`", plainAllSystem},
		{"… with the Go client", diskSystem},
		{"with `--documents`", documentsSystem},
		{"… and `--history`", historySystem},
		{"a strong table", strongApartSystem},
		{"a table in memory, which syncs nothing", memoryApartSystem},
	} {
		lines = append(lines,
			withPeers(l.work, durablePrefix+"64", l.system, rate, durablePeers()...),
			withPeers("… one client", durablePrefix+"1", l.system, p50, durablePeers()...))
	}
	return lines
}

// tableOptionsOf returns the options of a system's eventual table.
func tableOptionsOf(system string) kv.TableOptions {
	switch system {
	case documentsSystem:
		return kv.TableOptions{Documents: true}
	case historySystem:
		return kv.TableOptions{Documents: true, History: "30d"}
	}
	return kv.TableOptions{}
}

// isOnDisk reports whether a system's eventual table is stored on disk.
func isOnDisk(system string) bool {
	return slices.Contains([]string{diskSystem, plainSystem, plainAllSystem, documentsSystem, historySystem}, system)
}

// apartCluster gives each concurrent put its own client, and so its own connection, as separate programs have.
type apartCluster struct {
	cluster

	nodes *kvnodeCluster
	idle  chan *rest.Client
}

func newApartCluster(s *site) *apartCluster {
	const maxCallers = 256
	c := &apartCluster{idle: make(chan *rest.Client, maxCallers)}
	if s.System == strongApartSystem {
		strong := &strongCluster{site: s}
		c.cluster, c.nodes = strong, &strong.kvnodeCluster
		return c
	}
	c.nodes = &kvnodeCluster{site: s}
	c.cluster = c.nodes
	return c
}

func (c *apartCluster) put(ctx context.Context, key string, value []byte, level kv.AckLevel) error {
	client, err := c.takeClient()
	if err != nil {
		return err
	}
	defer func() { c.idle <- client }()
	switch c.nodes.site.System {
	case strongApartSystem: // it has no levels
		_, err := client.Put(ctx, table, []kv.KV{{Key: key, Value: value}})
		return err
	case plainAllSystem:
		level = kv.AckAll
	}
	written, err := client.Put(ctx, table, []kv.KV{{Key: key, Value: value}}, rest.WithAck(level))
	if err != nil {
		return err
	}
	return c.nodes.checkCopies(written, level)
}

func (c *apartCluster) takeClient() (*rest.Client, error) {
	select {
	case client := <-c.idle:
		return client, nil
	default:
		return rest.NewClient(c.nodes.clients[0].Addr())
	}
}

// A JSON value has its key and its serial as hexadecimal strings at fixed offsets, and then fields with random text.
const (
	jsonLabel    = `{"key":"0000000000000000","serial":"0000000000000000"`
	jsonKeyAt    = len(`{"key":"`)
	jsonSerialAt = len(`{"key":"0000000000000000","serial":"`)
	jsonFields   = 6
)

// newJSONValue returns a JSON object of so many bytes, which must be 128 at least.
func newJSONValue(size int) []byte {
	value := []byte(jsonLabel)
	for left := jsonFields; left > 0; left-- {
		value = fmt.Appendf(value, `,"field%d":"`, left)
		textBytes := (size - len(value) - len(`"}`)) / left
		value = append(append(value, hex.EncodeToString(newValue(textBytes))[:textBytes]...), '"')
	}
	return append(value, '}')
}

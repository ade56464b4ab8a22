package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// costOf returns what work has cost the clients and the nodes in processor time and bytes.
func (c *kvnodeCluster) costOf(ctx context.Context, work func() error) (figures, error) {
	// Scraping costs time and bytes, so it happens outside of the other readings.
	cost := figures{}
	if err := errors.Join(c.addNodeBytes(ctx, cost, -1), c.addUsage(cost, -1)); err != nil {
		return nil, err
	}
	if err := work(); err != nil {
		return nil, err
	}
	err := errors.Join(c.addUsage(cost, 1), c.addNodeBytes(ctx, cost, 1))
	cost[totalCPU] = cost[clientCPU] + cost[serverCPU]
	return cost, err
}

// addUsage adds or subtracts the processor time so far, and the bytes that this process has read
// and written. While clients run, it has no other traffic than theirs.
func (c *kvnodeCluster) addUsage(f figures, sign float64) error {
	self, err := procfs.Self()
	if err != nil {
		return err
	}
	traffic, trafficErr := self.IO()
	client, clientErr := processorTime(os.Getpid())
	servers, serversErr := processorTime(c.site.pids()...)
	f[clientWire] += sign * float64(traffic.RChar+traffic.WChar)
	f[clientCPU] += sign * micros(client)
	f[serverCPU] += sign * micros(servers)
	return errors.Join(trafficErr, clientErr, serversErr)
}

// addNodeBytes adds or subtracts what all nodes have received from each other, and what the average node holds.
func (c *kvnodeCluster) addNodeBytes(ctx context.Context, f figures, sign float64) error {
	for _, client := range c.clients {
		sums, err := scrape(ctx, client.Addr())
		if err != nil {
			return fmt.Errorf("read the metrics: %w", err)
		}
		f[nodeWire] += sign * sums["kvnode_bus_received_bytes_total"]
		f[keptBytes] += sign * sums["kvnode_table_bytes"] / float64(len(c.clients))
		if sign > 0 { // the records of the first puts count too, because they are dropped while clients edit
			f[keptBytes] += (sums["kvnode_history_bytes"] + sums["kvnode_late_bytes"]) / float64(len(c.clients))
		}
	}
	return nil
}

// scrape returns a node's metrics by name, each summed over its labels.
func scrape(ctx context.Context, addr string) (map[string]float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, addr+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }() // it was only read
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	sums, lines := map[string]float64{}, bufio.NewScanner(response.Body)
	for lines.Scan() {
		if line := lines.Text(); strings.HasPrefix(line, "kvnode_") {
			name := line[:strings.IndexAny(line, "{ ")]
			value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			if err != nil {
				return nil, err
			}
			sums[name] += value
		}
	}
	return sums, lines.Err()
}

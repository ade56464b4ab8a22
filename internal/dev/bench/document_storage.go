package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/procfs"
)

// storageDelay is how long the nodes get to flush their disks and to collect their histories.
const storageDelay = 2 * time.Second

// diskTrials measure what edits write to a node's disk.
func (e editing) diskTrials(name string) []trial {
	r := row{title: e.title() + ", on disk", maxRounds: 1, measure: e.measureDisk}
	return r.on(documentPrefix+name, diskSystem)
}

// absentTrials measure what edits leave in a node's memory while a member is down.
func (e editing) absentTrials(name string) []trial {
	r := row{title: e.title() + ", with one node down", maxRounds: 1, measure: e.measureHistory}
	return r.on(documentPrefix+name, httpSystem)
}

func (e editing) prepare(ctx context.Context, s *site) (scriptedTable, error) {
	if err := s.growTo(ctx, numReplicas); err != nil {
		return scriptedTable{}, err
	}
	t := scriptedTable{kvnodeCluster: s.cluster.(*kvnodeCluster), script: e.script(), name: "documents"}
	return t, t.create(ctx)
}

// editAndWait runs the script, and checks its result after storageDelay.
func (t scriptedTable) editAndWait(ctx context.Context) error {
	if _, err := t.edit(ctx); err != nil {
		return err
	}
	return errors.Join(pause(ctx, storageDelay), t.check(ctx, func(i int) document { return t.script.Want[i] }))
}

func (e editing) measureDisk(ctx context.Context, s *site) (figures, error) {
	t, err := e.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	before, beforeErr := bytesToStorage(s.pids())
	err = t.editAndWait(ctx)
	after, afterErr := bytesToStorage(s.pids())
	return figures{diskBytes: (after - before) / float64(numReplicas*e.steps*numEditors)}, errors.Join(beforeErr, err, afterErr)
}

func bytesToStorage(pids []int) (bytes float64, _ error) {
	for _, pid := range pids {
		p, err := procfs.NewProc(pid)
		if err != nil {
			return 0, err
		}
		traffic, err := p.IO()
		if err != nil {
			return 0, err
		}
		bytes += float64(traffic.WriteBytes)
	}
	return bytes, nil
}

func (e editing) measureHistory(ctx context.Context, s *site) (figures, error) {
	t, err := e.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	const last = numReplicas - 1
	s.servers[last].kill()
	s.servers, t.clients = s.servers[:last], t.clients[:last]
	if err := errors.Join(s.await(ctx, func() error { return t.whole(ctx) }), t.editAndWait(ctx)); err != nil {
		return nil, err
	}
	sums, err := scrape(ctx, t.clients[0].Addr())
	if err != nil {
		return nil, fmt.Errorf("read the metrics: %w", err)
	}
	return figures{historyBytes: sums["kvnode_history_bytes"] / float64(e.documents)}, nil
}

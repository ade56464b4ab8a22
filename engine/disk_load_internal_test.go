package engine

import (
	"bytes"
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// reversingDisk makes the partitions of a table finish loading in reverse order. It blocks forever unless
// all of them are read at once.
type reversingDisk struct {
	Records

	// finished has a channel for each partition, which is closed with its last scan.
	finished [Partitions + 1]chan struct{}
}

func newReversingDisk(r Records) *reversingDisk {
	d := &reversingDisk{Records: r}
	for i := range d.finished {
		d.finished[i] = make(chan struct{})
	}
	close(d.finished[Partitions])
	return d
}

func (*reversingDisk) MaxScans() int { return Partitions }

func (d *reversingDisk) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	if id, ok := partitionOf(from); ok && id.Table == "t" && bytes.Equal(from, recordKey(partitionKey(id), "")) {
		<-d.finished[id.Index+1]
		defer close(d.finished[id.Index])
	}
	return d.Records.Scan(from, until, yield)
}

func TestConcurrentLoadHasTheResultAndTheErrorsOfASequentialOne(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t, "a")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: kv.OnDisk})
	kvs := make([]kv.KV, 300)
	for i := range kvs {
		kvs[i] = kv.KV{Key: strconv.Itoa(i), Value: []byte("value")}
	}
	f.call("a", func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "t", kvs)
		return err
	})
	f.run(time.Second)
	written, err := f.core("a").shared.store.table("t")
	require.NoError(t, err)
	disk, damaged := f.disks["a"], kvs[:5]
	for _, kv := range damaged {
		disk[string(objectKey(partitionKey(written.partition(kv.Key).id), kv.Key))][1] ^= 1
	}
	load := func(d Disk) (sums [][2]uint64, isIntact []bool, damage error) {
		carried, damage, err := Reopen(d)
		require.NoError(t, err)
		table, err := carried.store.table("t")
		require.NoError(t, err)
		numKeys := 0
		for _, p := range table.parts {
			sums, isIntact, numKeys = append(sums, p.rep.Sum()), append(isIntact, p.isIntact), numKeys+p.numKeys()
		}
		require.Equal(t, len(kvs)-len(damaged), numKeys)
		return sums, isIntact, damage
	}

	wantSums, wantIntact, wantDamage := load(disk)
	require.ErrorIs(t, wantDamage, replica.ErrMalformed)
	sums, isIntact, damage := load(newReversingDisk(disk))
	require.Equal(t, wantSums, sums)
	require.Equal(t, wantIntact, isIntact)
	require.EqualError(t, damage, wantDamage.Error())
}

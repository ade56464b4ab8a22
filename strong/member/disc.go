package member

import (
	"fmt"
	"sync"

	"github.com/kvnode/kvnode/disk"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/store"
	"github.com/kvnode/kvnode/strong/store/ondisk"
)

const (
	// prefix starts all keys on disk, so that the store could be shared.
	prefix = "S"
	// cacheBytes is the size of the block cache, which serves scans and keys that miss a replica's
	// row cache.
	cacheBytes = 32 << 20
	// bufferBytes holds several of the batches in which the state is written.
	bufferBytes = 32 << 20
)

// openDisk opens the member's store. The returned function closes it, and may be called more than
// once.
func openDisk(cfg Config) (strong.Disk, func() error, error) {
	if cfg.Dir == "" {
		return &volatile{rows: store.NewMemory()}, func() error { return nil }, nil
	}
	from, to := strong.Data.Log() // only this log: one entry of a quiet log would pin a whole file of the busy one
	d, err := disk.Open(cfg.Dir, disk.Options{
		Report:     func(n disk.Notice) { cfg.Alarm(fmt.Errorf("%s: %w", n.Text, n.Err)) },
		CacheBytes: cacheBytes, BufferBytes: bufferBytes, ReserveBytes: minFreeBytes, GraceBytes: graceBytes,
		Queue: disk.Span{From: []byte(prefix + from), To: []byte(prefix + to)},
	})
	if err != nil {
		return nil, nil, err
	}
	return measuredDisk{ondisk.Store{Disk: d, Prefix: prefix}}, d.Close, nil
}

// measuredDisk is a store that can report the free space on its disk.
type measuredDisk struct{ ondisk.Store }

func (d measuredDisk) FreeBytes() uint64 { return d.Disk.FreeBytes() }

// volatile is an in-memory strong.Disk.
type volatile struct {
	mu   sync.Mutex // guards rows
	rows *store.Memory
}

func (v *volatile) Get(key string) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.rows.Get(key)
}

func (v *volatile) Scan(from, to string, order store.Order, visit func(string, []byte) bool) error {
	return v.Freeze().Scan(from, to, order, visit)
}

func (v *volatile) Freeze() store.Frozen {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.rows.Freeze()
}

func (v *volatile) Write(b store.Batch) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.rows.Write(b)
	return nil
}

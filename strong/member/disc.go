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
	// prefix begins all keys on disc, so that others can share the store.
	prefix = "S"
	// cacheBytes is the memory for blocks that were read, by scans and for keys that no replica has in memory.
	cacheBytes = 32 << 20
	// bufferBytes holds several of the batches in which the state is written.
	bufferBytes = 32 << 20
)

// openDisc also returns what closes it, however often that is called.
func openDisc(cfg Config) (strong.Disk, func() error, error) {
	if cfg.Dir == "" {
		return &volatile{rows: store.NewMemory()}, func() error { return nil }, nil
	}
	from, to := strong.Data.Log() // alone: an entry of a quiet log would keep a whole file of this one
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

// measuredDisk is a store that knows how much room its disk has.
type measuredDisk struct{ ondisk.Store }

func (d measuredDisk) FreeBytes() uint64 { return d.Disk.FreeBytes() }

// volatile is a disc in memory.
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

package plugins

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

// A host counts its memory towards the node's limit (Config.Memory). What a load or a call takes is
// reserved first, and what stays afterwards, compiled code and idle instances, is reported.
//
// A module's own limits are the same on every node, and have nothing to do with this. So a module must
// never learn that its node is short of memory: a call that does not fit is aborted with ErrHost.

const (
	// The memory for each byte of a module: while it is rewritten, while it is compiled, and after that.
	rewriteBytesPerByte = 4
	compileBytesPerByte = 12
	codeBytesPerByte    = 8
	// runtimeBytes is the memory of a loaded module, however small it is.
	runtimeBytes = 128 << 10
	// crowdedBytes, scaled to the node's limit, is the memory from which a host keeps only one idle
	// instance in each pool. It does not apply at its full size.
	crowdedBytes = 256 << 20
	// maxGrowthAhead is the most that an instance reserves beyond its size, to reserve less often.
	maxGrowthAhead = 1 << 20
)

// budget is a host's part of the node's memory. It is safe for concurrent use.
type budget struct {
	limit  *memlimit.Limit
	kept   atomic.Int64 // by modules, idle instances and spares
	spares spares
}

// reserve takes memory for a load or a call. Its error is an ErrHost.
func (b *budget) reserve(ctx context.Context, bytes int64) error {
	if err := b.limit.Reserve(ctx, bytes); err != nil {
		return fmt.Errorf("%w: %w", ErrHost, err)
	}
	return nil
}

// compileBytes estimates the memory for compiling a module. In a small one, the largest function decides.
func compileBytes(size int) int64 {
	return max(int64(size)*compileBytesPerByte, min(int64(size)*100, 8<<20))
}

// admitModule refuses a further module once those of the node have a quarter of its memory.
func (b *budget) admitModule() error {
	if limit, used := b.limit.Bytes(), b.limit.Usage()[memlimit.Plugins]; limit > 0 && used > limit/4 {
		return fmt.Errorf("%w: %w: the loaded plugins take %d MiB of this node's memory: use fewer, or raise --max-memory", ErrHost, kv.ErrOverloaded, used>>20)
	}
	return nil
}

// mayKeep reports whether an instance may stay idle in p.
func (b *budget) mayKeep(p *pool) bool {
	if p.hot.Load() == nil {
		return true
	}
	scaled := b.limit.Scale(crowdedBytes)
	return scaled == crowdedBytes || b.kept.Load() < scaled
}

// charge is what the memory of one instance counts for: reserved since its last call, and kept before.
type charge struct {
	budget         *budget  // nil for a memory that does not count
	advance        *advance // or nil
	reserved, kept int64
	// refusal is set once the node had no room. The instance must then be discarded.
	refusal error
}

// cover makes sure that the charge is at least size, or else sets refusal.
func (c *charge) cover(size int64) {
	if c.budget == nil || c.refusal != nil || size <= c.reserved+c.kept {
		return
	}
	more := size + min(size/8, maxGrowthAhead) - c.reserved - c.kept
	if all := c.reserved + more; all > c.budget.limit.Room() {
		more = all // this is refused without waiting, and the error has the size
	}
	if !c.advance.take(more) {
		if err := c.budget.reserve(context.Background(), more); err != nil {
			c.refusal = &shortageError{cause: err, size: size}
			return
		}
	}
	c.reserved += more
	c.announce(more)
}

// keep is called when the instance becomes idle.
func (c *charge) keep() {
	if c.reserved > 0 {
		c.budget.kept.Add(c.reserved)
		c.budget.limit.Release(c.reserved)
		c.reserved, c.kept = 0, c.kept+c.reserved
	}
}

// free is called when the memory has been freed.
func (c *charge) free() {
	if c.reserved+c.kept == 0 {
		return
	}
	c.announce(-c.reserved - c.kept)
	c.budget.kept.Add(-c.kept)
	c.budget.limit.Release(c.reserved)
	c.reserved, c.kept = 0, 0
}

func (c *charge) announce(bytes int64) {
	if isOffHeap {
		c.budget.limit.AddOffHeap(bytes)
	}
}

package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// Faults that concern the size of logs and snapshots.
const (
	// LargeWrites overwrites one key with more bytes than a log may keep, while a node is cut off.
	LargeWrites Fault = "large-writes"
	// InstallCrash crashes a node between two batches of a snapshot's install.
	InstallCrash Fault = "install-crash"
)

const (
	largeWrites, largeValueBytes = 12, 1000
	// smallLogBytes is a log limit that one round of large writes exceeds.
	smallLogBytes = 8000
)

// startSpaceFaults starts LargeWrites and InstallCrash, if they are allowed, and returns their
// actors.
func (h *history) startSpaceFaults(ctx context.Context) []*actor {
	w, t := h.w, &h.injector
	if slices.Contains(t.allowed, InstallCrash) {
		w.afterWrite = t.maybeCrashInstall
	}
	if !slices.Contains(t.allowed, LargeWrites) {
		return nil
	}
	return []*actor{w.spawn(func() {
		for w.sleep(w.upTo(5 * time.Second)); !t.isOver; w.sleep(w.upTo(10 * time.Second)) {
			h.writeLargeValues(ctx)
		}
	})}
}

func (h *history) writeLargeValues(ctx context.Context) {
	w := h.w
	behind, writer := pick(w, w.nodes...), h.operator.member()
	w.tracef("fault %s at %s, without %s", LargeWrites, writer.name, behind.name)
	w.counts[string(LargeWrites)]++
	if behind != writer {
		w.net.isolate(behind, w.upTo(time.Second))
	}
	var err error
	for i := 0; i < largeWrites && err == nil; i++ {
		write := shard.Write{Key: registerTable.Key("large"), Value: fmt.Appendf(nil, "%0*d", largeValueBytes, w.nextSeq())}
		_, err = clientWithTimeout(writer, strong.Data, time.Second).Write(ctx, nil, write)
	}
	h.expect(err)
}

func (t *injector) maybeCrashInstall(n *node) {
	w, p := t.w, n.process
	if t.isOver || !n.disk.isInstalling() || !w.chance(0.3) {
		return
	}
	w.after(w.upTo(n.disk.latency), func() {
		if p.isUp {
			w.tracef("fault %s at %s", InstallCrash, n.name)
			w.counts[string(InstallCrash)]++
			n.crash()
			w.after(w.upTo(300*ms), n.start)
		}
	})
}

// isInstalling reports whether the data shard's head row is staged but not in place.
func (d *disk) isInstalling() bool {
	id := string(binary.BigEndian.AppendUint64(nil, uint64(strong.Data)))
	staged, _ := d.Get("i" + id + "s" + id + "h")
	head, _ := d.Get("s" + id + "h")
	return staged != nil && head == nil
}

// bytes returns the total size of the rows in [from, to).
func (d *disk) bytes(from, to string) (size int) {
	_ = d.Scan(from, to, store.Ascending, func(key string, value []byte) bool { // an in-memory scan cannot fail
		size += len(key) + len(value)
		return true
	})
	return size
}

// checkLogSize verifies that the log on a node's disk is within its limit.
func (n *node) checkLogSize() error {
	if size, limit := n.disk.bytes(strong.Data.Log()), n.config.Tuning.LogBytes; limit > 0 && size > limit {
		return fmt.Errorf("the log takes %d bytes, and is bounded by %d", size, limit)
	}
	return nil
}

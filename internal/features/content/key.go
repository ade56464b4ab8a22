package content

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/model/ref"
)

var errOtherKey = errors.New("equal values get different hashes; give all nodes the same --content-key-file")

func (n *Node) emptyHash() []byte { return ref.NewHasher(n.cfg.Key).Sum(nil) }

// keepComparingKeys raises an alarm for each connected member that has another content key. A key
// changes only with a restart, so the node that has just started is the first to notice.
func (n *Node) keepComparingKeys(ctx context.Context, interval time.Duration) {
	for ctx.Err() == nil {
		for _, m := range n.cluster.Members() {
			out, err := n.call(ctx, m, Request{Op: OpEmptyHash})
			if err == nil && !bytes.Equal(out.Data, n.emptyHash()) {
				n.alarm("node "+m.Name+" has another content key", errOtherKey)
			}
		}
		_ = n.cfg.Scheduler.Sleep(ctx, interval)
	}
}

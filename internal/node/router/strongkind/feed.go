package strongkind

import (
	"context"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

// FeedView returns the current state of this node's replica, or nil if it has none that works.
func (k *Kind) FeedView() feed.StrongView {
	m := k.slot.Member()
	if m == nil {
		return nil
	}
	view, _ := m.FeedView(context.Background()) // the node's status reports the reason
	return view
}

package nodesource

import (
	"context"
	"iter"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

var _ feed.DeviceSource = Source{}

// ResumeKeys implements feed.DeviceSource.
func (s Source) ResumeKeys(ctx context.Context, t feed.Table, token string, keys access.Keys) (feed.Log, error) {
	log, err := s.resume(ctx, t, token, feed.PrefixesOf(keys)...)
	if changes, ok := log.(*engine.ChangeLog); ok {
		changes.Narrow(func(key string) bool { return feed.HasKey(keys, key) })
	}
	return log, err
}

// OpenTable implements feed.DeviceSource.
func (s Source) OpenTable(ctx context.Context, t feed.Table) (feed.TableReader, error) {
	r, err := s.Engine.OpenTableReader(ctx, t.Name, engine.EpochOf(s.Engine, t.Name, t.ID))
	return tableReader{TableReader: r, name: t.Name, cache: s.Sums}, err
}

// HasDelivery implements feed.DeviceSource.
func (s Source) HasDelivery(d push.Delivery) bool { return s.Engine.HasDelivery(d) }

// FindValue implements feed.DeviceSource.
func (s Source) FindValue(ctx context.Context, t feed.Table, key, causal string, isWanted func([]byte) bool) []byte {
	return s.Engine.FindValue(ctx, t.Name, key, causal, isWanted)
}

type tableReader struct {
	engine.TableReader

	name  string
	cache *SumCache
}

func (r tableReader) Keys(keys access.Keys) iter.Seq[string] {
	return r.TableReader.Keys(feed.PrefixesOf(keys)...)
}

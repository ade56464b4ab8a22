package feedtest

import (
	"context"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

// Sums computes what a table's method Sums must return, by reading every entry.
func Sums(ctx context.Context, table feed.TableReader, keys access.Keys, buckets int) ([]uint64, error) {
	sums := feed.Sums{Buckets: make([]uint64, buckets)}
	for key := range table.Keys(keys) {
		e, err := table.Get(ctx, key)
		if err != nil {
			return nil, err
		}
		if e.Exists() {
			sums.Add(&e)
		}
	}
	return sums.Buckets, nil
}

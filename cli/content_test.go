package cli_test

import (
	"context"
	"iter"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest/resttest"
)

// chunklessStore answers 'kvnode content' as if every table were a content table without chunks.
type chunklessStore struct {
	*resttest.Store
	kv.ContentStore // nil: nothing is streamed
}

func (chunklessStore) ContentStatus(context.Context) ([]kv.ContentStatus, error) { return nil, nil }

func (s chunklessStore) CheckContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	_, err := s.Table(ctx, table)
	return kv.ContentCheck{}, err
}

func (s chunklessStore) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	q.Content = ""
	return s.Store.Scan(ctx, table, q)
}

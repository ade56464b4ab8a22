package rest

import (
	"context"
	"net/http"
	"net/url"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.Indexer     = (*Client)(nil)
	_ kv.Transformer = (*Client)(nil)
)

// AddIndex defines an index and starts the job that builds it; see [kv.Indexer]. Wait for the job
// with [Client.AwaitJob].
func (c *Client) AddIndex(ctx context.Context, table string, index kv.Index) (kv.Job, error) {
	path, err := indexPath(table, index.Field)
	if err != nil {
		return kv.Job{}, err
	}
	return c.startJob(ctx, request{method: http.MethodPut, path: path}, httpwire.IndexJSON{Unique: index.Unique, Each: index.Each})
}

// DropIndex removes an index; see [kv.Indexer].
func (c *Client) DropIndex(ctx context.Context, table, field string) error {
	path, err := indexPath(table, field)
	if err != nil {
		return err
	}
	_, err = c.call(ctx, request{method: http.MethodDelete, path: path}, nil)
	return err
}

// indexPath returns the path of an index. It checks the field, because one such as ".." would make
// it the path of something else.
func indexPath(table, field string) (string, error) {
	return tablePath(table, httpwire.IndexesPath+"/"+url.PathEscape(field)), jsonindex.CheckField(field)
}

// Transform starts a job that rewrites all values of a table; see [kv.Transformer]. Wait for it with
// [Client.AwaitJob].
//
// A request that may have arrived is never sent again. After kv.ErrOutcomeUnknown, ErrPeerFailed,
// ErrUnreachable or the end of ctx the job may have started. Repeat the call only with the same
// idempotency key, which returns that job instead of transforming the values twice.
func (c *Client) Transform(ctx context.Context, table string, t kv.Transform) (kv.Job, error) {
	if err := functions.CheckTransform(t); err != nil {
		return kv.Job{}, err
	}
	return c.startJob(ctx, request{method: http.MethodPost, path: tablePath(table, httpwire.TransformPath)}, httpwire.NewTransformJSON(t))
}

// CancelTransform abandons a table's transform; see [kv.Transformer].
func (c *Client) CancelTransform(ctx context.Context, table string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: tablePath(table, httpwire.TransformPath)}, nil)
	return err
}

func (c *Client) startJob(ctx context.Context, r request, body any) (job kv.Job, err error) {
	if r, err = r.withJSON(body); err == nil {
		_, err = c.call(ctx, r, &job)
	}
	return job, err
}

// AwaitJob waits until a job has finished; see [kv.AwaitJob]. If it fails with an error that is not
// the job's own, such as ErrUnreachable, the job continues and the call may be repeated.
func (c *Client) AwaitJob(ctx context.Context, job kv.Job, progress func(kv.Job)) (kv.Job, error) {
	return kv.AwaitJob(ctx, c, job, progress)
}

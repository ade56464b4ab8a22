package rest

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.HistoryStore = (*Client)(nil)

// History implements [kv.HistoryStore].
func (c *Client) History(ctx context.Context, table, key string, q kv.HistoryQuery) (kv.HistoryPage, error) {
	query := historyPageQuery(q.After, q.Limit)
	query.Set("key", key)
	if q.Group {
		query.Set("group", "true")
	}
	var page kv.HistoryPage
	_, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, "/history"), query: query}, &page)
	return page, err
}

// Revision implements [kv.HistoryStore].
func (c *Client) Revision(ctx context.Context, table, key, id string) (kv.Revision, error) {
	var body httpwire.RevisionJSON
	if err := c.callOnEdit(ctx, request{method: http.MethodGet}, table, key, id, &body); err != nil {
		return kv.Revision{}, err
	}
	return body.Revision()
}

// Undo implements [kv.HistoryStore].
func (c *Client) Undo(ctx context.Context, table, key, id string) (kv.Undone, error) {
	var undone kv.Undone
	err := c.callOnEdit(ctx, request{method: http.MethodPost, path: "/undo"}, table, key, id, &undone)
	return undone, err
}

// UndoAll implements [kv.BulkUndoer].
func (c *Client) UndoAll(ctx context.Context, table string, q kv.UndoQuery) (kv.UndoPage, error) {
	query := historyPageQuery(q.After, 0)
	for name, value := range map[string]string{"user": q.User, "prefix": q.Prefix, "key": q.Key, "group": q.Group} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if !q.Since.IsZero() {
		query.Set("since", q.Since.UTC().Format(time.RFC3339Nano))
	}
	if q.Preview {
		query.Set("preview", "true")
	}
	var body httpwire.UndoPageJSON
	if _, err := c.call(ctx, request{method: http.MethodPost, path: tablePath(table, "/undo"), query: query}, &body); err != nil {
		return kv.UndoPage{}, err
	}
	return body.Page()
}

// Trash implements [kv.HistoryStore].
func (c *Client) Trash(ctx context.Context, table string, q kv.TrashQuery) (kv.TrashPage, error) {
	query := historyPageQuery(q.After, q.Limit)
	if q.Prefix != "" {
		query.Set("prefix", q.Prefix)
	}
	var body httpwire.TrashJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, "/trash"), query: query}, &body); err != nil {
		return kv.TrashPage{}, err
	}
	return body.Page()
}

// callOnEdit sends a request whose path is relative to that of an edit.
func (c *Client) callOnEdit(ctx context.Context, r request, table, key, id string, answer any) error {
	if id == "" {
		return fmt.Errorf("%w: the ID of the edit is empty", kv.ErrBadToken)
	}
	r.path, r.query = tablePath(table, "/history/"+pathSegment(id)+r.path), url.Values{"key": {key}}
	_, err := c.call(ctx, r, answer)
	return err
}

func historyPageQuery(after string, limit int) url.Values {
	query := url.Values{}
	if after != "" {
		query.Set("after", after)
	}
	if limit != 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	return query
}

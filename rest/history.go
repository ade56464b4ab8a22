package rest

import (
	"context"
	"fmt"
	"maps"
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
	if q.Changes {
		query.Set("changes", "true")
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

// Version implements [kv.VersionStore].
func (c *Client) Version(ctx context.Context, table, key string, q kv.VersionQuery) ([]byte, error) {
	var body httpwire.RevisionJSON
	query := versionQuery(q)
	query.Set("version", "true")
	if err := c.callOnEdit(ctx, request{method: http.MethodGet, query: query}, table, key, q.ID, &body); err != nil {
		return nil, err
	}
	return body.VersionBytes()
}

// GoBack implements [kv.VersionStore].
func (c *Client) GoBack(ctx context.Context, table, key string, q kv.VersionQuery) (changed bool, _ error) {
	var body httpwire.ChangedJSON
	err := c.callOnEdit(ctx, request{method: http.MethodPost, path: "/go-back", query: versionQuery(q)}, table, key, q.ID, &body)
	return body.Changed, err
}

// RestoreEdit implements [kv.EditRestorer].
func (c *Client) RestoreEdit(ctx context.Context, report kv.OverlapReport) (changed bool, _ error) {
	r, err := request{method: http.MethodPost, path: tablePath(report.Table, "/restore-edit")}.withJSON(httpwire.NewReportsJSON([]kv.OverlapReport{report}).Overlaps[0])
	if err != nil {
		return false, err
	}
	var body httpwire.ChangedJSON
	_, err = c.call(ctx, r.skippingCheckIfAsked(ctx), &body)
	return body.Changed, err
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
	r := request{method: http.MethodPost, path: tablePath(table, "/undo"), query: query}
	if _, err := c.call(ctx, r.skippingCheckIfAsked(ctx), &body); err != nil {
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

// Edits implements [kv.EditFeed].
func (c *Client) Edits(ctx context.Context, table string, q kv.EditFeedQuery) (kv.EditFeedPage, error) {
	query := historyPageQuery(q.After, q.Limit)
	if q.Wait != 0 {
		query.Set(httpwire.ParamWait, q.Wait.String())
	}
	var body httpwire.EditFeedJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, "/edits"), query: query}, &body); err != nil {
		return kv.EditFeedPage{}, err
	}
	return body.Page()
}

// callOnEdit sends a request whose path is relative to that of an edit.
func (c *Client) callOnEdit(ctx context.Context, r request, table, key, id string, answer any) error {
	if id == "" {
		return fmt.Errorf("%w: the ID of the edit is empty", kv.ErrBadToken)
	}
	query := url.Values{"key": {key}}
	maps.Copy(query, r.query)
	r.path, r.query = tablePath(table, "/history/"+pathSegment(id)+r.path), query
	_, err := c.call(ctx, r.skippingCheckIfAsked(ctx), answer)
	return err
}

func versionQuery(q kv.VersionQuery) url.Values {
	query := url.Values{"before": {strconv.FormatBool(q.Before)}}
	if q.AsOf != "" {
		query.Set("as_of", q.AsOf)
	}
	return query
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

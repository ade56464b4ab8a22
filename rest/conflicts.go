package rest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

// Conflicts lists the node's journal of conflicts, newest first.
func (c *Client) Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	o := kv.GatherJournalOptions(opts...)
	query := journalQuery(o)
	var body httpwire.ConflictsJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1/conflicts", query: query}, &body)
	switch {
	case !errors.Is(err, ErrBadRequest):
	case o.Overlaps || o.Before != "":
		err = fmt.Errorf("%w: the node at %s cannot list conflicts in this way: upgrade it", kv.ErrUnsupported, c.Addr())
	case o.Key != "" || o.Brief: // the first release has neither option
		query = url.Values{"table": query["table"], "open": query["open"]}
		_, err = c.call(ctx, request{method: http.MethodGet, path: "/v1/conflicts", query: query}, &body)
	}
	if err != nil {
		return nil, err
	}
	conflicts := make([]kv.Conflict, 0, len(body.Conflicts))
	for _, j := range body.Conflicts {
		conflict, err := j.Conflict()
		if err != nil {
			return nil, err
		}
		if o.Key == "" || conflict.Key == o.Key {
			conflicts = append(conflicts, conflict)
		}
	}
	if o.Limit > 0 {
		conflicts = conflicts[:min(o.Limit, len(conflicts))]
	}
	return conflicts, nil
}

func journalQuery(o kv.JournalOptions) url.Values {
	query := url.Values{}
	for name, text := range map[string]string{"table": o.Table, "key": o.Key, "before": o.Before} {
		if text != "" {
			query.Set(name, text)
		}
	}
	for name, isSet := range map[string]bool{"open": o.Open, "overlaps": o.Overlaps, "brief": o.Brief} {
		if isSet {
			query.Set(name, "true")
		}
	}
	if o.Limit > 0 {
		query.Set("limit", strconv.Itoa(o.Limit))
	}
	return query
}

// Conflict returns the conflict with the given ID or ID prefix.
func (c *Client) Conflict(ctx context.Context, id string) (kv.Conflict, error) {
	var body httpwire.ConflictJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: conflictPath(id)}, &body); err != nil {
		return kv.Conflict{}, err
	}
	return body.Conflict()
}

func conflictPath(id string) string { return "/v1/conflicts/" + pathSegment(id) }

// Resolve ends a conflict by hand. It returns kv.ErrNotOpen if the key's versions have changed
// since.
func (c *Client) Resolve(ctx context.Context, id string, r kv.Resolution) (kv.Written, error) {
	body := httpwire.ResolutionJSON{ValueJSON: httpwire.NewValueJSON(r.Value), Pick: r.Pick, Delete: r.Delete}
	req, err := request{method: http.MethodPost, path: conflictPath(id) + "/resolve"}.withJSON(body)
	if err != nil {
		return kv.Written{}, err
	}
	var written httpwire.WrittenJSON
	if _, err := c.call(ctx, req, &written); err != nil {
		return kv.Written{}, err
	}
	return written.Written()
}

// Settle ends conflicts by writing the values that readers already see. Without keys it settles all
// that the node knows of.
func (c *Client) Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error) {
	body := httpwire.SettleJSON{All: len(keys) == 0}
	for _, key := range keys {
		body.Keys = append(body.Keys, httpwire.NewKeyJSON(key))
	}
	var settled kv.Settlement
	r, err := request{method: http.MethodPost, path: tablePath(table, "/settle")}.withJSON(body)
	if err != nil {
		return settled, err
	}
	_, err = c.call(ctx, r, &settled)
	return settled, err
}

// Replay runs an installed plugin, or the active handler, on the node's recorded conflicts. It
// changes nothing.
func (c *Client) Replay(ctx context.Context, q kv.ReplayQuery) ([]kv.Replayed, error) {
	r, err := request{method: http.MethodPost, path: "/v1/replay"}.withJSON(httpwire.ReplayJSON(q))
	if err != nil {
		return nil, err
	}
	var body httpwire.ReplaysJSON
	if _, err := c.call(ctx, r, &body); err != nil {
		return nil, err
	}
	out := make([]kv.Replayed, len(body.Replayed))
	for i, j := range body.Replayed {
		if out[i], err = j.Replayed(); err != nil {
			return nil, err
		}
	}
	return out, nil
}

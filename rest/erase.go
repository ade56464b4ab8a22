package rest

import (
	"context"
	"net/http"
	"net/url"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

// Erase deletes keys permanently: any later edit of their old values fails with kv.ErrErased, and those values leave
// the conflict journal and the caches of every member. It works for keys that are already deleted, and can be
// repeated after any error. Of the options it takes only WithAck and WithPrevious.
func (c *Client) Erase(ctx context.Context, table string, keys []string, opts ...WriteOption) (kv.Written, error) {
	r, err := gather(opts).request(http.MethodPost, tablePath(table, "/entries/erase")).withJSON(httpwire.KeysJSON{Keys: httpwire.NewKeysJSON(keys)})
	if err != nil {
		return kv.Written{}, err
	}
	return c.write(ctx, r)
}

// ErasePrefix is Erase for all keys with a prefix that the table has or has had. It returns the number of keys that it
// has deleted. The prefix must not be empty.
func (c *Client) ErasePrefix(ctx context.Context, table, prefix string, opts ...WriteOption) (int, error) {
	r := gather(opts).request(http.MethodPost, tablePath(table, "/entries/erase-prefix"))
	r.query = url.Values{"prefix": {prefix}}
	var body httpwire.CountJSON
	_, err := c.call(ctx, r, &body)
	return body.Count, err
}

// EraseTable is ClearTable, and also does what Erase does for all keys that the table has or has had.
func (c *Client) EraseTable(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: withParam(tablePath(name, "/entries"), httpwire.ParamErase, "true")}, nil)
	return err
}

package rest

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// Relay is for read replicas. It sends another client's request to the only node, and returns the response whatever
// its status. It leaves the request's body open, so that another node can be tried.
func (c *Client) Relay(ctx context.Context, in *http.Request) (*http.Response, error) {
	node := c.nodes.all[0]
	target, err := url.Parse(node.base + in.URL.EscapedPath())
	if err != nil {
		return nil, err
	}
	ctx, dog := c.startWatchdog(ctx, node)
	out := in.WithContext(ctx)
	out.URL, target.RawQuery = target, withoutParam(in.URL.RawQuery, httpwire.ParamSync)
	if in.Body != nil {
		out.Body = io.NopCloser(watchedUpload{in.Body, dog})
	}
	resp, err := c.http.Transport.RoundTrip(out)
	if err != nil {
		defer dog.stop()
		return nil, node.failure(ctx, err)
	}
	dog.follow(resp)
	return resp, nil
}

func withoutParam(query, name string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(query, "&"), func(pair string) bool {
		key, _, _ := strings.Cut(pair, "=")
		key, _ = url.QueryUnescape(key)
		return key == name
	}), "&")
}

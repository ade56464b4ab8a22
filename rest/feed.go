package rest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/sync/device/parts"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// MarkAsReplica makes the client tell nodes that its requests come through a read replica. It is for
// package readreplica, which calls it before the first request.
func (c *Client) MarkAsReplica() {
	for _, node := range c.nodes.all {
		node.isCore = true
	}
}

// OpenFeed opens the feed of a read replica, and returns its encoded frames. It is for package
// readreplica. The frames of a device are decompressed, and only ctx limits its calls.
func (c *Client) OpenFeed(ctx context.Context, r feed.Request) (io.ReadCloser, error) {
	if r.IsDevice {
		return c.openDeviceFeed(ctx, r)
	}
	open := feedRequest("/v1/feed", r.Encode())
	open.header.Set(httpwire.HeaderReplicaOverlaps, "true")
	open.header.Set(httpwire.HeaderReplicaLineage, "true")
	open.header.Set(httpwire.HeaderReplicaPatches, strconv.FormatBool(r.ReadsPatches))
	return c.framesOf(c.send(ctx, open))
}

func (c *Client) openDeviceFeed(ctx context.Context, r feed.Request) (io.ReadCloser, error) {
	node, _ := c.nodes.current()
	open := feedRequest("/v1/feed", r.Encode())
	open.header.Set(httpwire.HeaderReplicaAncestors, "true")
	open.header.Set(httpwire.HeaderReplicaFetches, strconv.FormatBool(r.FetchesLarge))
	open.header.Set(httpwire.HeaderReplicaPatches, strconv.FormatBool(r.ReadsPatches))
	open.header.Set(httpwire.HeaderReplicaDifferences, "true") // feed.Decompress reads them
	if r.PausesSpaces {
		open.header.Set(httpwire.HeaderReplicaPauses, "true")
	}
	if r.IsPolled {
		open.header.Set(httpwire.HeaderReplicaPolls, "true")
	}
	resp, err := node.sendVia(ctx, c.http, open)
	if err == nil && strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		closeBody(resp)
		return nil, reword.As("a web page has answered instead of the node at "+node.base, ErrBadAnswer, ErrFromProxy)
	}
	if _, err := c.framesOf(resp, err); err != nil {
		return nil, err
	}
	return decompressed(c.withPolls(ctx, node, resp)), nil
}

func decompressed(blocks io.ReadCloser) io.ReadCloser {
	return struct {
		io.Reader
		io.Closer
	}{feed.Decompress(blocks), blocks}
}

// OpenFeedEntry requests a large entry of a device's feed, and returns the decompressed response. It is for
// package readreplica. Only ctx limits the call.
func (c *Client) OpenFeedEntry(ctx context.Context, id string, r feed.EntryRequest) (io.ReadCloser, error) {
	query := url.Values{"table": {r.Table}, "table_id": {strconv.FormatUint(r.TableID, 10)}, "key": {r.Key}}
	if r.Offset > 0 {
		query.Set("digest", r.Digest.String())
		query.Set("offset", strconv.Itoa(r.Offset))
	}
	if r.ReadsPatches {
		query.Set("sources", fmt.Sprintf(httpwire.SourcesFormat, r.Copy, r.Pending))
	}
	if r.Context != "" {
		query.Set("context", r.Context)
	}
	node, _ := c.nodes.current()
	req := request{method: http.MethodGet, path: "/v1/feed/" + pathSegment(id) + "/entry", query: query}
	if len(r.More) > 0 {
		req = feedRequest(req.path, r.EncodeBatch())
	}
	resp, err := node.sendVia(ctx, c.http, req) //nolint:bodyclose // the caller closes it
	if err != nil {
		return nil, err
	}
	return decompressed(resp.Body), nil
}

// framesOf returns the body of the response that opens a feed.
func (c *Client) framesOf(resp *http.Response, err error) (io.ReadCloser, error) {
	switch {
	case errors.Is(err, ErrNoResource):
		return nil, fmt.Errorf("%w: there is no feed at %s: check the address and its path", kv.ErrUnsupported, c.Addr())
	case err != nil:
		return nil, err
	}
	return resp.Body, nil
}

// SyncFeed sends a sync, whose answer arrives in the feed; see [Client.OpenFeed].
func (c *Client) SyncFeed(ctx context.Context, id string, s feed.Sync) error {
	r := feedRequest("/v1/feed/"+pathSegment(id)+"/sync", s.Encode())
	if s.Report.Pending != nil {
		return c.syncDeviceFeed(ctx, r)
	}
	r.header.Set(httpwire.HeaderReplicaBytes, strconv.FormatInt(s.Report.Bytes, 10))
	_, err := c.call(ctx, r, nil)
	return err
}

// syncDeviceFeed uploads a long sync in parts, because the sums of a large table may be more than one
// connection carries.
func (c *Client) syncDeviceFeed(ctx context.Context, r request) error {
	if len(r.body) > httpwire.LongSyncBytes {
		var sender parts.Sender
		var err error
		u := parts.New(r.body)
		for err == nil && !u.IsComplete() {
			err = sender.Step(ctx, u, pushSender{c}.SendPart)
		}
		// If the node has no room for the parts, the sync may still arrive in one piece.
		if err == nil {
			r.body, r.query = nil, url.Values{httpwire.ParamUpload: {u.Digest().String()}}
		}
	}
	node, _ := c.nodes.current()
	resp, err := node.sendVia(ctx, c.http, r)
	if err == nil {
		closeBody(resp)
	}
	return err
}

func feedRequest(path string, body []byte) request {
	return request{method: http.MethodPost, path: path, header: http.Header{"Content-Type": {httpwire.TypeOctets}}, body: body}
}

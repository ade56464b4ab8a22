package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
)

// pushHandle gives package readreplica a client's pushSender.
type pushHandle = push.Handle

// pushSender delivers the pending writes of a device.
type pushSender struct{ client *Client }

// Send implements push.Sender.
//
// Only ctx limits the call. Health checks would compete with the request for a slow link, and could
// time out behind it.
func (c pushSender) Send(ctx context.Context, r push.Request) ([]push.Answer, error) {
	node, _ := c.client.nodes.current()
	req := requestInFeed(r.Feed, httpwire.PushPath, r.Encode())
	if r.Upload != (push.Digest{}) {
		req.query = url.Values{httpwire.ParamUpload: {r.Upload.String()}}
	}
	req.header.Set(push.KeepExpiryHeader, r.EncodeKeepExpiry())
	resp, err := node.sendVia(ctx, c.client.http, req)
	if err != nil {
		return nil, err
	}
	defer closeBody(resp)
	body, err := io.ReadAll(io.LimitReader(resp.Body, push.MaxMessageBytes+1))
	if err != nil {
		return nil, node.failure(ctx, err)
	}
	answers, err := push.DecodeAnswers(body)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: the response of %s: %w", ErrBadAnswer, node.base, err)
	case len(answers) != len(r.Writes):
		return nil, fmt.Errorf("%w: %s has answered %d of %d writes", ErrBadAnswer, node.base, len(answers), len(r.Writes))
	}
	return answers, nil
}

// SendPart implements push.Sender. Only ctx limits the call.
func (c pushSender) SendPart(ctx context.Context, p push.Part) (received int, _ error) {
	var answer httpwire.PartAnswer
	req := requestInFeed(p.Feed, httpwire.PartsPath, p.Data)
	req.query = url.Values{httpwire.ParamUpload: {p.Digest.String()}, "size": {strconv.Itoa(p.Size)}, "offset": {strconv.Itoa(p.Offset)}}
	req.answer = &answer
	node, _ := c.client.nodes.current()
	_, err := node.sendVia(ctx, c.client.http, req) //nolint:bodyclose // it is closed once the answer is decoded
	return answer.Received, err
}

// SendLost implements push.Sender. Only ctx limits the call.
func (c pushSender) SendLost(ctx context.Context, r lost.Request) ([]lost.Answer, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode the entries: %w", err)
	}
	var response lost.Response
	req := request{method: http.MethodPost, path: httpwire.LostPath, header: http.Header{"Content-Type": {"application/json"}}, body: body, answer: &response}
	node, _ := c.client.nodes.current()
	_, err = node.sendVia(ctx, c.client.http, req) //nolint:bodyclose // it is closed once the answer is decoded
	if n := len(response.Answers); err == nil && (n == 0 || n > len(r.Entries)) {
		return nil, fmt.Errorf("%w: %s has answered %d of %d entries", ErrBadAnswer, node.base, n, len(r.Entries))
	}
	return response.Answers, err
}

// requestInFeed returns a request that any node forwards to the one which serves the feed.
func requestInFeed(id, path string, body []byte) request {
	r := feedRequest(path, body)
	if id != "" {
		r.header.Set(httpwire.HeaderReplicaFeed, id)
	}
	return r
}

package rest

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/reword"
)

// maxUserBytes limits the description of a user without a table.
const maxUserBytes = 4 << 10

// UserName returns the name of the user as whom the current node accepts the client, or "" if it has no users.
// Only ctx limits the call.
func (c *Client) UserName(ctx context.Context) (string, error) {
	node, _ := c.nodes.current()
	resp, err := node.sendVia(ctx, c.http, request{method: http.MethodGet, path: "/v1/user"})
	if err != nil {
		return "", err
	}
	defer closeBody(resp)
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxUserBytes))
	if err != nil {
		return "", node.failure(ctx, err)
	}
	var user struct {
		Name string `json:"name"`
		// Every node sends Metrics, so another server's answer is not taken for that of a node without users.
		Metrics *bool `json:"metrics"`
	}
	if json.Unmarshal(body, &user) != nil || user.Metrics == nil {
		return "", reword.As("a web page has answered instead of the node at "+node.base, ErrBadAnswer, ErrFromProxy)
	}
	return user.Name, nil
}

package rest

import (
	"context"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/kv"
)

type (
	// EndUser describes an end user to an operator.
	EndUser = kv.EndUser
	// EndUserChange blocks an end user, or gives that user other limits.
	EndUserChange = kv.EndUserChange
	// EndUserQuery selects the result of [Client.EndUsers].
	EndUserQuery = kv.EndUserQuery
)

type endUsersJSON struct {
	Users []EndUser `json:"users"`
}

// EndUsers returns the end users who keep the most, in that order. It needs the role admin on all tables.
func (c *Client) EndUsers(ctx context.Context, q EndUserQuery) ([]EndUser, error) {
	var answer endUsersJSON
	path := fmt.Sprintf("/v1/users?by_content=%t&exceptions=%t&limit=%d", q.ByContent, q.Exceptions, q.Limit)
	_, err := c.call(ctx, request{method: http.MethodGet, path: path}, &answer)
	return answer.Users, explainOlderNode(err, "it cannot list end users")
}

// ChangeEndUser changes how all nodes treat an end user whose issuer has spaces. It needs the role admin on all tables,
// and can be repeated after any error.
func (c *Client) ChangeEndUser(ctx context.Context, user string, to EndUserChange) (changed EndUser, err error) {
	r, err := request{method: http.MethodPatch, path: "/v1/users/" + userSegment(user)}.withJSON(to)
	if err == nil {
		_, err = c.call(ctx, r, &changed)
	}
	return changed, explainOlderNode(err, "it cannot block or limit one end user")
}

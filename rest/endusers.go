package rest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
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

// EndUsers returns the end users who keep the most, in that order. It needs the role admin on all tables.
func (c *Client) EndUsers(ctx context.Context, q EndUserQuery) ([]EndUser, error) {
	var answer httpwire.EndUsersJSON
	path := fmt.Sprintf("/v1/users?by_content=%t&exceptions=%t&limit=%d", q.ByContent, q.Exceptions, q.Limit)
	_, err := c.call(ctx, request{method: http.MethodGet, path: path}, &answer)
	return answer.Users, err
}

// ChangeEndUser changes how all nodes treat an end user whose issuer has spaces. It needs the role admin on all tables,
// and can be repeated after any error.
func (c *Client) ChangeEndUser(ctx context.Context, user string, to EndUserChange) (changed EndUser, err error) {
	r, err := request{method: http.MethodPatch, path: "/v1/users/" + userSegment(user)}.withJSON(to)
	if err == nil {
		_, err = c.call(ctx, r, &changed)
	}
	return changed, err
}

// Blocks gives a read replica the end users whom the cluster has blocked. Programs do not need it.
func (c *Client) Blocks(ctx context.Context, issuer, knownVersion string) (blocks spaces.Blocks, err error) {
	query := url.Values{"issuer": {issuer}, "known": {knownVersion}}
	_, err = c.call(ctx, request{method: http.MethodGet, path: httpwire.BlocksPath, query: query}, &blocks)
	if errors.Is(err, access.ErrForbidden) {
		err = fmt.Errorf("%w: %w", kv.ErrUnsupported, err)
	}
	return blocks, err
}

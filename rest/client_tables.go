package rest

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/kv"
)

// CreateTable creates a table, or finds it with the same options; kv.ErrTableExists when they differ. The handler need not be installed yet:
// LacksHandler tells.
func (c *Client) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return c.sendTable(ctx, http.MethodPut, name, o)
}

func (c *Client) sendTable(ctx context.Context, method, name string, o kv.TableOptions) (kv.TableInfo, error) {
	var info kv.TableInfo
	o.Storage = o.Storage.Canonical() // older servers know only "disc"
	r, err := request{method: method, path: tablePath(name, "")}.withJSON(o)
	if err != nil {
		return info, err
	}
	_, err = c.call(ctx, r, &info)
	switch {
	case errors.Is(err, ErrBadMethod):
		err = fmt.Errorf("%w; it cannot alter tables", ErrOlderNode)
	case isBadRequestWith(err, "unknown field"):
		err = fmt.Errorf("%w; it does not know one of these options, and nothing was changed (%s)", ErrOlderNode, err.Error())
	}
	return info, err
}

// AlterTable gives a table other options; zero fields of o stay as they are.
func (c *Client) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return c.sendTable(ctx, http.MethodPatch, name, o)
}

// DropTable removes a table from the whole cluster.
func (c *Client) DropTable(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: tablePath(name, "")}, nil)
	return err
}

// ClearTable deletes every key of a table.
func (c *Client) ClearTable(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: tablePath(name, "/entries")}, nil)
	return err
}

// Tables lists the tables.
func (c *Client) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	var body TablesJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1/tables"}, &body)
	tables := make([]kv.TableInfo, len(body.Tables))
	for i, j := range body.Tables {
		tables[i] = j.TableInfo
	}
	return tables, err
}

// Table describes one table.
func (c *Client) Table(ctx context.Context, name string) (kv.TableInfo, error) {
	var info kv.TableInfo
	_, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(name, "")}, &info)
	return info, err
}

// Members lists the nodes that the asked one knows.
func (c *Client) Members(ctx context.Context) ([]kv.Member, error) {
	var body MembersJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1/cluster/members"}, &body)
	return body.Members, err
}

// Forget removes a member that is gone for good; kv.ErrNoMember, kv.ErrMemberConnected.
func (c *Client) Forget(ctx context.Context, member string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: "/v1/cluster/members/" + pathSegment(member)}, nil)
	return err
}

// Status describes the asked node.
func (c *Client) Status(ctx context.Context) (kv.Status, error) {
	var status kv.Status
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1/cluster/status"}, &status)
	return status, err
}

func tablePath(table, rest string) string {
	return tablesPath + pathSegment(table) + rest
}

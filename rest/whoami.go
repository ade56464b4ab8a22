package rest

import (
	"context"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// Identity says as whom a node accepts a client, and what the client may do.
type Identity struct {
	// Name is empty if the node has no users. An end user's name is ISSUER:SUBJECT.
	Name      string `json:"name,omitempty"`
	IsEndUser bool   `json:"end_user"`
	// Expires is when an end user's token expires. It is zero for other logins.
	Expires time.Time `json:"expires,omitzero"`
	Grants  []Grant   `json:"grants"`
	// Truncated lists the issuer's grants that give only some of their prefixes, because a claim has too many values.
	Truncated []string `json:"truncated,omitempty"`
	// Held lists the prefixes under which an end user can hold records.
	Held []HeldPrefix `json:"held,omitempty"`
	// Spaces describes the issuer of an end user, or all issuers for an administrator, if they have spaces.
	Spaces []SpaceTables `json:"spaces,omitempty"`
}

// HeldPrefix is a prefix under which a user may write the records that name her as a holder.
type HeldPrefix struct {
	Table  string `json:"table"`
	Prefix string `json:"prefix"`
	// IsWith says that the records are in another table, and that this one only has keys within them.
	IsWith bool `json:"with,omitempty"`
	// NumRecords counts those that her devices copy. It is nil at a read replica, and until a node has read the table.
	NumRecords *int `json:"records,omitempty"`
	// HasExcess says that she holds more than the 1,000 that they copy.
	HasExcess bool `json:"excess,omitempty"`
}

// SpaceTables names the tables of an issuer's spaces. Only an administrator is told the Table of their members.
type SpaceTables struct {
	Issuer   string   `json:"issuer"`
	Table    string   `json:"table,omitempty"`
	Shared   []string `json:"shared"`
	Authored []string `json:"authored"`
}

// Grant is the role read, write or admin on the tables that match a pattern. With a Prefix, it covers
// only the keys that begin with it.
type Grant struct {
	Role   string `json:"role"`
	Table  string `json:"table"`
	Prefix string `json:"prefix,omitempty"`
}

// String returns the tables and the prefix as the users file has them.
func (g Grant) String() string {
	if g.Prefix == "" {
		return g.Table
	}
	return g.Table + ":" + g.Prefix
}

// WhoAmI returns the client's user and rights.
func (c *Client) WhoAmI(ctx context.Context) (Identity, error) {
	var id Identity
	_, err := c.call(ctx, request{method: http.MethodGet, path: httpwire.WhoAmIPath}, &id)
	return id, err
}

package rest

import (
	"context"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/internal/base/private"
	"github.com/kvnode/kvnode/internal/users/access"
)

const whoAmIPath = "/v1/whoami"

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
	// Spaces describes the issuer of an end user, or all issuers for an administrator, if they have spaces.
	Spaces []SpaceTables `json:"spaces,omitempty"`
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

// IdentityOf describes a login.
func IdentityOf(user access.Session) Identity {
	id := Identity{Name: user.Name(), IsEndUser: user.IsEndUser(), Expires: user.Expires(), Grants: []Grant{}, Truncated: private.Of(user).TruncatedGrants()}
	for _, grant := range user.Grants() {
		id.Grants = append(id.Grants, Grant{Role: grant.Role.String(), Table: grant.Table, Prefix: grant.Prefix})
	}
	for _, s := range private.Of(user).AllSpaces() {
		tables := SpaceTables{Issuer: s.Issuer, Shared: append([]string{}, s.Shared...), Authored: append([]string{}, s.Authored...)}
		if !user.IsEndUser() {
			tables.Table = s.Table
		}
		id.Spaces = append(id.Spaces, tables)
	}
	return id
}

func whoAmI(w *responseWriter, _ *http.Request) error {
	id := IdentityOf(w.user)
	if err := w.user.Check(anyLogin()); err != nil { // a token that has just expired would seem to grant nothing
		return err
	}
	w.setHeader("Cache-Control", "no-store")
	return writeJSON(w, id)
}

// WhoAmI returns the client's user and rights.
func (c *Client) WhoAmI(ctx context.Context) (Identity, error) {
	var id Identity
	_, err := c.call(ctx, request{method: http.MethodGet, path: whoAmIPath}, &id)
	return id, err
}

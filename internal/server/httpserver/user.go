package httpserver

import (
	"net/http"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/holders"
	"github.com/kvnode/kvnode/rest"
)

// userJSON describes the client's own login.
type userJSON struct {
	Name    string `json:"name,omitempty"`
	Role    string `json:"role,omitempty"`
	Metrics bool   `json:"metrics"`
	// ReadPrefixes and WritePrefixes are the parts of the table on which the user has a role that Role
	// does not include.
	ReadPrefixes  []string `json:"read_prefixes,omitempty"`
	WritePrefixes []string `json:"write_prefixes,omitempty"`
}

// getUser reports the client's role on one table, or on all. It does not consult the store, so it
// does not reveal whether the table exists.
func (s *Server) getUser(w *responseWriter, r *http.Request) error {
	if err := refuseEmptyParams(r, "table"); err != nil {
		return err
	}
	var tables []string
	if table, _ := param(r, "table"); table != "" {
		tables = []string{table}
	}
	user := userJSON{Name: w.user.Name(), Metrics: s.config.OpenMetrics || w.user.Check(access.Metrics()) == nil}
	for _, role := range access.Roles() {
		if w.user.Check(access.On(role, tables...).WithEndUsers()) == nil {
			user.Role = role.String()
		}
	}
	for _, table := range tables {
		user.ReadPrefixes, user.WritePrefixes = w.user.Keys(access.Read, table).Prefixes, w.user.Keys(access.Write, table).Prefixes
	}
	return writeJSON(w, user)
}

// IdentityOf describes a login.
func IdentityOf(user access.Session) rest.Identity {
	id := rest.Identity{Name: user.Name(), IsEndUser: user.IsEndUser(), Expires: user.Expires(), Grants: []rest.Grant{}, Truncated: user.TruncatedGrants()}
	for _, grant := range user.Grants() {
		id.Grants = append(id.Grants, rest.Grant{Role: grant.Role.String(), Table: grant.Table, Prefix: grant.Prefix})
	}
	for _, table := range user.HeldTables() {
		for _, held := range user.HeldPrefixes(table) {
			shown := rest.HeldPrefix{Table: table, Prefix: held.Prefix, IsWith: held.Records.Name() != table}
			if held.Records.Ready() == nil {
				records, isTruncated := held.Records.List(user.Name(), holders.Holder, held.Prefix)
				shown.NumRecords = new(len(records))
				shown.HasExcess = isTruncated
			}
			id.Held = append(id.Held, shown)
		}
	}
	for _, s := range user.AllSpaces() {
		tables := rest.SpaceTables{Issuer: s.Issuer, Shared: append([]string{}, s.Shared...), Authored: append([]string{}, s.Authored...)}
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

package rest

import (
	"net/http"

	"github.com/kvnode/kvnode/internal/users/access"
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

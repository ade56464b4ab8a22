package rest

import (
	"net/http"

	"github.com/kvnode/kvnode/access"
)

// userJSON describes the client's own login.
type userJSON struct {
	Name    string `json:"name,omitempty"`
	Role    string `json:"role,omitempty"`
	Metrics bool   `json:"metrics"`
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
		if w.user.Check(access.On(role, tables...)) == nil {
			user.Role = role.String()
		}
	}
	return writeJSON(w, user)
}

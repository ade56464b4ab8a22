package rest

import (
	"net/http"

	"github.com/kvnode/kvnode/access"
)

// need says what right a request takes; false if it takes no login. Every route has one.
type need func(r *http.Request) (access.Right, bool)

func noLogin(*http.Request) (access.Right, bool) { return access.Right{}, false }

// anyUser is also the need of routes that learn from the store what tables they are about: visible.go.
func anyUser(*http.Request) (access.Right, bool) { return access.AnyUser(), true }

func readAnyTable(*http.Request) (access.Right, bool) { return access.OnAny(access.Read), true }

func readTable(r *http.Request) (access.Right, bool) {
	return access.On(access.Read, r.PathValue("table")), true
}

func writeTable(r *http.Request) (access.Right, bool) {
	return access.On(access.Write, r.PathValue("table")), true
}

func adminTable(r *http.Request) (access.Right, bool) {
	return access.On(access.Admin, r.PathValue("table")), true
}

// readNamed is about the tables of the query, which are all if it names none.
func readNamed(r *http.Request) (access.Right, bool) {
	return access.On(access.Read, namesOf(r)...), true
}

func readAll(*http.Request) (access.Right, bool) { return access.Everywhere(access.Read), true }

func adminAll(*http.Request) (access.Right, bool) { return access.Everywhere(access.Admin), true }

func (s *Server) seeMetrics(*http.Request) (access.Right, bool) {
	return access.Metrics(), !s.config.OpenMetrics
}

package cli_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// tellLogin answers with one table, which is named after the login of the request.
func tellLogin(w http.ResponseWriter, r *http.Request) {
	login := r.Header.Get("Authorization")
	if user, password, ok := r.BasicAuth(); ok {
		login = user + ":" + password
	}
	_, _ = fmt.Fprintf(w, `{"tables":[{"name":%q}]}`, "<"+login+">")
}

func tellingLogin(t *testing.T) string {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(tellLogin))
	t.Cleanup(node.Close)
	return node.URL
}

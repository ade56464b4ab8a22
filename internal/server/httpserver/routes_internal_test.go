package httpserver

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/gateway"
)

// The table of rights in docs/generated/rights.md is made from the document, so no route may be missing there.
func TestTheDocumentHasExactlyTheRoutesAndSaysWhichTakeALogin(t *testing.T) {
	t.Parallel()
	s, err := NewServer(Config{Store: struct{ gateway.Store }{}, Metrics: http.NotFoundHandler()})
	require.NoError(t, err)
	doc, err := openapi3.NewLoader().LoadFromData([]byte(OpenAPI()))
	require.NoError(t, err)
	served, described := map[string]bool{}, map[string]bool{}
	for path, m := range s.paths {
		for method, rt := range m.routes {
			_, served[method+" "+path] = rt.need(httptest.NewRequestWithContext(t.Context(), method, "/", nil))
		}
	}
	for path, item := range doc.Paths.Map() {
		for method, operation := range item.Operations() {
			if !slices.Contains(operation.Tags, "plain") { // the plain API does its own routing
				described[method+" "+path] = operation.Security == nil
			}
		}
	}
	require.Equal(t, described, served)
}

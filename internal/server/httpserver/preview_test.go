package httpserver_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPreviewIsDocumentedAndCannotBeImported(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, "/v1/tables/t/keys/k", "a long value").status)
	listing := do(t, addr, http.MethodGet, "/v1/tables/t/entries?preview=6", "").body
	require.Contains(t, listing, `"preview":{"value":"a long","size":12}`)

	var page any
	require.NoError(t, json.Unmarshal([]byte(listing), &page))
	require.NoError(t, document(t).Components.Schemas["Page"].Value.VisitJSON(page))

	imported := do(t, addr, http.MethodPost, "/v1/tables/t/entries", listing, "Content-Type", "application/json")
	require.Equal(t, http.StatusBadRequest, imported.status)
	require.Equal(t, "a long value", do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "").body)
}

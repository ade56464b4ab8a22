package rest_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestATableIsNotClearedByARequestThatNamesKeys(t *testing.T) {
	t.Parallel()
	_, addr := populated(t, "a", "b")
	for _, request := range [][2]string{{"", `{"keys":[{"key":"a"}]}`}, {"", `["a"]`}, {"", "key=a"}, {"?key=a", ""}} {
		refusal := do(t, addr, http.MethodDelete, "/v1/tables/t/entries"+request[0], request[1])
		require.Contains(t, refusal.body, "POST .../entries/delete", request)
		require.Equal(t, "bad_request", refusal.code(t))
	}
	require.JSONEq(t, `{"count":2}`, do(t, addr, http.MethodGet, "/v1/tables/t/count", "").body)
	for _, body := range []string{"", "{ }\n", "null"} {
		require.Empty(t, do(t, addr, http.MethodDelete, "/v1/tables/t/entries", body).body)
	}
	require.JSONEq(t, `{"count":0}`, do(t, addr, http.MethodGet, "/v1/tables/t/count", "").body)
}

func TestAPrefixToDeleteIsPlainText(t *testing.T) {
	t.Parallel()
	_, addr := populated(t, "a", "b*1", "b2")
	const target = "/v1/tables/t/entries/delete-matching?"
	for _, query := range []string{"prefix=", "prefix=b&key=*"} {
		require.Equal(t, "bad_request", do(t, addr, http.MethodPost, target+query, "").code(t), query)
	}
	require.JSONEq(t, `{"count":1}`, do(t, addr, http.MethodPost, target+"prefix=b*", "").body)
}

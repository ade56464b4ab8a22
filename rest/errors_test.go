package rest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/rest"
)

func TestProgramCanTellWhyItsUserIsRefused(t *testing.T) {
	t.Parallel()
	for _, refusal := range []struct {
		code   string
		status int
		want   error
	}{
		{"unauthenticated", http.StatusUnauthorized, rest.ErrUnauthenticated},
		{"forbidden", http.StatusForbidden, rest.ErrForbidden},
		{"too_many_requests", http.StatusTooManyRequests, rest.ErrTooManyRequests},
		{"quota_exceeded", http.StatusRequestEntityTooLarge, rest.ErrQuotaExceeded},
	} {
		t.Run(refusal.code, func(t *testing.T) {
			t.Parallel()
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(refusal.status)
				_, _ = fmt.Fprintf(w, `{"code":%q,"message":"refused"}`, refusal.code)
			}))
			defer node.Close()
			client, err := rest.NewClient(node.URL)
			require.NoError(t, err)
			defer client.Close()

			_, err = client.Tables(t.Context())
			require.ErrorIs(t, err, refusal.want)
		})
	}
}

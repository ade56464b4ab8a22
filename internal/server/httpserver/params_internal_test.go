package httpserver

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/rest"
)

func TestParametersTakeUnitsAndBareNumbersKeepTheirs(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?bare=90&day=1d&short=1ms&size=64MiB&negative=-1s&empty=", http.NoBody)
	for name, want := range map[string]uint64{"bare": 90, "day": 86400, "short": 1, "absent": 0} {
		got, err := durationParam(r, name, time.Second)
		require.NoError(t, err)
		require.Equal(t, want, got, name)
	}
	for name, want := range map[string]uint64{"bare": 90, "size": 64 << 20, "absent": 0} {
		got, err := sizeParam(r, name)
		require.NoError(t, err)
		require.Equal(t, want, got, name)
	}
	for _, name := range []string{"negative", "empty"} {
		_, err := durationParam(r, name, time.Second)
		require.ErrorIs(t, err, rest.ErrBadRequest)
		_, err = sizeParam(r, name)
		require.ErrorIs(t, err, rest.ErrBadRequest)
	}
}

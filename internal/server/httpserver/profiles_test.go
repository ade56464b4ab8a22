package httpserver_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
)

func TestProfilesAreServedInTheFormatOfPprof(t *testing.T) {
	t.Parallel()
	addr := start(t, resttest.New(t))
	for name, sampleType := range map[string]string{"cpu?seconds=1": "nanoseconds", "heap": "inuse_space", "allocs": "alloc_space", "goroutine": "goroutine"} {
		unzipped, err := gzip.NewReader(strings.NewReader(do(t, addr, http.MethodGet, "/v1/profiles/"+name, "").body))
		require.NoError(t, err)
		profile, err := io.ReadAll(unzipped)
		require.NoError(t, err)
		require.Contains(t, string(profile), sampleType)
	}
	for name, advice := range map[string]string{"memory": "ask for cpu", "cpu?seconds=0": "1 to 300", "cpu?seconds=301": "1 to 300", "heap?seconds=1": "only for"} {
		require.Contains(t, do(t, addr, http.MethodGet, "/v1/profiles/"+name, "").body, advice)
	}
}

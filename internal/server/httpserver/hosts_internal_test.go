package httpserver

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func BenchmarkCheckOfHostAndOrigin(b *testing.B) {
	for _, c := range []struct {
		name, host string
		listed     []string
	}{
		{"default", "10.1.2.3:7070", nil},
		{"address with a list", "10.1.2.3:7070", []string{"kv.example"}},
		{"listed name", "kv.example:7070", []string{"kv.example"}},
	} {
		b.Run(c.name, func(b *testing.B) {
			o := newOrigins(Config{AllowHosts: c.listed})
			r := &http.Request{Method: http.MethodGet, Host: c.host, Header: http.Header{"User-Agent": {"kvnode"}, "Accept": {"*/*"}}}
			require.NoError(b, o.check(r))
			b.ReportAllocs()
			for b.Loop() {
				_ = o.check(r)
			}
		})
	}
}

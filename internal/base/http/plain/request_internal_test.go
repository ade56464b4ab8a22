package plain

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzATargetIsParsedAsByPackageURL(f *testing.F) {
	for _, target := range []string{"/", "//a:b@c/..", "/-_.~:@,=", "/a?", "/a??", "/a?b=%zz#c?", "/a%2Fb?c", "/a!"} {
		f.Add(target)
	}
	f.Fuzz(func(t *testing.T, target string) {
		p := requestParser{request: new(http.Request)}
		if p.parseLine("GET " + target + " HTTP/1.1") {
			want, err := url.ParseRequestURI(target)
			require.NoError(t, err)
			require.Equal(t, want, p.request.URL)
		}
	})
}

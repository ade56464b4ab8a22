package plain

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzThePipelineHeaderIsReadAsByNetHTTP(f *testing.F) {
	const name = headerPipeline + ": "
	for _, value := range []string{pipelineOffer, pipelineReport + "5"} {
		for _, lines := range []string{
			name + value, "keep-alive:  " + value + " ", name + "timeout=5, " + value, name + "timeout=5\r\n" + name + value,
			name + value + "\r\n" + name + "timeout=5", name + "\r\n" + name + value, name + value + "\r\n " + value, "A: " + value,
		} {
			f.Add(lines)
		}
	}
	f.Fuzz(func(t *testing.T, lines string) {
		request := "GET / HTTP/1.1\r\nHost: a\r\n" + lines + headEnd
		p := requestParser{request: new(http.Request)}
		if _, isPlain := p.parse([]byte(request)); isPlain {
			want, err := http.ReadRequest(bufio.NewReader(strings.NewReader(request)))
			require.NoError(t, err)
			require.Equal(t, want.Header[headerPipeline], p.request.Header[headerPipeline])
		}
		response := "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n" + lines + headEnd
		if got, _, size := parseResponse([]byte(response)); size > 0 {
			want, err := http.ReadResponse(bufio.NewReader(strings.NewReader(response)), nil)
			require.NoError(t, err)
			require.NoError(t, want.Body.Close())
			require.Equal(t, want.Header.Get(headerPipeline), got.report)
		}
	})
}

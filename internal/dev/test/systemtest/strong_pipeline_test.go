package systemtest_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The test pipelines by hand, because rest.Client does so only while the machine is fast enough.
func TestPipelinedReadsSeeEveryAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	const (
		read      = "GET /v1/tables/bank/keys/k HTTP/1.1\r\nHost: localhost\r\nKeep-Alive: kvnode-pipeline\r\n\r\n"
		batchSize = 10
	)
	voter, learner, _ := voterAndLearner(t)
	awaitConverged(t, voter, learner)
	conn := must(new(net.Dialer).DialContext(t.Context(), "tcp", learner.HTTPAddr()))
	defer func() { _ = conn.Close() }()
	in, numNewViews := bufio.NewReader(conn), 0
	for i := range 20 {
		value := strconv.Itoa(i)
		setEventually(t, voter, "bank", value)
		must(io.WriteString(conn, strings.Repeat(read, batchSize)))
		for range batchSize {
			resp, err := http.ReadResponse(in, nil)
			require.NoError(t, err)
			require.Equal(t, value, string(must(io.ReadAll(resp.Body))))
			require.NoError(t, resp.Body.Close())
			if resp.Header.Get("Keep-Alive") == "kvnode-pipeline=0" {
				numNewViews++
			}
		}
	}
	require.Positive(t, numNewViews, "the batches reach the strong tables")
}

package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// serveJob returns the URL of a node that starts a transform of the table t. The callback may
// change the job before each look at the table.
func serveJob(t *testing.T, look func(*kv.Job)) string {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		job := kv.Job{Table: "t", ID: 1, Kind: kv.TransformJob, State: kv.JobRunning, Plugin: "p", Done: 3, Total: 7}
		var answer any = job
		if r.URL.Path == "/v1/tables/t" {
			look(&job)
			answer = httpwire.NewTableJSON(kv.TableInfo{Name: "t", Options: kv.TableOptions{Consistency: kv.Strong}, Jobs: []kv.Job{job}})
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // an error fails the command
	}))
	t.Cleanup(node.Close)
	return node.URL
}

func TestWaitForAJobSurvivesLostConnections(t *testing.T) {
	t.Parallel()
	var looks atomic.Int32
	addr := serveJob(t, func(j *kv.Job) {
		if looks.Add(1) < 4 {
			panic(http.ErrAbortHandler)
		}
		j.State, j.Done = kv.JobDone, 7
	})
	attempt{"table transform t p --addr " + addr, 0, "done, 7 keys"}.check(t)
}

func TestInterruptedWaitSaysHowToStopTheJob(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	addr := serveJob(t, func(*kv.Job) { interrupt() })
	var out bytes.Buffer
	require.NotZero(t, cli.Run(ctx, strings.Fields("kvnode table transform t p --addr "+addr), strings.NewReader(""), &out, &out))
	require.Regexp(t, "stopped waiting\n  next: the job continues .*kvnode table transform t --cancel", out.String())
	attempt{"table transform t p --no-wait --addr " + addr, 0, "is running"}.check(t)
	attempt{"table info t --addr " + addr, 0, "transform with p: running, 3 of 7 keys"}.check(t)
}

func TestJobOfAReplacedTableIsNotSaidToContinue(t *testing.T) {
	t.Parallel()
	addr := serveJob(t, func(j *kv.Job) { j.ID++ })
	for _, command := range []string{"table transform t p", "table index add t f"} {
		_, errOut, code := run(t, append(strings.Fields(command), "--addr", addr))
		require.NotZero(t, code)
		require.Contains(t, errOut, "the job is no longer running")
		require.NotContains(t, errOut, "continues")
	}
}

func TestFailureOfAJobStaysText(t *testing.T) {
	t.Parallel()
	addr := serveJob(t, func(j *kv.Job) { j.State, j.Code, j.Message = kv.JobFailed, "refused", "\x1b[2J\nforged" })
	for command, want := range map[string]int{"table transform t p": rest.ExitConflict, "table info t": 0} {
		out, errOut, code := run(t, append(strings.Fields(command), "--addr", addr))
		require.Equal(t, want, code, errOut)
		require.Contains(t, out+errOut, "forged")
		require.NotRegexp(t, "\x1b|\nforged", out+errOut)
	}
}

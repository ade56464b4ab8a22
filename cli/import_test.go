package cli_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestAPageAndTheAnswerForSeveralKeysCanBeImported(t *testing.T) {
	t.Parallel()
	addr, file := startExampleNode(t), filepath.Join(t.TempDir(), "entries")
	attempt{line: "put carts bob 3 --addr " + addr}.check(t)
	for command, want := range map[string]string{
		"get carts bob nosuch":           `^put 1 entry into sessions\n$`,
		"scan carts --reverse --limit 1": `^put 1 entry into sessions\nthe file is only one page`,
	} {
		out, _, _ := run(t, append(strings.Fields(command), "--output", "json", "--addr", addr))
		require.Equal(t, 2, strings.Count(out, "\n"), out)
		require.NoError(t, os.WriteFile(file, []byte(out), 0o600))
		_, errOut, code := run(t, []string{"put", "sessions", "--from", file, "--addr", addr})
		require.Zero(t, code, errOut)
		require.Regexp(t, want, errOut)
	}
}

// failDuringElection fails the first writes of an import as a node does while strong tables change
// their leader.
func failDuringElection(t *testing.T, consistency string, codes ...string) (addr string, keys func() []string) {
	t.Helper()
	var (
		mu   sync.Mutex
		sent []string
	)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet {
			_ = json.NewEncoder(w).Encode(httpwire.NewTableJSON(kv.TableInfo{Name: "t", Options: kv.TableOptions{Consistency: kv.Consistency(consistency)}}))
			return
		}
		if sent = append(sent, r.Header.Get("Idempotency-Key")); len(sent) > len(codes) {
			_, _ = io.WriteString(w, `{"acked":2,"entries":[]}`)
			return
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(httpwire.ErrorJSON{Code: codes[len(sent)-1], Message: codes[len(sent)-1]})
	}))
	t.Cleanup(server.Close)
	return server.URL, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(sent)
	}
}

func TestOnlyACommandWithAnIdempotencyKeySuggestsOne(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"put t k v":        "retry with the same --idempotency-key",
		"table create t":   "check the result before you repeat",
		"table drop t":     "check the result before you repeat",
		"cluster voters a": "check the result before you repeat",
	} {
		addr, _ := failDuringElection(t, "strong", "outcome_unknown")
		_, errOut, _ := run(t, append(strings.Fields(command), "--addr", addr))
		require.Contains(t, errOut, want, command)
	}
}

func TestImportRetriesAcrossALeaderChange(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "entries")
	require.NoError(t, os.WriteFile(file, []byte(`{"key":"a","value":"1"} {"key":"b","value":"2"}`), 0o600))
	for _, c := range []struct {
		consistency    string
		codes          []string
		exit, attempts int
	}{
		{"strong", []string{"no_quorum", "outcome_unknown", "peer_failed"}, 0, 4},
		{"strong", []string{"no_quorum", "forbidden"}, rest.ExitDenied, 2},
		{"", []string{"peer_failed"}, rest.ExitUnavailable, 1},
		{"", []string{"overloaded", "overloaded"}, 0, 3},
		{"", []string{"overloaded", "peer_failed"}, rest.ExitUnavailable, 2},
	} {
		addr, keys := failDuringElection(t, c.consistency, c.codes...)
		_, errOut, code := run(t, []string{"put", "t", "--from", file, "--addr", addr})
		require.Equal(t, c.exit, code, errOut)
		require.NotEmpty(t, keys()[0])
		require.Equal(t, slices.Repeat(keys()[:1], c.attempts), keys(), "all attempts have one idempotency key")
	}
}

func TestImportIntoAShardedTableRetriesOnlyWhatWasNotWritten(t *testing.T) {
	t.Parallel()
	file := fileWith(t, `{"key":"a","value":"1"} {"key":"b","value":"2"}`)
	for failure, isRetried := range map[string]bool{"not_ready": true, "outcome_unknown": false, "peer_failed": false, "unsupported": false} {
		addr, keys := failDuringElection(t, "strong", "unsupported", failure)
		_, errOut, code := run(t, []string{"put", "t", "--from", file, "--addr", addr})
		require.Equal(t, isRetried, code == 0, errOut)
		require.Equal(t, []string{""}, slices.Compact(keys()[1:]), "only the first attempt has an idempotency key")
	}
}

func TestAnOversizedValueIsRefusedWithItsLine(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "entries.csv")
	require.NoError(t, os.WriteFile(file, []byte("key,value\na,1\nb,"+strings.Repeat("x", kv.MaxValueBytes+1)), 0o600))
	_, errOut, code := run(t, []string{"put", "carts", "--from", file, "--addr", startExampleNode(t)})
	require.Equal(t, rest.ExitUsage, code)
	require.Regexp(t, `^put 1 entry into carts\nkvnode: line 3: value too large`, errOut)
}

func TestAnExpiredRowDeletesWhatAnEarlierBatchStored(t *testing.T) {
	t.Parallel()
	addr, file := startExampleNode(t), filepath.Join(t.TempDir(), "entries.csv")
	rows := "key,value,expires\na,old,\nb,old,\n" + strings.Repeat("other,v,\n", 1000) + "a,new,2020-01-01\nb,new,2020-01-01\n"
	require.NoError(t, os.WriteFile(file, []byte(rows), 0o600))
	attempt{"put carts --ttl 1h --ack local --from " + file + " --addr " + addr, 0, "2 of those had the same key"}.check(t)
	attempt{"get carts a --addr " + addr, rest.ExitNotFound, ""}.check(t)
	attempt{"get carts other --addr " + addr, 0, "v"}.check(t)
}

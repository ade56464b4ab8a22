package systemtest_test

import (
	"io"
	"net/http"
	"path"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// openBehindProxy returns a node with some notes of 20 kB, and a device that has connected again to get them.
func openBehindProxy(t *testing.T, numNotes int, intercept func(http.ResponseWriter, *http.Request) bool) (*kvnode.Node, *shopDevice) {
	t.Helper()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "notes", kv.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay}))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	note := string(photo(0)[:20_000])
	for i := range numNotes {
		must(n.Put(ctx, "notes", oneKey(strconv.Itoa(i), note)))
	}
	d.link.intercept.Store(&intercept)
	d.link.core.Store(n)
	require.NoError(t, d.Sync(ctx))
	require.Equal(t, numNotes, must(d.Count(ctx, "notes", kv.Query{})))
	return n, d
}

func neverAnswer(r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client has left
	<-r.Context().Done()
}

func TestADevicePollsIfAProxyHoldsBackEndlessResponses(t *testing.T) {
	t.Parallel()
	n, d := openBehindProxy(t, 2, func(w http.ResponseWriter, r *http.Request) bool {
		isEndless := r.URL.Path == "/v1/feed" && r.Header.Get("Replica-Polls") == ""
		if isEndless {
			_ = http.NewResponseController(w).Flush()
			neverAnswer(r)
		}
		return isEndless
	})
	must(d.Put(testContext(t), "notes", oneKey("up", "1")))
	must(n.Put(testContext(t), "notes", oneKey("down", "2")))
	awaitBytes(t, d, "notes", "up", []byte("1"))
	awaitBytes(t, d, "notes", "down", []byte("2"))
}

func TestADeviceKeepsItsFeedIfOtherRequestsReachAFrozenNode(t *testing.T) {
	t.Parallel()
	var seen sync.Map
	var begin sync.Once
	var numFeeds atomic.Int64
	openBehindProxy(t, 1, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/v1/feed" {
			numFeeds.Add(1)
			return false
		}
		_, isRepeated := seen.LoadOrStore(path.Base(r.URL.Path), true)
		if !isRepeated {
			begin.Do(func() { numFeeds.Store(0) })
			neverAnswer(r)
		}
		return !isRepeated
	})
	require.Zero(t, numFeeds.Load())
}

func TestADeviceFetchesManyEntriesWithOneRequest(t *testing.T) {
	t.Parallel()
	var numRequests atomic.Int64
	openBehindProxy(t, 30, func(_ http.ResponseWriter, r *http.Request) bool {
		if path.Base(r.URL.Path) == "entry" {
			numRequests.Add(1)
		}
		return false
	})
	require.LessOrEqual(t, numRequests.Load(), int64(5))
}

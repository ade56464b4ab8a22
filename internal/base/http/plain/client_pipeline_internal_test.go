//go:build unix

package plain

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// trustedPipeline returns a pipeline with full credit, to a server that acts as the path says.
func trustedPipeline(t *testing.T) *pipeline {
	t.Helper()
	client := clientOf(t, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/absent":
			w.WriteHeader(http.StatusNotFound)
		case "/padded":
			w.Header().Set("Padding", strings.Repeat("x", MaxBytes))
		case "/chunked":
			_ = http.NewResponseController(w).Flush()
		case "/last":
			w.Header().Set("Connection", "close")
		case "/broken":
			panic(http.ErrAbortHandler)
		case "/stalled":
			<-t.Context().Done()
		}
		echoPath(w, r)
	})))
	return &pipeline{client: client, credit: maxCredit}
}

// behind reads "/own" in a batch whose leader has the context and reads the target.
func behind(leader context.Context, t *testing.T, p *pipeline, target string) {
	t.Helper()
	b, _ := p.join(Request{Method: http.MethodGet, Target: target})
	ctx := &joinSignal{Context: t.Context(), onWait: func() { p.lead(leader, b) }}
	resp, _, err := p.do(ctx, Request{Method: http.MethodGet, Target: "/own"}) //nolint:contextcheck // each caller has its own
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, "/own", string(body))
	require.Equal(t, 2, b.size)
}

// joinSignal is a context that calls onWait when it is first waited for.
type joinSignal struct {
	context.Context //nolint:containedctx // it is one

	onWait func()
}

func (s *joinSignal) Done() <-chan struct{} {
	if onWait := s.onWait; onWait != nil {
		s.onWait = nil
		onWait()
	}
	return s.Context.Done()
}

func TestAPipelinedReadGetsItsOwnResponseWhateverPrecedesIt(t *testing.T) {
	t.Parallel()
	for target, endsBatch := range map[string]bool{
		"/plain": false, "/absent": false, "/padded": false,
		"/chunked": true, "/last": true, "/broken": true, "/stalled": true,
	} {
		t.Run(target, func(t *testing.T) {
			t.Parallel()
			p := trustedPipeline(t)
			behind(t.Context(), t, p, target)
			requireEcho(t, p.client, "/next")
			if endsBatch {
				require.Equal(t, creditAfterFailure, p.credit)
			}
		})
	}
}

func TestAPipelinedReadOutlivesTheLeaderOfItsBatch(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p := trustedPipeline(t)
	behind(ctx, t, p, "/stalled")
	require.GreaterOrEqual(t, p.credit, minCredit)
}

func TestReadsArePipelinedOnlyWhileTheyAreQuickOnAverage(t *testing.T) {
	t.Parallel()
	prompt := &http.Response{Header: http.Header{headerPipeline: {pipelineReport + "5"}}}
	slow := &http.Response{Header: http.Header{headerPipeline: {pipelineReport + "5000"}}}
	p := new(Client).pipelineOf("t")
	isPipelinedAfter := func(note func(i int)) bool {
		for i := range 1000 {
			note(i)
		}
		b, _ := p.join(Request{})
		return b != nil
	}
	require.False(t, isPipelinedAfter(func(int) { p.note(new(http.Response), 0) }), "behind a proxy")
	require.False(t, isPipelinedAfter(func(int) { p.note(prompt, batchTimeout/2) }), "a distant node")
	require.True(t, isPipelinedAfter(func(int) { p.note(prompt, 0) }))
	require.False(t, isPipelinedAfter(func(int) { p.note(nil, 0) }), "reads that fail")
	p.credit = maxCredit
	require.False(t, isPipelinedAfter(func(i int) {
		if p.note(prompt, 0); i%20 == 0 {
			p.note(slow, 0)
		}
	}))
}

func TestGroupsAndBatchesAreBounded(t *testing.T) {
	t.Parallel()
	p := &pipeline{client: new(Client), credit: maxCredit}
	for i := range 2 * maxGroups {
		p.client.pipelineOf(fmt.Sprint("t", i))
		b, _ := p.join(Request{Method: http.MethodGet, Target: "/"})
		require.LessOrEqual(t, len(p.client.pipelines), maxGroups)
		require.Less(t, len(b.heads), fullBatchBytes+100)
	}
}

// fixedDeadline is a context that has a deadline, but never expires.
type fixedDeadline struct {
	context.Context //nolint:containedctx // it is one

	at time.Time
}

func (d fixedDeadline) Deadline() (time.Time, bool) { return d.at, true }

func TestAReadIsPipelinedOnlyIfItHasTimeToBeRepeated(t *testing.T) {
	t.Parallel()
	for left, isPipelined := range map[time.Duration]bool{batchTimeout: false, time.Hour: true} {
		client := trustedPipeline(t).client
		requireEcho(t, client, "/dial")
		client.numReads.Store(minConcurrentReads)
		resp, _, err := client.Do(fixedDeadline{t.Context(), time.Now().Add(left)}, Request{Method: http.MethodGet, Target: "/", Group: "t"})
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, isPipelined, client.pipelines["t"] != nil, left)
	}
}

func TestCloseIdleAppliesToAReadThatIsRepeatedAfterItsBatch(t *testing.T) {
	t.Parallel()
	p := trustedPipeline(t)
	b, _ := p.join(Request{Method: http.MethodGet, Target: "/broken"})
	ctx := &joinSignal{Context: t.Context(), onWait: func() {
		p.lead(t.Context(), b)
		p.client.CloseIdle()
	}}
	resp, _, err := p.do(ctx, Request{Method: http.MethodGet, Target: "/own"})
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Nil(t, p.client.takeIdle())
}

func TestCloseIdleAppliesToABatchThatIsNotYetSent(t *testing.T) {
	t.Parallel()
	p := trustedPipeline(t)
	b, _ := p.join(Request{Method: http.MethodGet, Target: "/"})
	p.client.CloseIdle()
	_ = b.send(t.Context(), p.client) // a timeout must not leave a connection either
	require.Nil(t, p.client.takeIdle())
}

func TestAFewLargeResponsesStopPipelining(t *testing.T) {
	t.Parallel()
	report := http.Header{headerPipeline: {pipelineReport + "5"}}
	for size, isPipelined := range map[int64]bool{0: true, 8 << 10: true, maxBatchedBytes: false, 1 << 62: false, -1: false} {
		for _, header := range []http.Header{report, nil} {
			p := &pipeline{credit: maxCredit}
			for i := range 1000 {
				if p.note(&http.Response{Header: report}, 0); i%50 == 0 {
					p.note(&http.Response{Header: header, ContentLength: size}, 0)
				}
			}
			require.Equal(t, isPipelined, p.credit >= minCredit, size)
		}
	}
}

package httpserver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/base/readshare"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const pipelineOffer = "Keep-Alive: kvnode-pipeline"

func TestABatchIsAnsweredInOneWrite(t *testing.T) {
	t.Parallel()
	for _, after := range []string{"", "GE", "GET /v1/tab", head("HEAD", "k")} {
		synctest.Test(t, func(t *testing.T) {
			w := newHijackServer(t, httpserver.Config{}).hijacked(t)
			defer func() { _ = w.Close() }()
			w.say(head("GET", "k", pipelineOffer) + head("GET", "absent", pipelineOffer) + after)
			written := make([]byte, 4<<10)
			n, err := w.Read(written)
			require.NoError(t, err)
			require.Equal(t, 2, strings.Count(string(written[:n]), pipelineOffer))
		})
	}
}

func TestAResponseOfAnySizeReportsItsCost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newHijackServer(t, httpserver.Config{})
		w := server.hijacked(t)
		for key, want := range map[string]string{
			"slow": "kvnode-pipeline=1000", "k": "kvnode-pipeline=0", "view": "kvnode-pipeline=0", "large": "kvnode-pipeline=0",
		} {
			if key == "slow" {
				time.AfterFunc(time.Millisecond, func() { close(server.resume) })
			}
			w.say(head("GET", key, pipelineOffer))
			resp, err := http.ReadResponse(w.in, nil)
			require.NoError(t, err)
			_, err = io.Copy(io.Discard, resp.Body)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			require.Equal(t, want, resp.Header.Get("Keep-Alive"), key)
		}
	})
}

type emptyView struct{}

func (v emptyView) Share() emptyView { return v }

func (emptyView) Close() {}

// readView answers whether the read had to wait for a new view.
func readView(ctx context.Context) (kv.Entry, error) {
	answer := "shared"
	_, err := readshare.Get(ctx, "store", func() (emptyView, error) {
		<-time.After(time.Second)
		answer = "new"
		return emptyView{}, nil
	})
	return kv.Entry{Value: []byte(answer)}, err
}

func TestOnlyReadsThatArrivedTogetherShareAView(t *testing.T) {
	t.Parallel()
	read := head("GET", "view", pipelineOffer)
	for name, c := range map[string]struct{ pieces, want []string }{
		"together":         {[]string{read + read + read}, []string{"new", "shared", "shared"}},
		"during the wait":  {[]string{read, read + read}, []string{"new", "new", "shared"}},
		"late last byte":   {[]string{read + read[:len(read)-1], "\n"}, []string{"new", "new"}},
		"after a write":    {[]string{read + head("DELETE", "k", pipelineOffer) + read}, []string{"new", "acked", "new"}},
		"without an offer": {[]string{read + head("GET", "view")}, []string{"new", "new"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newHijackServer(t, httpserver.Config{}).hijacked(t)
			for range 2 { // the second batch must not get the view of the first
				w.say(c.pieces...)
				for _, want := range c.want {
					resp, err := http.ReadResponse(w.in, nil)
					require.NoError(t, err)
					require.Contains(t, toEnd(t, resp.Body), want, name)
					require.NoError(t, resp.Body.Close())
				}
			}
		})
	}
}

func TestConcurrentReadersGetTheirOwnValues(t *testing.T) {
	t.Parallel()
	client, err := rest.NewClient(start(t, echoStore{}))
	require.NoError(t, err)
	defer client.Close()
	var readers errgroup.Group
	for reader := range 24 {
		readers.Go(func() error {
			for i := range 25 {
				key := fmt.Sprint(reader, "-", i)
				if value, err := client.Value(t.Context(), "t", key); string(value) != "t "+key {
					return errors.Join(err, fmt.Errorf("%s has the value %q", key, value))
				}
				if e, err := client.Get(t.Context(), "t", "absent"); !errors.Is(err, kv.ErrNotFound) || e.Context != "none" {
					return errors.Join(err, fmt.Errorf("the absent key has the context %q", e.Context))
				}
			}
			return nil
		})
	}
	require.NoError(t, readers.Wait())
}

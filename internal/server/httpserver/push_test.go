package httpserver_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// pushStore delivers every write, with its value as the context.
type pushStore struct{ *resttest.Store }

func (pushStore) Push(_ context.Context, _ string, writes []push.Write) (answers []push.Answer, _ error) {
	for _, w := range writes {
		answers = append(answers, push.Answer{Outcome: push.Delivered, Context: string(w.Value)})
	}
	return answers, nil
}

func onePush() push.Request {
	return push.Request{Writes: []push.Write{{Table: "t", Key: "k", Value: []byte("v")}}}
}

func TestPushIsAnsweredOnlyByAReadyNode(t *testing.T) {
	t.Parallel()
	peer := start(t, pushStore{resttest.New(t)})
	answers, err := push.Via(newClient(t, peer)).Send(t.Context(), onePush())
	require.NoError(t, err)
	require.Equal(t, []push.Answer{{Outcome: push.Delivered, Context: "v"}}, answers)

	starting := pushStore{resttest.New(t)}
	starting.SetReady(false, peer)
	_, err = push.Via(newClient(t, start(t, starting))).Send(t.Context(), onePush())
	require.ErrorIs(t, err, kv.ErrNotReady)
}

func TestPushRefusesBadBodiesBeforeItDecodesThem(t *testing.T) {
	t.Parallel()
	addr := start(t, pushStore{resttest.New(t)}, func(c *httpserver.Config) { c.MaxBodyBytes = 1 << 20 })
	require.Equal(t, "bad_request", do(t, addr, http.MethodPost, "/v1/push", "\x01\x00\x07").code(t))
	compressible := push.Request{Writes: []push.Write{{Table: "t", Key: "k", Base: make([]byte, 1<<20)}}}
	_, err := push.Via(newPlainClient(t, addr)).Send(t.Context(), compressible)
	require.ErrorIs(t, err, rest.ErrRequestTooLarge)
}

func TestPushRecognizesWhatIsNotANode(t *testing.T) {
	t.Parallel()
	for want, addr := range map[error]string{
		rest.ErrBadAnswer:   serveText(t, http.StatusOK, string(push.EncodeAnswers(nil))),
		rest.ErrUnreachable: serveText(t, http.StatusBadGateway, "<html>"),
	} {
		_, err := push.Via(newPlainClient(t, addr)).Send(t.Context(), onePush())
		require.ErrorIs(t, err, want)
	}
}

func TestPushTakesItsValueOnlyFromACompleteAndIntactUpload(t *testing.T) {
	t.Parallel()
	addr := start(t, pushStore{resttest.New(t)})
	core, w := push.Via(newClient(t, addr)), onePush().Writes[0]
	values := w.EncodeValues()
	digest := push.DigestOf(values)
	send := func(offset int, data []byte) {
		received, err := core.SendPart(t.Context(), push.Part{Digest: digest, Size: len(values), Offset: offset, Data: data})
		require.NoError(t, err)
		require.Equal(t, offset+len(data), received)
	}
	refused := func(why string) {
		_, err := core.Send(t.Context(), push.WithUpload(w, digest))
		require.ErrorContains(t, err, why)
	}
	send(0, values[:3])
	refused("does not have the whole upload")
	send(3, make([]byte, len(values)-3))
	refused("does not match its digest")
	send(0, values)
	answers, err := core.Send(t.Context(), push.WithUpload(w, digest))
	require.NoError(t, err)
	require.Equal(t, "v", answers[0].Context)
	refused("does not have the whole upload")

	named := "upload=" + digest.String()
	for _, query := range []string{"", "upload=ab&size=1&offset=0", named + "&size=1&offset=0", named + "&size=9&offset=-1", named + "&size=99999999&offset=0"} {
		require.Equal(t, "bad_request", do(t, addr, http.MethodPost, "/v1/push/parts?"+query, "ab").code(t), query)
	}
}

package systemtest_test

import (
	"bytes"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/kv"
)

func TestARepeatedUploadThatIsRefusedLeavesTheRestOfTheQuota(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openSignUps(t, local(t, "a"), "content_stored_bytes: 4MiB")
	must(s.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	anna, token := s.as("anna"), s.app.Token(t, "anna", nil)
	must(anna.PutFrom(ctx, "photos", "anna/first", distinctPhoto(0, 1900_000)))
	stored := must(s.Status(ctx)).Content.Bytes

	for i := range 3 { // a browser announces the size
		photo := must(io.ReadAll(distinctPhoto(1+i, 3<<20)))
		response := sendRaw(t, s.Node, "PUT /v1/tables/photos/keys?key=anna/large "+string(photo), "Authorization: Bearer "+token)
		require.Contains(t, response.body, "quota_exceeded")
	}
	require.Equal(t, stored, must(s.Status(ctx)).Content.Bytes)
	must(anna.PutFrom(ctx, "photos", "anna/small", distinctPhoto(10, 50_000)))

	for range 4 { // a stream has no size, so its first chunks are stored
		require.ErrorIs(t, errOf(anna.PutFrom(ctx, "photos", "anna/large", distinctPhoto(11, 20<<20))), access.ErrQuotaExceeded)
	}
	must(anna.PutFrom(ctx, "photos", "anna/another", distinctPhoto(12, 50_000)))
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestATransferOutlastsItsToken(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openSignUps(t, local(t, "a"), "content_value_bytes: 32MiB")
	must(s.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	photo := must(io.ReadAll(distinctPhoto(0, 24<<20))) // more than the buffers of a connection hold
	must(s.as("anna").PutFrom(ctx, "photos", "anna/old", bytes.NewReader(photo)))

	// Both transfers must begin while the token is valid. On a busy machine, that takes a longer-lived one.
	for lifetime := time.Second; ; lifetime *= 2 {
		token := s.app.Token(t, "anna", map[string]any{"exp": float64(time.Now().Add(lifetime-issuer.Tolerance).UnixMilli()) / 1000})
		send := func(method, key string, body io.Reader) (*http.Response, error) {
			r := must(http.NewRequestWithContext(ctx, method, "http://"+s.HTTPAddr()+"/v1/tables/photos/keys?key="+key, body))
			r.Header.Set("Authorization", "Bearer "+token)
			return httpClient(t).Do(r)
		}
		isValid := func() bool {
			return sendRaw(t, s.Node, "GET /v1/whoami", "Authorization: Bearer "+token).status == http.StatusOK
		}
		download, err := send(http.MethodGet, "anna/old", nil)
		require.NoError(t, err)
		defer func() { _ = download.Body.Close() }()
		var hasBegunInTime atomic.Bool
		pause := readerFunc(func([]byte) (int, error) {
			hasBegunInTime.Store(isValid())
			for isValid() {
				wait.Sleep(ctx, 50*time.Millisecond)
			}
			return 0, io.EOF
		})
		upload, err := send(http.MethodPut, "anna/new", io.MultiReader(bytes.NewReader(photo), pause, bytes.NewReader([]byte("end"))))
		if err == nil {
			require.NoError(t, upload.Body.Close())
		}
		if !hasBegunInTime.Load() {
			continue
		}
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, upload.StatusCode)
		require.True(t, bytes.Equal(photo, must(io.ReadAll(download.Body))))
		return
	}
}

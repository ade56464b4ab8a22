package systemtest_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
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

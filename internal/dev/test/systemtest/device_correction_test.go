package systemtest_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// offlineWithOldSchema returns a node that allows a stock of at most 500, and a device that does not know that yet.
func offlineWithOldSchema(t *testing.T, tea string) (*kvnode.Node, *shopDevice) {
	t.Helper()
	n := open(t, local(t, "a"))
	createStock(t, n)
	must(n.Put(testContext(t), "stock", oneKey("tea", tea)))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	must(n.AlterTable(testContext(t), "stock", kv.TableOptions{Schema: `{"properties":{"n":{"maximum":500}}}`}))
	return n, d
}

func TestADeviceDeliversTheCorrectionOfABlockedWrite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		oldPhotoBytes, newPhotoBytes int
		restarts                     bool
	}{
		"connected":       {},
		"across restarts": {restarts: true},
		"as a patch":      {oldPhotoBytes: 2000, newPhotoBytes: 2000},
		"in parts":        {newPhotoBytes: 200_000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			document := func(stock, photoBytes int) string {
				photo := make([]byte, photoBytes)
				must(rand.NewChaCha8([32]byte{}).Read(photo))
				return fmt.Sprintf(`{"n":%d,"photo":"%x"}`, stock, photo)
			}
			ctx := testContext(t)
			n, d := offlineWithOldSchema(t, document(10, c.oldPhotoBytes))
			must(d.Put(ctx, "stock", oneKey("tea", document(999, c.newPhotoBytes))))
			require.ErrorContains(t, d.deliverTo(n), "correct the value")
			must(n.Put(ctx, "stock", oneKey("tea", document(110, c.oldPhotoBytes))))
			retryUntil(t, nil, func() error {
				if shown := stockIn(must(d.Get(ctx, "stock", "tea"))); shown != 1099 {
					return fmt.Errorf("the device shows %d, which lacks the office's 100", shown)
				}
				return nil
			})

			if c.restarts {
				d.disconnect()
				d.restart()
			}
			must(d.Put(ctx, "stock", oneKey("tea", document(109, c.newPhotoBytes))))
			if c.restarts {
				d.restart()
				d.deliverWithoutAnswer(n)
				d.restart()
			}
			require.NoError(t, d.deliverTo(n))
			awaitStock(t, "tea", 109, n, d)
		})
	}
}

func TestADeviceDeliversACorrectionAfterAProxyHasRefusedThePush(t *testing.T) {
	t.Parallel()
	n, d := offlineWithOldSchema(t, `{"n":10}`)
	d.link.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/v1/push" {
			return false
		}
		d.link.intercept.Store(nil)
		w.WriteHeader(http.StatusRequestEntityTooLarge)
		return true
	}))
	d.sell("rice", -1) // after the refusal, the device sends this write alone, and holds the next back
	d.sell("tea", -989)
	require.ErrorContains(t, d.deliverTo(n), "correct the value")
	d.sell("tea", 990)
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 9, n, d)
}

func TestADeviceShowsARefusedValueInPlaceOfALaterSave(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	n, d := offlineWithOldSchema(t, `{"n":100}`)
	form := must(d.Get(ctx, "stock", "tea"))
	must(d.Put(ctx, "stock", oneKey("tea", `{"n":900}`)))
	must(d.Save(ctx, "stock", form, stockOf(96)))
	require.ErrorContains(t, d.deliverTo(n), "correct the value")
	require.JSONEq(t, `{"n":900}`, string(must(d.Get(ctx, "stock", "tea")).Value))
	must(d.Put(ctx, "stock", oneKey("tea", `{"n":90}`)))
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 86, n, d)
}

func TestADeviceSaysHowToCorrectAWriteThatMayHaveCounted(t *testing.T) {
	t.Parallel()
	n, d := offlineWithOldSchema(t, `{"n":10}`)
	d.sell("tea", -989)
	d.deliverWithoutAnswer(n)
	d.sell("tea", 990)
	require.ErrorContains(t, d.deliverTo(n), "run 'kvnode pending rm'")
	require.Equal(t, "tea:invalid_value tea:waiting", d.pending())

	must(d.DiscardPending(testContext(t), kv.PendingKeys{Table: "stock", Key: "tea"}))
	d.sell("tea", 1)
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 9, n, d)
}

func TestADeviceNamesWhatItDeletesAfterARebasedSave(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	n, d := offlineWithOldSchema(t, `{"n":10}`)
	d.sell("tea", 3)
	seen := must(d.Get(ctx, "stock", "tea"))
	must(d.DiscardPending(ctx, kv.PendingKeys{All: true}))
	must(d.Save(ctx, "stock", seen, stockOf(6)))
	must(d.Delete(ctx, "stock", []string{"tea"}))
	var last atomic.Pointer[push.Write]
	d.link.intercept.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/v1/push" {
			body := must(io.ReadAll(r.Body))
			r.Body = io.NopCloser(bytes.NewReader(body))
			last.Store(&must(push.DecodeRequest(body)).Writes[0])
		}
		return false
	}))
	require.NoError(t, d.deliverTo(n))
	require.True(t, last.Load().IsDelete)
	require.NotEmpty(t, last.Load().Context)
	require.ErrorIs(t, errOf(n.Get(ctx, "stock", "tea")), kv.ErrNotFound)
}

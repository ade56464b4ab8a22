package systemtest_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// A stock is deleted, a restore brings it back, and then its client takes the delete back.
func TestADeleteThatIsTakenBackAfterARestoreDoublesNothing(t *testing.T) {
	t.Parallel()
	for _, schema := range []string{"", kv.AnyJSON} {
		ctx, options, stock := testContext(t), stockOptions(), []byte(`{"n":100}`)
		options.Schema = schema
		n, sender := openPushedStock(t, options)
		delivered := newPushedKey(t, n, sender, "delivered", offlineHistory{first: stock})
		discarded := newPushedKey(t, n, sender, "discarded", offlineHistory{first: stock})
		must(n.Put(ctx, "stock", oneKey("saved", string(stock))))
		var backup bytes.Buffer
		require.NoError(t, n.Backup(ctx, &backup))

		ofDevice := delivered.send(delivered.writeOf('d', timedEdit{at: time.Hour}, stock, delivered.copied))
		ofClient := must(n.Delete(ctx, "stock", []string{"saved"}))
		must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))

		putBack := timedEdit{at: 2 * time.Hour, value: stock}
		delivered.send(delivered.writeOf('d', putBack, nil, ofDevice))
		discarded.send(discarded.writeOf('d', putBack, nil, push.Answer{TableID: ofDevice.TableID, Context: push.RestoreContext}))
		must(n.Save(ctx, "stock", kv.Entry{Key: "saved", Context: ofClient.Contexts[0]}, stock))
		for _, key := range []string{"delivered", "discarded", "saved"} {
			require.JSONEq(t, string(stock), string(must(n.Get(ctx, "stock", key)).Value), "%s, schema %q", key, schema)
		}
	}
}

package health_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

func TestHealthNamesTablesInMemoryAndWhatHoldsReceiptsBack(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for want, c := range map[string]struct {
		tables []kv.TableReceipts
		warns  bool
	}{
		"^the only member[^;]*$":                             {[]kv.TableReceipts{{Table: "stock", Bytes: 64 * mib}}, false},
		"table stock, which is only in memory.*storage disk": {[]kv.TableReceipts{{Table: "stock", InMemory: true}}, false},
		"take 80 MiB.* 70 MiB wait for b, c:": {[]kv.TableReceipts{
			{Table: "orders", Bytes: 40 * mib, LaggingBytes: 35 * mib, Lagging: []string{"b", "c"}},
			{Table: "stock", Bytes: 40 * mib, LaggingBytes: 35 * mib, Lagging: []string{"c"}},
		}, true},
		"at least 100000 devices take 96 MiB: a shorter --forget-devices-after": {[]kv.TableReceipts{{Table: "stock", Devices: 100_000, Bytes: 96 * mib, LargestBytes: 1000}}, false},
		"device 17 has the most, 60 MiB in table stock": {[]kv.TableReceipts{
			{Table: "orders", Bytes: 5 * mib, LargestDevice: "3", LargestBytes: mib, LaggingBytes: mib, Lagging: []string{"b"}},
			{Table: "stock", Bytes: 61 * mib, LargestDevice: "17", LargestBytes: 60 * mib},
		}, true},
	} {
		status := kv.Status{Name: "a", Ready: true, Members: []kv.Member{{Name: "a", Self: true, Connected: true}}, Receipts: c.tables}
		member := health.Check(health.Report{Status: status}, nil)[0]
		require.Regexp(t, want, strings.Join(member.Notes, "; "))
		require.Equal(t, c.warns, member.HasWarning(), want)
		require.Equal(t, health.Healthy, member.Health, "it must not stop a rollout")
	}
}

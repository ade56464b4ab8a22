package catalogue_test

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

// The elements of two records as release 88502d59 encodes them.
const (
	releasedHandler = "016373756d6261620203a2646675656c1903e86c6d656d6f72795f62797465731a0010000004f5f4"
	releasedPlugin  = "6373756d62616201020304a2646675656c1903e86c6d656d6f72795f62797465731a001000000506816169427b7d"
)

func requireEncoding[T any](t *testing.T, want string, r T) {
	t.Helper()
	b := record.NewCodec().Encode(r)
	require.Equal(t, want, hex.EncodeToString(b))
	back, err := record.Decode[T](record.NewCodec(), b)
	require.NoError(t, err)
	require.Equal(t, r, back)
}

func TestAQuarantineWithoutAnEndUserKeepsItsReleasedFields(t *testing.T) {
	q := catalogue.Quarantine{Table: "t", Key: []byte("k"), Time: 1}
	fields := hex.EncodeToString(record.NewCodec().Encode([]any{q.Table, 0, q.Key, "", q.Handler, "", false, "", q.Actor, 1})[1:])
	requireEncoding(t, "8a"+fields, q)
	q.EndUser = "a:b"
	requireEncoding(t, "8b"+fields+"63613a62", q)
}

func TestRecordsWithoutAMergeModeKeepTheirReleasedBytes(t *testing.T) {
	limits := kv.Limits{MemoryBytes: 1 << 20, Fuel: 1000}
	h := catalogue.Handler{TableEpoch: 1, Plugin: "sum", SHA256: "ab", Epoch: 2, Time: 3, Limits: limits, Rewriter: 4, Disabled: true}
	p := catalogue.Plugin{
		Name: "sum", SHA256: "ab", Number: 1, Size: 2, Chunks: 3, Time: 4, Limits: limits, Given: 5, Rewriter: 6, Imports: []string{"i"}, Check: []byte("{}"),
	}
	both := catalogue.Handlers{Active: h, Earlier: []catalogue.Handler{h}}
	requireEncoding(t, "8289"+releasedHandler+"8189"+releasedHandler, both)
	requireEncoding(t, "8b"+releasedPlugin, p)
	require.Equal(t, "f2d5c0c715afb1cba61de86b04299b4a", h.ID(record.NewCodec()), "quarantines are keyed by it")
	require.False(t, catalogue.HasAdditions(catalogue.KeyHandler+"t", written(both)))
	require.False(t, catalogue.HasAdditions(p.Key(), written(p)))

	both.Earlier[0].Merge, p.ThreeWay = kv.MergeSiblings, true
	requireEncoding(t, "8289"+releasedHandler+"818a"+releasedHandler+"68"+hex.EncodeToString([]byte("siblings")), both)
	requireEncoding(t, "8c"+releasedPlugin+"f5", p)
	require.True(t, catalogue.HasAdditions(catalogue.KeyHandler+"t", written(both)))
	require.True(t, catalogue.HasAdditions(p.Key(), written(p)))

	p.ThreeWay, p.Standby = false, true
	requireEncoding(t, "8d"+releasedPlugin+"f4f5", p)
	require.True(t, catalogue.HasAdditions(p.Key(), written(p)))
	requireEncoding(t, "8b"+releasedPlugin, p.WithoutAdditions())
}

func TestConfigurationAndLimitsPerByteAreAddedToTheReleasedBytes(t *testing.T) {
	limits := kv.Limits{MemoryBytes: 1 << 20, Fuel: 1000}
	released := catalogue.Handler{TableEpoch: 1, Plugin: "sum", SHA256: "ab", Epoch: 2, Time: 3, Limits: limits, Rewriter: 4, Disabled: true}
	h := released
	h.Config = "{}"
	requireEncoding(t, "8b"+releasedHandler+"60"+"627b7d", h)
	require.True(t, catalogue.HasAdditions(catalogue.KeyShadow+"t", written(h)))
	require.True(t, catalogue.HasAdditions(catalogue.KeyHandler+"t", written(catalogue.Handlers{Active: h})))

	h.Merge, h.Limits.FuelPerByte, h.Limits.MemoryPerByte = kv.MergeThreeWay, 1, 2
	require.Equal(t, released, h.WithoutAdditions())
	requireEncoding(t, "a46466"+"75656c1903e8"+"6c6d656d6f72795f62797465731a00100000"+
		"6d"+hex.EncodeToString([]byte("fuel_per_byte"))+"01"+"6f"+hex.EncodeToString([]byte("memory_per_byte"))+"02", h.Limits)
	p := catalogue.Plugin{Name: "sum", Limits: h.Limits}
	require.True(t, catalogue.HasAdditions(p.Key(), written(p)))
	require.False(t, catalogue.HasAdditions(p.Key(), written(p.WithoutAdditions())))
}

func TestRecordsOfAModuleWithACheckSaySo(t *testing.T) {
	limits := kv.Limits{MemoryBytes: 1 << 20, Fuel: 1000}
	p := catalogue.Plugin{
		Name: "sum", SHA256: "ab", Number: 1, Size: 2, Chunks: 3, Time: 4, Limits: limits, Given: 5, Rewriter: 4, Imports: []string{"i"}, Check: []byte("{}"),
	}.WithCheck()
	h := p.Handler(1, 3)
	h.Epoch, h.Disabled = 2, true
	require.True(t, h.ChecksWrites())
	requireEncoding(t, "8c"+releasedHandler+"6060f5", h)
	p.Rewriter = 6
	requireEncoding(t, "8e"+releasedPlugin+"f4f4f5", p)
}

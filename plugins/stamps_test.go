package plugins_test

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

func stampedConflict() plugins.Input {
	in := conflict("k", "a", "b")
	in.Stamps, in.Edit = []abi.Stamp{{Place: 9, Time: 2}, {Place: 3, Time: 1}}, 1
	return in
}

func TestAModuleWithoutListChangesGetsTheSameFrameWithStamps(t *testing.T) {
	echo := plugintest.Module(t, "echo")
	for _, module := range [][]byte{echo, wasm.WithExport(echo, abi.ExportListChanges, wasm.ExportedFunc)} {
		m := load(t, module, plugins.Limits{})
		require.False(t, m.Info().ListsChanges)
		require.Equal(t, resolve(t, m, conflict("k", "a", "b")), resolve(t, m, stampedConflict()))
		_, err := m.ListChanges(t.Context(), plugins.Edit{})
		require.ErrorIs(t, err, plugins.ErrNotListed)
	}
}

func TestAModuleGetsStampsInTheOrderOfTheirPlaces(t *testing.T) {
	m, in := load(t, plugintest.Module(t, "stamped"), plugins.Limits{}), stampedConflict()
	raw := resolve(t, m, in).Value
	const keyOffset = abi.HeaderBytes + 2*abi.VersionBytes + 8 + 2*abi.StampBytes
	f, err := abi.Decode(raw, binary.LittleEndian.Uint32(raw[abi.OffKey:])-keyOffset)
	require.NoError(t, err)
	require.Equal(t, []abi.Stamp{in.Stamps[1], in.Stamps[0]}, f.Stamps)
	require.Equal(t, 1, f.Edit)

	in.Edit = 2
	_, err = m.Resolve(t.Context(), in)
	require.ErrorIs(t, err, plugins.ErrInput)
	in.Stamps, in.Edit = make([]abi.Stamp, abi.MaxStamps+1), 0
	_, err = m.Resolve(t.Context(), in)
	require.ErrorIs(t, err, plugins.ErrInput)
}

func TestChangesAreReadWithinBounds(t *testing.T) {
	m := load(t, plugintest.Module(t, "stamped"), plugins.Limits{})
	many := make([]abi.Change, 5000)
	for i := range many {
		many[i] = abi.Change{Place: uint64(i), Value: 7, Kind: abi.ChangeKind(i % 3)}
	}
	many[abi.MaxStamps-1].Place = 0
	got, err := m.ListChanges(t.Context(), plugins.Edit{Key: []byte("k"), Value: abi.EncodeChanges(many)})
	require.NoError(t, err)
	require.Equal(t, many[:abi.MaxStamps-1], got.List)
}

func TestAFailedListOfChangesLeavesTheModuleUsable(t *testing.T) {
	m := load(t, plugintest.Module(t, "stamped"), plugins.Limits{Fuel: 10_000})
	one := abi.EncodeChanges([]abi.Change{{}})
	for reason, e := range map[string]plugins.Edit{
		"not a cart":            {Key: []byte("fail")},
		"unreachable":           {Key: []byte("trap")},
		"out of fuel":           {Key: []byte("loop")},
		"unknown status":        {Key: []byte("status")},
		"output outside memory": {Key: []byte("pointer"), Value: one},
		"changes: bytes 23":     {Key: []byte("k"), Value: one[1:]},
		"changes: kind 3":       {Key: []byte("k"), Value: abi.EncodeChanges([]abi.Change{{Kind: 3}})},
	} {
		_, err := m.ListChanges(t.Context(), e)
		require.ErrorContains(t, err, reason)
		_, isTrap := errors.AsType[*plugins.Trap](err)
		require.Equal(t, reason != "not a cart", isTrap, reason)
		_, err = m.ListChanges(t.Context(), plugins.Edit{Key: []byte("k"), Value: one})
		require.NoError(t, err)
	}
}

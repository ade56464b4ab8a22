package ownrules_test

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/dev/test/sumhandler"
	"github.com/kvnode/kvnode/internal/model/ownrules"
)

// The merges are tested with the real json-merge, in package documenttest.

func TestOnlyAModuleWithRulesIsLinkedAndOnlyOnce(t *testing.T) {
	t.Parallel()
	require.Equal(t, sumhandler.Module(), ownrules.Link(sumhandler.Module(), []byte("first")))

	linked := ownrules.Link(ownrules.Link(rulesplugin.Unlinked("{}"), []byte("first")), []byte("second"))
	require.Nil(t, wasmsection.FindExport(linked, "kv_abi_version"), "0.3.0 must not take it for a handler")
	plugin, copied := ownrules.Split(linked)
	require.Equal(t, rulesplugin.Unlinked("{}"), plugin)
	require.Equal(t, "first", string(copied))
}

// Whoever builds a plugin can put any module in the place of json-merge.
func FuzzApplySurvivesAnyPlaces(f *testing.F) {
	const document = "[[1],22]"
	for _, ranges := range [][]uint32{{0, 8, 1, 4, 5, 7}, {1, 4, 2, 7}, {1, 4, 1, 4}, {5, 9}, {4, 1}} {
		var records []byte
		for i := 0; i < len(ranges); i += 2 {
			records, _ = binary.Append(records, binary.LittleEndian, [9]uint32{ranges[i], ranges[i+1]})
		}
		f.Add(records)
		f.Add(records[:len(records)-1])
	}
	f.Fuzz(func(t *testing.T, records []byte) {
		offer := ownrules.Result{Value: append([]byte(document+"\x00"), records...)}
		result, err := ownrules.Apply(offer, 100, func(ownrules.Place) (ownrules.Result, error) { return ownrules.Result{}, nil })
		if err != nil {
			require.ErrorAs(t, err, new(ownrules.MergeError))
			return
		}
		require.Equal(t, document, string(result.Value))
	})
}

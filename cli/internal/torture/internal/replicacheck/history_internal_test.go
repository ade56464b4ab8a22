package replicacheck

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestHistoriesAreChecked(t *testing.T) {
	for script, want := range map[string]error{
		"read 1, read 1, write 2, read 2":              nil,
		"read 2, read 1":                               errWentBack,
		"read 2, empty":                                errWentBack,
		"read 1, write 2, read 1":                      errOwnWrite,
		"read 1, late 2, read 1":                       nil,
		"half 1":                                       nil,
		"strong, half 1":                               errPartial,
		"read 2, copy, read 1":                         errWentBack,
		"faults, read 2, copy, read 1":                 nil,
		"faults, read 2, read 1, copy":                 nil,
		"faults, write 2, copy, read 1":                nil,
		"faults, read 2, read 1":                       errWentBack,
		"faults, copy, read 2, read 1":                 errWentBack,
		"faults, read 2, copy-elsewhere, read 1":       errWentBack,
		"faults, read 3, read 2, read 1, copy":         errWentBack,
		"strong, faults, read 2, copy, read 1, read 2": errWentBack,
	} {
		w := New(nil, strings.Contains(script, "strong"))
		w.begin(strings.Contains(script, "faults"))
		s := w.newSession("r0")
		for step := range strings.SplitSeq(script, ", ") {
			verb, operand, _ := strings.Cut(step, " ")
			n, _ := strconv.Atoi(operand)
			switch verb {
			case "read":
				s.read(map[string]int{"k": n, "k" + pairSuffix: n}, w.numFullCopies("r0"))
			case "half":
				s.read(map[string]int{"k" + pairSuffix: n}, 0)
			case "empty":
				s.read(nil, 0)
			case "write", "late":
				s.wrote("k", n, verb == "late")
			case "copy":
				w.RecordFullCopy("r0")
			case "copy-elsewhere":
				w.RecordFullCopy("r1")
			}
		}
		require.ErrorIs(t, w.check(), want, script)
	}
}

func TestACounterIsItsGreatestSibling(t *testing.T) {
	require.Equal(t, 10, counterOf(kv.Entry{Value: []byte("9"), Siblings: []kv.Version{{Value: []byte("10")}, {Value: []byte("9")}}}))
}

func TestEveryDifferenceFromTheCoreIsFound(t *testing.T) {
	core := map[string]kv.Entry{"k": {}}
	require.NoError(t, compareEntries(core, core))
	for _, replica := range []map[string]kv.Entry{
		{},
		{"k": {}, "deleted": {}},
		{"k": {Value: []byte("old")}},
		{"k": {State: kv.Kept}},
		{"k": {Siblings: []kv.Version{{Dot: "1"}}}},
	} {
		require.ErrorIs(t, compareEntries(core, replica), errDiffers, replica)
	}
}

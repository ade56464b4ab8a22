package history_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/kv"
)

// mergeSettings merges lines such as "price = 20", of which the newer change wins. It sorts and reformats them, drops
// all other lines, and reports no overlaps.
func mergeSettings(older, newer, base history.Value) (history.Value, []string, error) {
	parse := func(v history.Value) map[string]string {
		settings := map[string]string{}
		for line := range strings.Lines(string(v.Bytes)) {
			if name, value, ok := strings.Cut(line, "="); ok {
				settings[strings.TrimSpace(name)] = strings.TrimSpace(value)
			}
		}
		return settings
	}
	merged, before := parse(older), parse(base)
	for name, value := range parse(newer) {
		if value != before[name] {
			merged[name] = value
		}
	}
	out := history.Value{Exists: true}
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		out.Bytes = append(out.Bytes, name+"="+merged[name]+"\n"...)
	}
	return out, nil, nil
}

func TestUndoWithAHandlerThatReportsNoOverlaps(t *testing.T) {
	t.Parallel()
	edit := &history.Edit{Base: []byte("price = 20\nnote = old"), Value: []byte("price = 2\nnote = old")}
	undo := func(shown string) (history.Value, error) {
		return history.Revert(edit, history.Value{Bytes: []byte(shown), Exists: true}, mergeSettings)
	}
	undone, err := undo("price = 2\nnote = new")
	require.NoError(t, err)
	require.Equal(t, "note=new\nprice=20\n", string(undone.Bytes))

	for shown, reason := range map[string]string{
		"price = 25\nnote = new":           "other edits have changed the value",
		"price = 2\nnote = new\n# on sale": "other edits have changed the value",
		"price = 20\nnote = new":           "would change nothing",
	} {
		_, err := undo(shown)
		require.ErrorIs(t, err, kv.ErrConflict, shown)
		require.ErrorContains(t, err, reason, shown)
	}
}

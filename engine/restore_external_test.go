package engine_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/kv"
)

func TestFailedRestoreSaysWhichStrongTableIsIncomplete(t *testing.T) {
	for name, c := range map[string]struct {
		mode    kv.RestoreMode
		changed []kv.RestoredTable
		err     error
		want    string
	}{
		"in place": {
			kv.RestoreEmpty,
			[]kv.RestoredTable{{Name: "first"}, {Name: "second"}},
			&restoring.IncompleteError{Table: "second", Err: kv.ErrDiskFull},
			"(restored whole: first; incomplete or dropped: second; no other",
		},
		"after a merge": {kv.RestoreMerge, []kv.RestoredTable{{Name: "first"}}, kv.ErrDiskFull, "(restored whole: first; no other"},
		"after a drop":  {kv.RestoreReplace, []kv.RestoredTable{{Name: "first", DroppedFirst: true}}, kv.ErrDiskFull, "(restored whole: first; no other"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				write := func(context.Context, source.Restorer) ([]kv.RestoredTable, error) { return c.changed, c.err }
				_, err := open(t, "", "a").Node("a").RestoreWithout(t.Context(), backupOf(t), engine.RestoreSection{Write: write}, kv.RestoreAs(c.mode))
				require.ErrorContains(t, err, c.want)
			})
		})
	}
}

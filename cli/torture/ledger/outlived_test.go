package ledger_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/torture/ledger"
)

func TestDeleteThatThePowerHasUndoneTakesEffectThroughWhoSawIt(t *testing.T) {
	for _, hasSeen := range []bool{true, false} {
		l, p := ledger.NewOnDisk("a"), ledger.Place{Table: "t", Key: "k"}
		do := func(w *ledger.Write, o ledger.Outcome) {
			l.Begin(w)
			l.End(w, ledger.Answer{Outcome: o, Acked: 1})
		}
		read := l.Look(p)
		l.Show(read, "a", nil)
		do(&ledger.Write{ID: "old", Place: p}, ledger.Written)
		do(&ledger.Write{ID: "delete", Place: p, Deleted: true}, ledger.Unknown)
		if hasSeen {
			read = l.Look(p)
			l.Show(read, "a", nil)
		}
		l.Checkpoint(map[ledger.Place][]string{p: {"old"}})
		do(&ledger.Write{ID: "new", Place: p, Read: read}, ledger.Written)
		l.Checkpoint(map[ledger.Place][]string{p: {"new"}})
		require.Equal(t, hasSeen, len(l.Violations()) == 0, "%v", l.Violations())
	}
}

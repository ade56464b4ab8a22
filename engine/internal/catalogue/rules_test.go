package catalogue_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/dev/test/proptest"
	"github.com/kvnode/kvnode/kv"
)

// written encodes the records as concurrent versions, oldest first.
func written[T any](records ...T) (out []replica.Version) {
	for i, r := range records {
		out = append(out, replica.Version{Stamp: clock.Timestamp(i + 1), Value: record.NewCodec().Encode(r)})
	}
	return out
}

func TestWinningTableRecord(t *testing.T) {
	one, all := kv.TableOptions{Deletes: kv.HiddenDeletes, Ack: kv.AckOne}, kv.TableOptions{Deletes: kv.HiddenDeletes, Ack: kv.AckAll}
	first := catalogue.Table{Epoch: 1, Live: true, Options: all}
	for name, tt := range map[string]struct {
		records []catalogue.Table
		want    catalogue.TableFact
	}{
		"of two creations the earlier":     {[]catalogue.Table{first, {Epoch: 1, Live: true, Options: one}}, catalogue.TableFact{Table: first, Rejected: []kv.TableOptions{one}}},
		"a drop over what it did not see":  {[]catalogue.Table{{Epoch: 2}, first}, catalogue.TableFact{Epoch: 2, Options: kv.TableOptions{}}},
		"what exists over what is dropped": {[]catalogue.Table{{Epoch: 1}, first}, catalogue.TableFact{Table: first}},
	} {
		t.Run(name, func(t *testing.T) {
			winner, found := catalogue.TableOf(record.NewCodec(), written(tt.records...))
			require.True(t, found)
			require.Equal(t, tt.want.Epoch, winner.Epoch)
			require.Equal(t, tt.want.Live, winner.Live)
			require.Equal(t, tt.want.Rejected, winner.Rejected)
			if winner.Live {
				require.Equal(t, tt.want.Options, winner.Options)
			}
		})
	}
}

func TestRecordsOfNewerNodesAreIgnored(t *testing.T) {
	type newer struct {
		_                  struct{} `cbor:",toarray"`
		Actor, Name, Extra string
	}
	f := catalogue.NewFacts()
	f.Learn(catalogue.KeyMember+"n1", written(newer{Name: "n1"}))
	require.Empty(t, f.Members)
}

func TestActiveHandlerDoesNotDependOnSiblingOrder(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		side := rapid.Custom(func(t *rapid.T) catalogue.Handlers {
			sha := rapid.SampledFrom([]string{"aa", "bb", "cc"}).Draw(t, "module")
			return catalogue.Handlers{Active: catalogue.Handler{
				TableEpoch: 1, Plugin: "p", SHA256: sha, Epoch: rapid.Uint64Range(1, 3).Draw(t, "epoch"), Time: rapid.Uint64Range(1, 3).Draw(t, "time"),
			}}
		})
		a, b := side.Draw(t, "one side"), side.Draw(t, "other side")
		winner, _ := catalogue.HandlersOf(record.NewCodec(), written(a, b), 1)
		again, _ := catalogue.HandlersOf(record.NewCodec(), written(b, a), 1)
		require.Equal(t, again.Active, winner.Active)
		if !a.Active.SameModule(b.Active) {
			require.Len(t, winner.Earlier, 1, "the other side's handler is kept for rollback")
		}
	})
}

func TestConcurrentRetirementsAcceptOnlyTheirIntersection(t *testing.T) {
	gone := clock.Actor{}
	seal := func(lo, hi uint64, table string) catalogue.Retirement {
		return catalogue.Retirement{Actor: gone, Entries: []catalogue.RetirementEntry{{ID: catalogue.PartitionID{Table: table}, Known: []uint64{lo, hi}}}}
	}
	both := seal(1, 5, "t").And(seal(3, 9, "t"))
	require.Equal(t, []uint64{3, 5}, both.Entries[0].Known)
	require.True(t, both.Says(seal(1, 5, "t")), "only what both sides accepted is accepted")
	require.False(t, seal(1, 5, "t").Says(both))
	require.Empty(t, seal(1, 5, "t").And(seal(1, 5, "other")).Entries, "one side had nothing of it there")
}

func TestRetirementKeepsTheLatestEpochsWhenItIsMergedAndStored(t *testing.T) {
	old, moved := catalogue.PartitionID{Table: "t", Epoch: 1}, catalogue.PartitionID{Table: "t", Epoch: 3}
	before := catalogue.Retirement{Entries: []catalogue.RetirementEntry{{ID: old, Known: []uint64{1, 5}}}}
	after := catalogue.Retirement{}.WithEpochs([]catalogue.PartitionID{moved, old, {Table: "other", Epoch: 1}})
	require.Equal(t, []catalogue.RetirementEntry{{ID: moved}}, after.Entries)
	require.Equal(t, after, before.And(after))
	require.Equal(t, after, after.And(before))
	require.True(t, after.Says(catalogue.Retirement{}), "an empty entry accepts nothing")

	sample, err := os.ReadFile("testdata/retirement.cbor")
	require.NoError(t, err)
	stored, _ := catalogue.RetirementOf(record.NewCodec(), []replica.Version{{Value: sample}})
	require.Equal(t, after.Entries, stored.Entries)
}

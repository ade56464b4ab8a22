package catalogue_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

func restorer() clock.Actor { return clock.ActorFrom([clock.ActorSize]byte{1, 2, 3}) }

// Disks have these bytes, so they must stay readable.
func TestStagingRecordIsStable(t *testing.T) {
	t.Parallel()
	want := catalogue.Staging{Table: "carts", Epoch: 1 << 29, Options: kv.TableOptions{Storage: kv.OnDisk}, Node: "a", Actor: restorer()}
	stored, err := os.ReadFile("testdata/staging.cbor")
	require.NoError(t, err)
	f := catalogue.NewFacts()
	f.Learn("f/carts/536870912", []replica.Version{{Value: stored}})
	require.Equal(t, map[string]catalogue.Staging{want.Key(): want}, f.Stagings)
}

func TestRestoreRecordIsStableAndNoTableRecord(t *testing.T) {
	t.Parallel()
	c, want := record.NewCodec(), catalogue.Restore{Epoch: 1 << 29, Actor: restorer(), Counters: []uint64{0, 7}, Replaces: true}
	stored, err := os.ReadFile("testdata/restore.cbor")
	require.NoError(t, err)
	versions := []replica.Version{{Dot: clock.Dot{Actor: restorer(), Counter: 1}, Value: stored}}
	got, _, _ := catalogue.RestoreOf(c, versions, want.Epoch)
	require.Equal(t, want, got)
	_, isTable := catalogue.TableOf(c, versions)
	require.False(t, isTable)

	versions[0].Dot.Actor, want.Counters = clock.ActorFrom([clock.ActorSize]byte{4}), nil
	got, _, _ = catalogue.RestoreOf(c, versions, want.Epoch)
	require.Equal(t, want, got, "a rewritten record has no counters")
}

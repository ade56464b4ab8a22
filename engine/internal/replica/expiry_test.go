package replica_test

import (
	"encoding/hex"
	"math"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

func expiring(t *testing.T, r *replica.Replica, key string, at int64) {
	t.Helper()
	_, err := r.Write(replica.Write{Key: key, Value: []byte("v"), Ends: replica.InstantOf(at)})
	require.NoError(t, err)
}

func TestExpiryTimeIsReplicatedAndFingerprinted(t *testing.T) {
	author, reader := clock.ActorFrom([16]byte{1}), replica.New(clock.ActorFrom([16]byte{2}), replica.Options{})
	one, other := replica.New(author, replica.Options{}), replica.New(author, replica.Options{})
	expiring(t, one, "k", 0x0a0b0c0d0e0f)
	expiring(t, other, "k", 5)
	require.NotEqual(t, one.Sum(), other.Sum())

	sent, _ := one.Drain(math.MaxInt)
	wire := sent.AppendBinary(nil)
	require.Equal(t, "0101"+"01000000000000000000000000000000"+"0101016b01"+"0000000a0b0c0d0e0f01"+"00000000000000010176000000", hex.EncodeToString(wire))
	arrived, err := replica.ParseDelta(wire)
	require.NoError(t, err)
	_, err = reader.Receive(arrived)
	require.NoError(t, err)
	require.Equal(t, one.Sum(), reader.Sum())
	require.EqualValues(t, 0x0a0b0c0d0e0f, replica.ExpiryOf(reader.Get("k")).UnixMilli())
}

func TestKeysExpireInOrderOfTheirLatestExpiryTime(t *testing.T) {
	r := replica.New(clock.ActorFrom([16]byte{1}), replica.Options{})
	expiring(t, r, "prolonged", 1)
	expiring(t, r, "second", 3)
	expiring(t, r, "first", 2)
	expiring(t, r, "prolonged", 4)
	require.Equal(t, 2, r.NumEnded(replica.InstantOf(3)))
	require.Equal(t, []string{"first"}, r.Expire(replica.InstantOf(3), 1))
	require.Equal(t, []string{"second"}, r.Expire(replica.InstantOf(3), 9))
	require.Equal(t, []string{"prolonged"}, r.Expire(replica.InstantOf(4), 9))
	require.False(t, r.HasEndings())
	require.Zero(t, r.Len())
}

// Keys with one version are stored in cells, and overwritten versions as ancestors. The allocator rounds
// both up to these sizes anyway.
func TestExpiryAndEditTimesDoNotEnlargeStoredVersions(t *testing.T) {
	require.LessOrEqual(t, unsafe.Sizeof(replica.Version{}), uintptr(72))
	require.LessOrEqual(t, unsafe.Sizeof(replica.Ancestor{}), uintptr(80))
	require.LessOrEqual(t, replica.FlatCellSize, 40)
	require.LessOrEqual(t, replica.WideCellSize, 144)
}

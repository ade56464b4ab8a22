package feed_test

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

func goldenDeviceFrame() feed.Frame {
	rights := feed.Access{Read: access.Keys{All: true}, Write: access.Keys{Prefixes: []string{"shop17/"}}, AllowsOfflineWrites: true}
	return feed.Frame{Answered: 5, Confirmed: []bool{true, false, false, true, false, false, false, false, true}, Sections: []feed.Section{
		{Kind: feed.Begin, Table: "t", ID: 2, Access: rights, Token: "w0"},
		{Kind: feed.Compare, Table: "t", Comparison: 1, Buckets: 1024},
		{Kind: feed.Bucket, Table: "t", Bucket: 300, Entries: goldenEntries()[1:2]},
	}}
}

func goldenDeviceRequest() feed.Request {
	r := goldenRequest()
	r.IsDevice, r.Copies[0].MustCompare = true, true
	return r
}

func goldenDeviceSync() feed.Sync {
	sums := feed.NewSums(&feed.Section{Table: "t", Comparison: 1, Buckets: 4})
	for _, e := range goldenEntries()[1:] {
		sums.Add(&e) // so the golden file also has the hashes
	}
	pending := &kv.PendingSummary{Writes: 3, Blocked: 1, Bytes: 700, MaxBytes: 1 << 28, Age: time.Hour}
	return feed.Sync{
		ID: 5, Report: feed.Report{Bytes: 400, DeviceID: "0a1b", Pending: pending}, Sums: sums,
		Deliveries: []push.Delivery{{Table: "t", TableID: 2, Key: "k", Context: "ctx"}},
	}
}

func TestMessagesOfADeviceAreDecodedAsTheyWere(t *testing.T) {
	req, err := feed.DecodeRequest(goldenDeviceRequest().Encode())
	require.NoError(t, err)
	require.Equal(t, goldenDeviceRequest(), req)

	want := goldenDeviceSync()
	want.Sums.Buckets = []uint64{0, 7, 0, 0}
	got, err := feed.DecodeSync(want.Encode())
	require.NoError(t, err)
	require.Zero(t, got.Sums.Of(3))
	want.Sums.Buckets = want.Sums.Buckets[:2]
	require.Equal(t, want, got)
}

func TestSyncOfADeviceIsBounded(t *testing.T) {
	for name, s := range map[string]feed.Sync{
		"deliveries": {ID: 1, Deliveries: make([]push.Delivery, feed.MaxDeliveries+1)},
		"sums":       {ID: 1, Sums: &feed.Sums{Table: "t", Buckets: append(make([]uint64, feed.MaxBuckets), 1)}},
		"ID":         {ID: 1, Report: feed.Report{DeviceID: string(make([]byte, 65))}},
	} {
		_, err := feed.DecodeSync(s.Encode())
		require.ErrorIs(t, err, feed.ErrMalformed, name)
	}
}

func TestBucketsHaveEightToSixteenKeys(t *testing.T) {
	for keys, want := range map[int]int{0: 1, 16: 1, 17: 2, 200_000: 16384, 1 << 30: feed.MaxBuckets} {
		require.Equal(t, want, feed.BucketsFor(keys))
	}
}

func TestHashCoversWhatAReaderSees(t *testing.T) {
	seen := map[uint64]bool{}
	for _, change := range []func(*kv.Entry){
		func(*kv.Entry) {},
		func(e *kv.Entry) { e.Key += "x" },
		func(e *kv.Entry) { e.Value = nil },
		func(e *kv.Entry) { e.Context = "other" },
		func(e *kv.Entry) { e.State = kv.Resolved },
		func(e *kv.Entry) { e.Expires = goldenTime() },
		func(e *kv.Entry) { e.Persistent = true },
	} {
		e := goldenEntries()[4]
		change(&e)
		require.False(t, seen[feed.HashOf(&e)])
		seen[feed.HashOf(&e)] = true
	}
}

func decompress(b []byte) ([]byte, error) { return io.ReadAll(feed.Decompress(bytes.NewReader(b))) }

func TestBlocksOfThisReleaseAreDecompressed(t *testing.T) {
	got, err := decompress([]byte{2 << 1, 'a', 'b', 5<<1 | 1, 0x4b, 0x4e, 0x06, 0x01, 0x00})
	require.NoError(t, err)
	require.Equal(t, "abcccccc", string(got))
}

func TestDecompressionIsBounded(t *testing.T) {
	var large bytes.Buffer
	w, err := flate.NewWriter(&large, flate.BestSpeed)
	require.NoError(t, err)
	_, err = w.Write(make([]byte, feed.MaxBlockBytes+1))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	for name, b := range map[string][]byte{
		"contents": append(binary.AppendUvarint(nil, uint64(large.Len())<<1|1), large.Bytes()...),
		"length":   binary.AppendUvarint(nil, (feed.MaxBlockBytes+1)<<1),
		"damaged":  {1<<1 | 1, 0xff},
	} {
		_, err := decompress(b)
		require.ErrorIs(t, err, feed.ErrMalformed, name)
	}
	_, err = decompress([]byte{2 << 1, 'a'})
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

// FuzzBlocksSurviveCompression also shows that no input makes decompression panic.
func FuzzBlocksSurviveCompression(f *testing.F) {
	var compressor feed.Compressor
	f.Add(bytes.Repeat([]byte("tea"), feed.MaxBlockBytes))
	f.Add(compressor.AppendBlocks(nil, make([]byte, 1000)))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decompress(b)
		got, err := decompress(compressor.AppendBlocks(nil, b))
		require.NoError(t, err)
		require.True(t, bytes.Equal(b, got))
	})
}

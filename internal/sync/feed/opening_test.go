package feed_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

func TestMalformedOpeningIsRefused(t *testing.T) {
	encode := func(isDevice bool, bucketsOfS, bucketsOfT int) []byte {
		sums := map[string][]uint64{"s": make([]uint64, bucketsOfS), "t": make([]uint64, bucketsOfT)}
		return feed.Request{IsDevice: isDevice, Copies: []feed.Copy{{Table: "s"}, {Table: "t"}}, Opening: &feed.Opening{Sums: sums}}.Encode()
	}
	_, err := feed.DecodeRequest(encode(true, 2048, 2048))
	require.NoError(t, err)

	good := encode(true, 1, 2)
	bad := [][]byte{encode(false, 1, 2), encode(true, 3, 0), encode(true, 4096, 1), append(encode(true, 1, 2), 0)}
	for size := 1; size < len(good); size++ {
		bad = append(bad, good[:size])
	}
	for _, b := range bad {
		_, err := feed.DecodeRequest(b)
		require.ErrorIs(t, err, feed.ErrMalformed)
	}
}

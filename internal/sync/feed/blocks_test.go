package feed_test

import (
	"bytes"
	"encoding/base64"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

func TestBlocksTakeAQuarterOffBase64(t *testing.T) {
	var c feed.Compressor
	for _, size := range []int{1500, 30_000, 300_000} {
		random := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(random)
		text := base64.StdEncoding.AppendEncode(nil, random)
		blocks := c.AppendBlocks(nil, text)
		require.Less(t, len(blocks), len(text)*8/10)
		read, err := io.ReadAll(feed.Decompress(bytes.NewReader(blocks)))
		require.NoError(t, err)
		require.Equal(t, text, read)
	}
}

package feed_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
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

func TestDifferencesGiveBackTheirContentsBetweenOtherBlocks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var window feed.Window
	var c feed.Compressor
	var blocks, want, contents []byte
	for range 2000 {
		from := random.IntN(len(contents) + 1)
		to := min(from+random.IntN(20), len(contents))
		contents = slices.Concat(contents[:from], fmt.Append(nil, random.Uint64()>>random.IntN(64)), contents[to:])
		contents = contents[:min(len(contents), feed.WindowBytes)]
		if random.IntN(10) == 0 {
			blocks = c.AppendBlocks(blocks, contents)
		} else {
			blocks = window.AppendBlock(blocks, contents, feed.Subject{Key: strconv.FormatBool(random.IntN(50) == 0)})
		}
		want = append(want, contents...)
	}
	read, err := io.ReadAll(feed.Decompress(bytes.NewReader(blocks)))
	require.NoError(t, err)
	require.Equal(t, want, read)
	require.Less(t, len(blocks), len(want)/5)
}

func TestTheSizeOfABlockTellsNothingAboutOtherKeys(t *testing.T) {
	sizeOfGuess := func(guess string, at feed.Subject) int {
		var window feed.Window
		window.AppendBlock(nil, []byte("the code is 4711-0815"), feed.Subject{Table: "notes", Key: "anna"})
		return len(window.AppendBlock(window.AppendBlock(nil, []byte("hello"), at), []byte("the code is "+guess), at))
	}
	for _, at := range []feed.Subject{{Table: "notes", Key: "shared"}, {Table: "boards", Key: "anna"}, {Table: "notes", Key: "anna"}} {
		isSameKey := at == feed.Subject{Table: "notes", Key: "anna"}
		require.Equal(t, isSameKey, sizeOfGuess("4711-0815", at) < sizeOfGuess("2936+2936", at), "%v", at)
	}
}

func FuzzDifferencesStayWithinTheirWindow(f *testing.F) {
	for _, steps := range [][]byte{{0, 4, 0}, {0, 9, 0}, {0, 4, 1}, {1, 'a', 4}, {9}, bytes.Repeat([]byte{0, 8, 0, 0, 0, 15}, 300)} {
		f.Add(steps)
	}
	f.Fuzz(func(t *testing.T, steps []byte) {
		const first = "12345678"
		blocks := feed.AppendStoredBlock(append(new(feed.Window).AppendBlock(nil, []byte(first), feed.Subject{}), 1), steps)
		read, err := io.ReadAll(feed.Decompress(bytes.NewReader(blocks)))
		require.LessOrEqual(t, len(read), len(first)+feed.WindowBytes)
		if err != nil {
			require.ErrorIs(t, err, feed.ErrMalformed)
		}
	})
}

package contentcheck

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// shortReader returns err after half of its bytes.
type shortReader struct {
	*bytes.Reader

	err error
}

func (r shortReader) Read(p []byte) (int, error) {
	if r.Len() <= int(r.Size())/2 {
		return 0, r.err
	}
	return r.Reader.Read(p[:1])
}

func TestDownloadsMustMatchAValueOfTheirKey(t *testing.T) {
	vs := NewValues()
	good, _ := vs.add("k", value{size: 200, seeds: []uint64{1}})
	newer, _ := vs.add("k", value{size: 200, seeds: []uint64{2}})
	other, _ := vs.add("other", value{size: 200, seeds: []uint64{3}})
	flipped := slices.Clone(good)
	flipped[70] ^= 1
	for name, c := range map[string]struct {
		from io.ReadSeeker
		want error
	}{
		"intact":                 {bytes.NewReader(good), nil},
		"flipped":                {bytes.NewReader(flipped), ErrWrongBytes},
		"of another key":         {bytes.NewReader(other), ErrWrongBytes},
		"mixed":                  {bytes.NewReader(slices.Concat(good[:100], newer[100:])), ErrWrongBytes},
		"too small":              {bytes.NewReader(good[:199]), ErrWrongBytes},
		"silently truncated":     {shortReader{bytes.NewReader(good), io.EOF}, ErrWrongBytes},
		"broken off":             {shortReader{bytes.NewReader(good), io.ErrClosedPipe}, io.ErrClosedPipe},
		"flipped and broken off": {shortReader{bytes.NewReader(flipped), io.ErrClosedPipe}, ErrWrongBytes},
	} {
		for _, skip := range []float64{0, 0.25} {
			_, err := vs.CheckDownload("k", c.from, skip)
			require.ErrorIs(t, err, c.want, name)
		}
	}
}

func TestSharedChunksCountOnceAndInlineValuesHaveNone(t *testing.T) {
	vs := NewValues()
	_, a := vs.add("a", value{size: chunkBytes + 16, seeds: []uint64{1, 2}})
	_, b := vs.add("b", value{size: chunkBytes + 16, seeds: []uint64{1, 3}})
	_, inline := vs.add("c", value{size: maxInlineBytes, seeds: []uint64{4}})
	require.Len(t, vs.Chunks([]string{a, b, inline}), 3)
}

func TestMissingCorruptSurplusAndUnreferencedFilesAreFound(t *testing.T) {
	data := []byte("chunk")
	chunks, dirs := []string{hashOf(data)}, []string{t.TempDir(), t.TempDir(), t.TempDir()}
	for _, dir := range dirs {
		folder := filepath.Join(dir, "content", chunks[0][:2])
		require.NoError(t, os.MkdirAll(folder, 0o750))
		require.NoError(t, os.WriteFile(filepath.Join(folder, chunks[0]), data, 0o600))
	}
	files := Files(dirs...)
	require.NoError(t, CheckCopies(files, chunks))
	require.NoError(t, CheckCollected(files[:2], chunks))
	require.ErrorContains(t, CheckCopies(nil, chunks), "0 of 2 intact")
	require.ErrorContains(t, CheckCollected(files[:1], chunks), "1 of 2 intact")
	require.ErrorContains(t, CheckCollected(files, chunks), "more than 2")
	require.ErrorContains(t, CheckCollected(files[:1], nil), "no value refers")
	require.NoError(t, FlipBit(rand.New(rand.NewPCG(1, 1)), files[0]))
	require.ErrorContains(t, CheckCopies(files[:2], chunks), "1 of 2 intact")
}

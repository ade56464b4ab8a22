package patch_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/dev/test/drawing"
)

var rewrite = flag.Bool("rewrite", false, "write testdata/vectors.json again")

func random(size int, seed byte) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func requireRoundTrip(t *testing.T, source, result []byte, mostBytes int) {
	t.Helper()
	for _, c := range []patch.Checksum{patch.SHA256, patch.XXH3} {
		p := patch.Make(source, result, c)
		require.NotNil(t, p)
		require.LessOrEqual(t, len(p), mostBytes)
		got, err := patch.Apply(source, p, len(result))
		require.NoError(t, err)
		require.True(t, bytes.Equal(result, got))
	}
}

func TestPatchCostsWhatHasChanged(t *testing.T) {
	t.Parallel()
	for _, size := range []int{100_000, 1 << 20} {
		doc := drawing.New(size, 1)
		for n := range 5 {
			requireRoundTrip(t, doc, drawing.Move(doc, 37*n), 80)
		}
		third := len(doc) / 3
		requireRoundTrip(t, doc, doc, 24)
		requireRoundTrip(t, doc, slices.Concat(doc[2*third:], doc[third:2*third], doc[:third]), 80)
		requireRoundTrip(t, doc, slices.Concat([]byte("a"), doc[:third], random(20_000, 1), doc[third:], []byte("z")), 20_100)
		requireRoundTrip(t, doc, slices.Concat(doc[1:third], doc[2*third:len(doc)-1]), 80)
	}
}

func TestNoPatchUnlessItSavesHalf(t *testing.T) {
	t.Parallel()
	source := random(100_000, 1)
	require.Nil(t, patch.Make(source, random(100_000, 2), patch.XXH3))
	require.Nil(t, patch.Make(source, slices.Concat(source[:49_000], random(51_000, 2)), patch.XXH3))
	require.NotNil(t, patch.Make(source, slices.Concat(random(48_000, 2), source[:52_000]), patch.XXH3))
	require.Nil(t, patch.Make(nil, source, patch.XXH3))
	require.Nil(t, patch.Make(source, nil, patch.XXH3))
}

func TestEveryDamageIsFound(t *testing.T) {
	t.Parallel()
	source := drawing.New(4000, 1)
	result := drawing.Move(source, 1)
	p := patch.Make(source, result, patch.XXH3)
	for bit := range 8 * len(p) {
		damaged := slices.Clone(p)
		damaged[bit/8] ^= 1 << (bit % 8)
		got, err := patch.Apply(source, damaged, 1<<20)
		require.True(t, err != nil || bytes.Equal(got, result), "bit %d", bit)
		_, err = patch.Apply(source, p[:bit/8], 1<<20)
		require.ErrorIs(t, err, patch.ErrMalformed)
	}
	other := slices.Clone(source)
	other[len(other)-1]++
	_, err := patch.Apply(other, p, 1<<20)
	require.ErrorIs(t, err, patch.ErrMismatch)
}

//nolint:paralleltest // it counts allocations
func TestLimitAppliesBeforeMemoryIsTaken(t *testing.T) {
	source := random(1000, 1)
	p := patch.Make(source, bytes.Repeat(source, 1000), patch.XXH3)
	size, err := patch.ResultBytes(p)
	require.NoError(t, err)
	require.Equal(t, 1_000_000, size)
	require.Zero(t, testing.AllocsPerRun(1, func() { _, err = patch.Apply(source, p, size-1) }))
	require.ErrorIs(t, err, patch.ErrTooLarge)
}

// vector is an example for the clients. Without a result, the patch must be refused.
type vector struct {
	Name   string `json:"name"`
	Source []byte `json:"source"`
	Patch  []byte `json:"patch"`
	Result []byte `json:"result,omitempty"`
}

func TestVectors(t *testing.T) {
	t.Parallel()
	const path = "testdata/vectors.json"
	if *rewrite {
		b, err := json.MarshalIndent(makeVectors(), "", " ")
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, append(b, '\n'), 0o600))
	}
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	var vectors []vector
	require.NoError(t, json.Unmarshal(b, &vectors))
	require.Len(t, vectors, len(makeVectors()))
	for _, v := range vectors {
		got, err := patch.Apply(v.Source, v.Patch, 1<<20)
		require.Equal(t, v.Result, got, v.Name)
		require.Equal(t, v.Result == nil, err != nil, v.Name)
	}
}

func makeVectors() []vector {
	doc := drawing.New(600, 1)
	valid := func(name string, result []byte) vector {
		return vector{name, doc, patch.Make(doc, result, patch.SHA256), result}
	}
	p := valid("", drawing.Move(doc, 0)).Patch
	return []vector{
		valid("unchanged", doc),
		valid("two places", drawing.Move(doc, 0)),
		valid("new bytes at both ends", slices.Concat([]byte{0xff, 0}, doc, []byte("end"))),
		valid("halves swapped", slices.Concat(doc[300:], doc[:300])),
		{Name: "another source", Source: bytes.ToUpper(doc), Patch: p},
		{Name: "shorter source", Source: doc[1:], Patch: p},
		{Name: "cut off", Source: doc, Patch: p[:len(p)-1]},
		{Name: "bytes after the end", Source: doc, Patch: slices.Concat(p, []byte{0})},
		{Name: "unknown checksum", Source: doc, Patch: slices.Concat([]byte{9}, p[1:])},
	}
}

func FuzzApply(f *testing.F) {
	for _, v := range makeVectors() {
		f.Add(v.Source, v.Patch)
	}
	f.Fuzz(func(t *testing.T, source, p []byte) {
		if result, err := patch.Apply(source, p, 1<<16); err == nil {
			size, _ := patch.ResultBytes(p)
			require.Len(t, result, size)
		}
	})
}

func FuzzMake(f *testing.F) {
	for _, v := range makeVectors() {
		f.Add(v.Source, v.Result)
	}
	f.Fuzz(func(t *testing.T, source, result []byte) {
		if patch.Make(source, result, patch.XXH3) != nil {
			requireRoundTrip(t, source, result, len(result)/2)
		}
	})
}

func TestRandomEditsSurviveARoundTrip(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 300 {
		source := [][]byte{drawing.New(5000, 1), bytes.Repeat([]byte("ab"), 2500), random(5000, 1)}[i%3]
		result := source
		for range 1 + r.IntN(8) {
			at, from := r.IntN(len(result)-100), r.IntN(len(source)-100)
			result = slices.Concat(result[:at], random(r.IntN(20), byte(i)), source[from:from+r.IntN(100)], result[at+r.IntN(100):])
		}
		requireRoundTrip(t, source, result, len(result)/2)
	}
}

func TestChainGivesTheSameAsItsPatchesOneByOne(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(3, 4))
	source := random(5000, 1)
	var patches [][]byte
	for i, value := 0, source; i < 100; i++ {
		at, from := r.IntN(len(value)-100), r.IntN(len(value)-100)
		next := slices.Concat(value[:at], random(r.IntN(20), byte(i)), value[from:from+r.IntN(80)], value[at+r.IntN(100):])
		patches, value = append(patches, patch.Make(value, next, patch.XXH3)), next
		got, err := patch.ApplyChain(source, patches, 1<<20)
		require.NoError(t, err)
		require.Equal(t, value, got)
	}
	_, err := patch.ApplyChain(random(5000, 2), patches, 1<<20)
	require.ErrorIs(t, err, patch.ErrMismatch)
}

func BenchmarkMake(b *testing.B) {
	for _, size := range []int{100_000, 1 << 20} {
		doc := drawing.New(size, 1)
		for name, result := range map[string][]byte{"two places": drawing.Move(doc, 7), "unrelated": random(size, 1), "similar": drawing.New(size, 2)} {
			b.Run(fmt.Sprintf("%s/%d", name, size), func(b *testing.B) {
				for b.Loop() {
					b.ReportMetric(float64(len(patch.Make(doc, result, patch.XXH3))), "patch-bytes")
				}
			})
		}
	}
}

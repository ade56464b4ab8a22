package push_test

import (
	"bytes"
	"encoding/hex"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/drawing"
	"github.com/kvnode/kvnode/internal/model/push"
)

// among returns a function for Write.Expand.
func among(values ...[]byte) func(func([]byte) bool) []byte {
	return func(isBase func([]byte) bool) []byte {
		if i := slices.IndexFunc(values, isBase); i >= 0 {
			return values[i]
		}
		return nil
	}
}

func TestAWriteTriesEachEncodingOnceAndExpandsToItself(t *testing.T) {
	base := drawing.New(100_000, 1)
	for name, c := range map[string]struct {
		write push.Write
		want  []push.Encoding
	}{
		"an edit":       {push.Write{Value: drawing.Move(base, 1), Base: base}, []push.Encoding{push.PatchedValue, push.PatchedBase, push.Whole}},
		"a replacement": {push.Write{Value: noise(1000), Base: base}, []push.Encoding{push.NamedBase, push.Whole}},
		"a delete":      {push.Write{IsDelete: true, Base: base}, []push.Encoding{push.NamedBase, push.Whole}},
		"a small edit":  {push.Write{Value: base[:511], Base: base[:510]}, []push.Encoding{push.Whole}},
	} {
		var patcher push.Patcher
		whole := push.Request{Writes: []push.Write{c.write}}
		for _, want := range c.want {
			got, err := push.DecodeRequest(push.Request{Writes: patcher.Encode(whole.Writes)}.Encode())
			require.NoError(t, err, name)
			w := &got.Writes[0]
			require.Equal(t, want, w.Encoding, name)
			if want != push.Whole {
				size, err := got.ExpandedBytes()
				require.NoError(t, err, name)
				require.Equal(t, len(c.write.Value)+len(base), size, name)
			}
			require.NoError(t, w.Expand(among(drawing.Move(base, 2), base)), name)
			require.Equal(t, whole, got, name)
			answered, _ := patcher.Answer(whole, []push.Answer{{Outcome: push.Unexpanded}})
			require.Equal(t, want == push.Whole, len(answered.Writes) == 1, "%s: only the answer to a whole write reaches the queue", name)
		}
	}
}

func TestAWriteIsNotExpandedFromAnotherBaseOrBeyondTheLimits(t *testing.T) {
	base := drawing.New(push.MaxValueBytes-1000, 1)
	encode := func(value []byte) push.Write {
		return new(push.Patcher).Encode([]push.Write{{Value: value, Base: base}})[0]
	}
	w := encode(drawing.Move(base, 1))
	require.Error(t, w.Expand(among(slices.Concat([]byte("["), base[1:]))))
	_, err := push.Request{Writes: slices.Repeat([]push.Write{w}, 6)}.ExpandedBytes()
	require.ErrorIs(t, err, push.ErrMalformed)
	w.Value[len(w.Value)/2]++
	require.Error(t, w.Expand(among(base)))
	tooLarge := encode(slices.Concat(base, base))
	require.Equal(t, push.PatchedValue, tooLarge.Encoding)
	require.Error(t, tooLarge.Expand(among(base)))
}

func TestSmallWritesCostNothingForPatches(t *testing.T) {
	var patcher push.Patcher
	r, answers := sales(20), make([]push.Answer, 20)
	require.Zero(t, testing.AllocsPerRun(10, func() { patcher.Answer(push.Request{Writes: patcher.Encode(r.Writes)}, answers) }))
}

// The sample is only decoded, because a later release may make other patches.
func TestTheSampleWithPatchesExpands(t *testing.T) {
	const path = "testdata/patches.golden"
	base := bytes.Repeat([]byte("0123456789"), 60)
	want := []push.Write{{Number: 1, Value: slices.Concat(base, []byte("!")), Base: base}, {Number: 2, IsDelete: true, Base: base}}
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(hex.EncodeToString(push.Request{Writes: new(push.Patcher).Encode(want)}.Encode())+"\n"), 0o600))
	}
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	encoded, err := hex.DecodeString(strings.TrimSpace(string(text)))
	require.NoError(t, err)
	got, err := push.DecodeRequest(encoded)
	require.NoError(t, err)
	require.True(t, got.HasPatches())
	for i := range got.Writes {
		require.NoError(t, got.Writes[i].Expand(among(base)))
	}
	require.Equal(t, want, got.Writes)
}

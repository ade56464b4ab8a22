package push_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file again")

func goldenRequest() push.Request {
	at, device := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC), push.DeviceID{1, 2, 3}
	return push.Request{Writes: []push.Write{
		{Device: device, Number: 1000, Mark: 900, Table: "stock", TableID: 7, Key: "tea", Value: []byte(`{"n":7}`), Base: []byte(`{"n":10}`), Context: "ctx", EditTime: at, Expires: at.Add(time.Hour)},
		{Device: device, Number: 1001, Mark: 900, Table: "stock", TableID: 7, Key: "new", Value: []byte{}, IsNew: true, TTL: new(kv.Forever)},
		{Device: device, Number: 900, Mark: 900, Table: "stock", TableID: 8, Key: "gone", IsDelete: true, Base: []byte{}, Context: "c", EditTime: at.Add(-time.Hour)},
		{Device: push.DeviceID{9}, Number: math.MaxUint64, Mark: 1, Table: "t", Key: "\xff", Value: []byte("aa"), Base: []byte("aaa"), TTL: new(time.Duration(0))},
	}}
}

func goldenAnswers() []push.Answer {
	return []push.Answer{
		{Outcome: push.Delivered, Context: "ctx", TableID: 7},
		{Outcome: push.Later, Message: "no quorum"},
		{Outcome: push.Blocked, Reason: kv.BlockedForbidden, Message: "no right"},
	}
}

// sales returns a request like that of a shop.
func sales(n int) (r push.Request) {
	for i := range n {
		r.Writes = append(r.Writes, push.Write{
			Device: push.DeviceID{1}, Number: 1767323045e6 + uint64(i)*3e6, Mark: 1767323045e6, Table: "stock", TableID: math.MaxUint64,
			Key: fmt.Sprint("shop17/article", i), Value: fmt.Appendf(nil, `{"name":"tea","n":%d}`, i), Base: fmt.Appendf(nil, `{"name":"tea","n":%d}`, i+1),
			EditTime: time.Unix(1767323045+3*int64(i), 0).UTC(),
		})
	}
	return r
}

// The compressed message is only decoded, because another version of Go may compress differently.
func TestMessagesMatchTheGoldenFile(t *testing.T) {
	const path = "testdata/messages.golden"
	if *rewrite {
		text := fmt.Appendf(nil, "request %x\nanswers %x\ncompressed %x\n", goldenRequest().Encode(), push.EncodeAnswers(goldenAnswers()), sales(20).Encode())
		require.NoError(t, os.WriteFile(path, text, 0o600))
	}
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	golden := map[string][]byte{}
	for line := range strings.Lines(string(text)) {
		name, digits, _ := strings.Cut(strings.TrimSpace(line), " ")
		golden[name], err = hex.DecodeString(digits)
		require.NoError(t, err)
	}
	require.Equal(t, golden["request"], goldenRequest().Encode())
	require.Equal(t, golden["answers"], push.EncodeAnswers(goldenAnswers()))
	require.NotZero(t, golden["compressed"][1], "its size before compression")
	for name, want := range map[string]push.Request{"request": goldenRequest(), "compressed": sales(20)} {
		got, err := push.DecodeRequest(golden[name])
		require.NoError(t, err)
		clear(golden[name])
		require.Equal(t, want, got)
	}
	answers, err := push.DecodeAnswers(golden["answers"])
	require.NoError(t, err)
	require.Equal(t, goldenAnswers(), answers)
}

func TestRepeatedPartsCostLittle(t *testing.T) {
	require.Less(t, len(sales(push.MaxWrites).Encode()), 12*push.MaxWrites)

	value := noise(100 << 10)
	base := slices.Concat(value[:50<<10], []byte("changed"), value[51<<10:])
	edit := push.Request{Writes: []push.Write{{Value: value, Base: base}}}
	encoded := edit.Encode()
	require.Less(t, len(encoded), len(value)+50)
	again, err := push.DecodeRequest(encoded)
	require.NoError(t, err)
	require.Equal(t, edit, again)
}

func noise(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}

func TestDamagedMessagesAreRefused(t *testing.T) {
	for _, whole := range [][]byte{goldenRequest().Encode(), sales(20).Encode()} {
		for n := range whole {
			_, err := push.DecodeRequest(whole[:n])
			require.ErrorIs(t, err, push.ErrMalformed, "%d bytes", n)
		}
		_, err := push.DecodeRequest(append(whole, 0))
		require.ErrorIs(t, err, push.ErrMalformed)
		whole[0]++
		_, err = push.DecodeRequest(whole)
		require.ErrorIs(t, err, push.ErrVersion)
	}
	_, err := push.DecodeRequest(sales(push.MaxWrites + 1).Encode())
	require.ErrorIs(t, err, push.ErrMalformed)
	_, err = push.DecodeAnswers(push.EncodeAnswers([]push.Answer{{}}))
	require.ErrorIs(t, err, push.ErrMalformed, "an answer without an outcome")
}

// This test must not be parallel, because allocations are counted for the whole process.
func TestDecodingTakesNoMoreMemoryThanAnnounced(t *testing.T) {
	testsize.SkipUnderRace(t) // the detector changes what is allocated
	value := bytes.Repeat([]byte("v"), push.MaxValueBytes)
	small := sales(20).Encode()
	_, sizeBytes := binary.Uvarint(small[1:])
	claiming := func(size uint64) []byte {
		return append(binary.AppendUvarint([]byte{push.Version}, size), small[1+sizeBytes:]...)
	}
	for name, c := range map[string]struct {
		message []byte
		want    error
	}{
		"the largest write":     {push.Request{Writes: []push.Write{{Value: value, Base: make([]byte, kv.MaxValueBytes)}}}.Encode(), nil},
		"an unchanged value":    {push.Request{Writes: []push.Write{{Value: value, Base: value}}}.Encode(), nil},
		"the most writes":       {push.Request{Writes: make([]push.Write, push.MaxWrites)}.Encode(), nil},
		"more than it claims":   {claiming(100), push.ErrMalformed},
		"a size over the limit": {claiming(push.MaxMessageBytes + 1), push.ErrMalformed},
		"too many writes":       {binary.AppendUvarint([]byte{push.Version, 0}, 1<<40), push.ErrMalformed},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := push.DecodeRequest(c.message)
		runtime.ReadMemStats(&after)
		require.ErrorIs(t, err, c.want, name)
		require.LessOrEqual(t, int(after.TotalAlloc-before.TotalAlloc), push.DecodingBytes(c.message), name)
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(goldenRequest().Encode())
	f.Add(sales(20).Encode())
	f.Add(push.EncodeAnswers(goldenAnswers()))
	f.Fuzz(func(t *testing.T, b []byte) {
		if req, err := push.DecodeRequest(b); err == nil {
			again, err := push.DecodeRequest(req.Encode())
			require.NoError(t, err)
			require.Equal(t, req, again)
		}
		if answers, err := push.DecodeAnswers(b); err == nil {
			again, err := push.DecodeAnswers(push.EncodeAnswers(answers))
			require.NoError(t, err)
			require.Equal(t, answers, again)
		}
	})
}

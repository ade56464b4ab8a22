package abi_test

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/abi"
)

func TestFramesOfAPlaceAndOfAWriteDecodeOnlyWhole(t *testing.T) {
	t.Parallel()
	paid := abi.Field{Pointer: []byte("/paid"), After: abi.Span{Offset: 8, Len: 4}}
	for _, f := range []abi.Frame{{
		Key: []byte("k"), New: true, Versions: []abi.Sibling{{Value: []byte("1")}, {Value: []byte("2")}},
		Place: &abi.Place{Rule: []byte("/*"), Pointer: []byte("/n"), Merged: []byte("2")},
	}, {
		Key: []byte("k"), Base: &abi.Sibling{Value: []byte("{}")}, Config: []byte("strict"),
		Versions: []abi.Sibling{{Value: []byte(`{"paid":true}`), Expires: 7}},
		Write: &abi.CheckedWrite{
			User: []byte("anna"), Role: []byte("writer"), Claims: []byte("{}"), IsEndUser: true,
			Changes: []abi.Field{paid}, Members: []abi.Field{paid, paid},
		},
	}} {
		buf := bytes.Repeat([]byte{0xff}, int(f.Size()))
		f.Encode(buf, 4096)
		require.NotContains(t, buf, byte(0xff), "every byte is written")
		decoded, err := abi.Decode(buf, 4096)
		require.NoError(t, err)
		require.Equal(t, f, decoded)
		for size := 0; size < len(buf); size += abi.Align {
			binary.LittleEndian.PutUint32(buf, uint32(size))
			_, err := abi.Decode(buf, 4096)
			require.ErrorIs(t, err, abi.ErrFrame, "cut to %d bytes", size)
		}
	}
	require.Equal(t, "true", string(paid.After.In([]byte(`{"paid":true}`))))
	require.Nil(t, paid.Before.In([]byte("{}")))
}

package abi_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/abi"
)

func transfer() abi.FunctionFrame {
	return abi.FunctionFrame{Arg: []byte("move 5"), Now: 0x112233445566, Seed: 0x99aabbccddeeff00, Records: []abi.Record{
		{Key: []byte("account:ann"), Value: []byte("12"), TTL: 60_000},
		{Key: []byte("bob"), Value: []byte{}, IsAbsent: true},
	}}
}

func encodeFunction(f abi.FunctionFrame, addr uint32) []byte {
	buf := bytes.Repeat([]byte{0xff}, int(f.Size()))
	f.Encode(buf, addr)
	return buf
}

func TestFunctionFrameIsTheGoldenBytes(t *testing.T) {
	const path = "testdata/function.hex"
	buf := encodeFunction(transfer(), address)
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(hex.Dump(buf)), 0o644))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), hex.Dump(buf))

	got, err := abi.DecodeFunction(buf, address)
	require.NoError(t, err)
	require.Equal(t, transfer(), got)
}

func TestDecodeFunctionRefusesWhatLeavesTheFrame(t *testing.T) {
	for _, off := range []int{abi.OffSize, abi.OffRecords, abi.OffArg, abi.OffArgLen, abi.HeaderBytes + abi.OffRecordValueLen} {
		buf := encodeFunction(transfer(), address)
		binary.LittleEndian.PutUint32(buf[off:], 1<<20)
		_, err := abi.DecodeFunction(buf, address)
		require.ErrorIs(t, err, abi.ErrFrame, "offset %d", off)
	}
}

func TestTheHostReadsTheAnswerThatTheGuestWrote(t *testing.T) {
	memory := encodeFunction(transfer(), 0)
	ptr := uint32(len(memory))
	memory = append(memory, "new"...)
	abi.EncodeReply(memory, []byte("ne"), ptr)
	reply, err := abi.DecodeReply(memory, 0, abi.StatusDone)
	require.NoError(t, err)
	require.Equal(t, "ne", string(reply))

	for _, want := range []abi.Write{
		{},
		{Action: abi.ActionDelete},
		{Action: abi.ActionSet, Value: []byte("new")},
		{Action: abi.ActionSetWithTTL, Value: []byte("new"), TTL: abi.MaxTTL},
	} {
		abi.EncodeWrite(memory, 1, want, ptr)
		got, err := abi.DecodeWrite(memory, 0, 1)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	abi.EncodeWrite(memory, 1, abi.Write{Action: abi.ActionSetWithTTL, TTL: abi.MaxTTL + 1}, ptr)
	_, err = abi.DecodeWrite(memory, 0, 1)
	require.ErrorIs(t, err, abi.ErrTTL)
}

func FuzzDecodeAnswer(f *testing.F) {
	memory := encodeFunction(transfer(), 0)
	abi.EncodeWrite(memory, 0, abi.Write{Action: abi.ActionSetWithTTL, Value: []byte("7"), TTL: 5}, 8)
	f.Add(memory, uint32(0), int32(0), uint8(0))
	f.Add(memory, uint32(0xffff_fff8), int32(-1), uint8(63))
	f.Fuzz(func(t *testing.T, memory []byte, frame uint32, status int32, index uint8) {
		if reply, err := abi.DecodeReply(memory, frame, abi.Status(status)); err == nil {
			require.LessOrEqual(t, status, int32(0))
			require.LessOrEqual(t, len(reply), len(memory))
		}
		if w, err := abi.DecodeWrite(memory, frame, int(index)); err == nil {
			require.LessOrEqual(t, w.Action, abi.ActionSetWithTTL)
			require.LessOrEqual(t, w.TTL, abi.MaxTTL)
			require.LessOrEqual(t, len(w.Value), len(memory))
		}
	})
}

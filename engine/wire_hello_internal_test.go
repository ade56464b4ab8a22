package engine

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/record"
)

// The bytes and hashes come from the encoder of version 0.3.0, and must never change.
func TestHellosKeepTheirReleasedEncoding(t *testing.T) {
	member := hello{
		Cluster: "kvnode", Name: "a", Actor: peerActor(1), Level: 16, Partitions: 16, Rewriter: 1, Ready: true,
		Began: 1893456000000, Uptime: 6975, HasDisk: true,
	}
	standalone := member
	standalone.IsStandalone, standalone.NumKeys = true, 1

	member.Site = "east"
	member.HasReliableTime, member.ClusterTimeAhead = true, -750
	member.Tables = []tableDigest{
		{Clocks: 14609597744398485297, Sum: 2355718972177666231},
		{Table: "t", Epoch: 1, Clocks: 12994261049072097557, Sum: 9755537316387981701},
	}
	member.Horizon = announcedHorizon{time: 1900000000000, origins: []uint64{3226572722367367407}}
	member.Lag = lag{missed: 2, which: 15990405409700430462}
	member.Origins = []uint64{3278563414268709099}
	member.DiskState = diskLow | diskExhausted
	member.KnowsDiskRoom, member.DiskRoom = true, -4096
	member.MovedToDisk = []moveToDisk{{nameHash: 8503709266395068717, epoch: 1, stamp: 77}}
	member.MemoryState = memoryFull | memoryStale
	member.HasWriteCeiling, member.WriteCeiling = true, 576<<20
	member.MissesMembers, member.Connected = true, connectedSet{hash: 2806482627441532945, generation: 5}
	member.Links.add("c", linkWorks)
	member.Links.add("b", linkUnheard|linkMissing)
	member.NumPulledChunks = 12

	const standaloneBytes = "01018d666b766e6f64656161500100000000000000000000000000000010191b3ff5f460600001008284662f616c6f6e6501000084682f" +
		"72656c6561736510011b000001b8dac5b400"
	const memberBytes = "01018d666b766e6f64656161500100000000000000000000000000000010191b3ff5f460600001008e8460001bcabfb7be5a3847311b20" +
		"b131ec8f4c50b7846174011bb454e393dca319151b8762a180905f898584682f64726f707065641b000001ba60d33800001b2cc716cbbe" +
		"ac08ef84672f626568696e64021bdde954ffd3adc27e0084672f6f726967696e00001b2d7fcc0e011408eb84682f736869667465640118" +
		"4d1b76033e85f0acf92d84652f6469736b1bfffffffffffff000000084672f6d656d6f72791a24000000000084662f7065657273051b26" +
		"f2a1148cf520110084672f6c696e6b2f6209000084672f6c696e6b2f6304000084672f70756c6c65640c0000846a2f736974652f656173" +
		"7400000084682f72656c65617365101bfffffffffffffdaf1b000001b8dac5b400"
	c := codec{record.NewCodec()}
	for _, want := range []struct {
		hello hello
		bytes string
		hash  uint64
	}{{standalone, standaloneBytes, 17982072514875562428}, {member, memberBytes, 14690217735548187924}} {
		payload := c.frame(frameHello, want.hello.frame())
		require.Equal(t, want.bytes, hex.EncodeToString(payload))
		f, err := decode[helloFrame](c, payload[2:])
		require.NoError(t, err)
		require.Equal(t, want.hello, f.hello())
		require.Equal(t, want.hash, c.helloHash(f))
	}
}

func TestHelloAnnouncesAmountsOfZero(t *testing.T) {
	h := hello{Level: LatestRelease, IsStandalone: true, KnowsDiskRoom: true, HasWriteCeiling: true}
	require.Equal(t, h, h.frame().hello())
}

func TestHelloThatDoesNotEndWithItsLevelHasTheFirst(t *testing.T) {
	for _, digests := range [][]tableDigest{nil, {{Table: "t"}}, {{Table: pseudoLevel, Epoch: 15}, {Table: "t"}}} {
		require.Equal(t, FirstRelease, helloFrame{Digests: digests}.hello().Level)
	}
}

func TestUnknownPseudoTableCountsOnlyForTheHashInBeats(t *testing.T) {
	s := newSolo(t)
	h := hello{
		Cluster: "kvnode", Name: "b", Actor: peerActor(2), Level: LatestRelease + 1, Partitions: Partitions,
		Began: s.now.UnixMilli(), Tables: []tableDigest{{Clocks: 1}, {Table: "t", Epoch: 1}},
	}
	later := h.frame()
	later.Digests = slices.Insert(later.Digests, 1, tableDigest{Table: "/later", Epoch: 7})
	s.step(s.arrived(h.Actor, frameHello, later))
	p := s.core().members.peers[h.Actor]
	require.Equal(t, h, p.hello)

	beat := func(f helloFrame) Input {
		return s.arrived(h.Actor, frameBeat, beatFrame{Sequence: 9, Digest: s.core().shared.codec.helloHash(f)})
	}
	s.step(beat(h.frame()))
	require.Zero(t, p.sequence, "that beat refers to another hello")
	s.step(beat(later))
	require.EqualValues(t, 9, p.sequence)
}

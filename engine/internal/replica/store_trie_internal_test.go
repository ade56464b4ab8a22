package replica

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTrieKeepsKeysInOrderForAnyDistribution(t *testing.T) {
	t.Parallel()
	for name, placeAt := range map[string]func(i uint64) uint64{
		"even":      func(i uint64) uint64 { return i * 0x9e3779b97f4a7c15 },
		"ascending": func(i uint64) uint64 { return i << 53 },
		"colliding": func(i uint64) uint64 { return -(i % 2) },
	} {
		t.Run(name, func(t *testing.T) {
			var p hashTrie
			held := make([]slot, 2*leafKeys+100)
			for i := range held {
				held[i] = slot{placeAt(uint64(i)), newFlat(strconv.Itoa(i), nil, nil, 0)}
				held[i].sum[1] = uint64(i)
				p.put(held[i], nil)
			}
			rand.New(rand.NewPCG(1, 2)).Shuffle(len(held), func(i, j int) { held[i], held[j] = held[j], held[i] })
			for i, k := range held {
				if i%100 == 0 {
					requireHolds(t, &p, held[i:])
				}
				require.Same(t, k.cell, p.find(k.hashedKey()))
				p.remove(k.hashedKey(), k.sum[1])
				require.Nil(t, p.find(k.hashedKey()))
			}
			require.Zero(t, p)
		})
	}
}

func requireHolds(t *testing.T, p *hashTrie, want []slot) {
	t.Helper()
	all := slices.Collect(p.within(span{}))
	require.Len(t, all, len(want))
	var sums [trieFanout]uint64
	for i, k := range want {
		sums[branch(k.keyHash, 0)] += k.sum[1]
		require.True(t, i == 0 || all[i-1].hashedKey().isBefore(all[i].hashedKey()))
	}
	require.Equal(t, sums, p.parts(span{}))
}

package content

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
)

func hashed(names string) (all []source.Member) {
	for _, name := range names {
		all = append(all, source.Member{Name: string(name)})
	}
	return all
}

func holderNames(members []source.Member, c ref.Chunk, copies int) string {
	var names strings.Builder
	for _, m := range newLayout(members, "").holders(nil, c, copies) {
		names.WriteString(m.Name)
	}
	return names.String()
}

func numbered(i int) ref.Chunk { return ref.Chunk{Hash: ref.Sum([]byte(strconv.Itoa(i)))} }

func TestHashingSpreadsChunksEvenlyAndMovesFewToANewMember(t *testing.T) {
	const chunks = 3072
	held, moved := map[rune]int{}, 0
	for i := range chunks {
		after := holderNames(hashed("abcdefg"), numbered(i), 2)
		for _, name := range holderNames(hashed("abcdef"), numbered(i), 2) {
			if held[name]++; !strings.ContainsRune(after, name) {
				require.Contains(t, after, "g")
				moved++
			}
		}
	}
	for _, name := range "abcdef" {
		require.InEpsilon(t, 2*chunks/6, held[name], 0.1)
	}
	require.Less(t, moved, 2*chunks*16/100)
}

func TestAMembersShareFollowsItsWeight(t *testing.T) {
	members, held := hashed("ab"), map[string]int{}
	members[1].Weight = 3
	for i := range 4000 {
		held[holderNames(members, numbered(i), 1)]++
	}
	require.InEpsilon(t, 3000, held["b"], 0.05)
}

func TestRangesComeFirstAndHashingFillsUp(t *testing.T) {
	members := hashed("abcd")
	members[1].Slots, members[2].Slots, members[3].Slots = "170-84", "0-0", source.NoSlots
	for slot, want := range map[byte]string{0: "bc", 84: "ba", 85: "a", 169: "a", 170: "ba", 255: "ba"} {
		require.Equal(t, want, holderNames(members, ref.Chunk{Slot: slot}, 2))
	}
	require.Equal(t, "bc", holderNames(members, ref.Chunk{}, 1))
	members[2].HasDisk = true
	require.Equal(t, "c", holderNames(members, ref.Chunk{}, 3), "the others have no disk")
}

func TestResolveSlots(t *testing.T) {
	for setting, want := range map[string]string{"": "", "none": "none", "170-084": "170-84", "from-name": "0-84"} {
		got, isValid := ResolveSlots(setting, "eu-1-0-84")
		require.True(t, isValid)
		require.Equal(t, want, got)
	}
	for _, setting := range []string{"5", "0-256", "-1-4", "1-2-3", "all", "from-name"} {
		_, isValid := ResolveSlots(setting, "a-1")
		require.False(t, isValid, setting)
	}
}

func TestChunksGoToTheFirstMemberOfEachSiteAndThenToTheRest(t *testing.T) {
	siteOf := map[rune]string{'d': "eu", 'e': "eu", 'f': "us"}
	members := hashed("abcdef")
	for i := range members {
		members[i].Site = siteOf[rune(members[i].Name[0])]
	}
	for i := range 256 {
		var first, rest []rune
		for _, name := range holderNames(hashed("abcdef"), numbered(i), 6) {
			if slices.ContainsFunc(first, func(other rune) bool { return siteOf[other] == siteOf[name] }) {
				rest = append(rest, name)
			} else {
				first = append(first, name)
			}
		}
		require.Equal(t, string(first)+string(rest), holderNames(members, numbered(i), 6))

		l := newLayout(members, "")
		l[3].isReplaced = true
		require.Contains(t, l.holders(nil, numbered(i), 3), &l[4], "e takes the place of d")
	}
	members[0].Slots = "0-255"
	require.NotContains(t, []string{"ab", "ac"}, holderNames(members, numbered(0), 2))
	members[1].Slots = "0-255"
	require.Equal(t, "ab", holderNames(members, numbered(0), 2))
}

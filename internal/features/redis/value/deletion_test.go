package value_test

import (
	"encoding/hex"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

func TestADeleteRemovesWhatItSawAndSparesWhatWasCreatedConcurrently(t *testing.T) {
	// Both orders give the same result. An empty inSite is the same as inCluster.
	for _, row := range []struct{ before, one, other, inCluster, inSite string }{
		{"", "hset tea 1", "hset jam 1; del", `{"tea":"1"}`, ""},
		{"", "sadd x", "sadd x; del; sadd y; del", `["x"]`, ""},
		{"", "incr 3; expire 90", "incr 4; del", "3 until 90", ""},
		{"hset f a", "del; hset tea 1", "del", `{"tea":"1"}`, ""},
		{"hset f a", "remove f; hset tea 1", "del", `{"tea":"1"}`, ""},
		{"set 5", "del; incr 3", "del", "3", ""},
		{"hset f a", "del", "hset g b", "absent", `{"g":"b"}`},
		{"sadd x", "del", "sadd y", "absent", `["y"]`},
		{"sadd x; expire 50", "del", "expire 90", "absent", ""},
		{"sadd x; expire 90", "del", "sadd y", "absent", `["y"] until 90`},
		{"sadd x", "del; sadd z; expire 90", "sadd y", `["z"] until 90`, `["y","z"]`},
		{"sadd x", "remove x; sadd z; del", "sadd y", "absent", `["y"]`},
		{"incr 5", "del", "incr 3", "absent", "3"},
		{"set 5", "del", "incr 3", "absent", "3"},
		{"set 5", "del", "expire 90", "absent", ""},
		{"incr 5", "del", "incr 0", "absent", "0"},
		{"incr 5", "del", "del", "absent", ""},
		{"incr 5", "set 0", "incr 3", "0", "3"},
		{"incr 5", "del; incr 1", "del; incr 3", "4", ""},
		{"incr 5", "set 0; incr 1", "set 0; incr 3", "4", ""},
		{"set a", "set 0; incr 1", "set 0; incr 3", "4", ""},
		{"", "set 0; incr 1", "incr 3", "4", ""},
	} {
		for deletion, want := range map[value.Deletion]string{value.EndGenerations: row.inCluster, value.RemoveSeen: row.inSite} {
			if want == "" {
				want = row.inCluster
			}
			for _, commands := range [][]string{{row.one, row.other}, {row.other, row.one}} {
				_, sides := splitWith(deletion, row.before, commands...)
				require.Equal(t, want, merge(sides...).String(), "%q after %q, deletion %d", commands, row.before, deletion)
			}
		}
	}
}

func TestSetsAndDeletesAreStillOrderedByTimeOrByTheHandler(t *testing.T) {
	join := func(c value.Conflict) (value.Value, bool) {
		return value.NewString(fmt.Appendf(nil, "%s+%s", c.Sides[0].Text(), c.Sides[1].Text())), true
	}
	for _, deletion := range []value.Deletion{value.EndGenerations, value.RemoveSeen} {
		for _, row := range [][5]string{
			{"hset f a", "set x", "del", "absent", "x+"},
			{"hset f a", "del", "set x", "x", "+x"},
			{"incr 1", "set 7", "del", "absent", "7+"},
			{"incr 1", "set 0", "del", "absent", "0+"},
			{"incr 1", "del", "set 0", "0", "+0"},
			{"set 1", "set 7", "set 0", "0", "7+0"},
			{"set 1", "set 0", "set 7", "7", "0+7"},
		} {
			base, sides := splitWith(deletion, row[0], row[1], row[2])
			require.Equal(t, row[3], merge(sides...).String(), "%q", row)
			got, _ := value.Resolve(valuesOf(sides...), new(base.value()), join)
			require.Equal(t, row[4], merge(side{stored: new(got.Encode())}, sides[0], sides[1]).String(), "%q", row)
		}
	}
}

func TestASparedCounterOutlivesTheLineThatBeganIt(t *testing.T) {
	_, sides := splitWith(value.EndGenerations, "", "incr 1", "incr 1; del")
	s := merge(sides...)
	for i := range int64(100) {
		s.origin, s.horizon = uint64(100+i), at(30+i)
		s = merge(s.do(30+i, "incr 1"), s)
	}
	require.Equal(t, "101", s.String())
	require.Less(t, len(s.stored.Bytes), 1600)
}

func TestADrainThatIsConcurrentWithAFoldRemovesTheFoldedLines(t *testing.T) {
	base := side{deletion: value.RemoveSeen}
	for i := range int64(40) {
		base.origin = uint64(10 + i)
		base = base.do(1+i, "incr 1")
	}
	drainer, folder := base, base
	folder.origin, folder.horizon = 99, at(50)
	folder = folder.do(60, "incr 100")
	require.Less(t, len(folder.stored.Bytes), len(base.stored.Bytes))
	require.Equal(t, "107", merge(folder, drainer.do(70, "del; incr 7")).String())
}

// All types, SETs and both kinds of delete meet here, as after a change of a table's scope.
func TestMergeKeepsItsPropertiesWithDeletes(t *testing.T) {
	commands := strings.Split("set x,set 5,set 0,del,del,del,incr 1,incr 20,incr 300,hset f a,hset g b,hincr n 1,sadd f,sadd g,remove f", ",")
	for seed := range testsize.Pick[uint64](2000, 30_000) {
		r := rand.New(rand.NewPCG(seed, 0))
		s, from := []side{{origin: 10}, {origin: 11}, {origin: 12}}, r.IntN(4)
		some := commands[from : len(commands)-r.IntN(2)*6]
		for step := range int64(4 + r.IntN(30)) {
			i := r.IntN(3)
			if s[i].deletion = value.EndGenerations + value.Deletion(seed%2); r.IntN(4) == 0 {
				s[i] = merge(s[i], s[r.IntN(3)])
			} else {
				s[i] = s[i].do(1+step, some[r.IntN(len(some))])
			}
		}
		a, b, c := s[0], s[1], s[2]
		want := merge(a, b, c)
		require.Equal(t, want.stored, merge(c, a, b, a).stored, "seed %d", seed)
		for _, got := range []side{merge(merge(a, b), c), merge(a, merge(b, c)), merge(merge(a, c), merge(b, c)), merge(want, a), merge(want, want)} {
			require.Equal(t, want.String(), got.String(), "seed %d", seed)
		}
	}
}

func TestOnlyAMergeThatKeepsEveryChangeDiscardsNothing(t *testing.T) {
	for row, want := range map[[3]string]bool{
		{"incr 1", "incr 1", "incr 2"}:         true,
		{"incr 1", "del", "incr 2"}:            true,
		{"incr 1", "set 0", "set 0"}:           true,
		{"hset f a", "hset f b", "hset g c"}:   true,
		{"hset f a", "hset f b", "hset f b"}:   true,
		{"hset f a", "del", "hincr n 1"}:       true,
		{"hset n 1", "hincr n 1", "hincr n 2"}: true,
		{"sadd x", "sadd x", "sadd x"}:         true,
		{"set a", "expire 50", "expire 90"}:    true,
		{"hset f a", "hset f b", "hset f c"}:   false,
		{"hset n 1", "hincr n 1", "hset n 5"}:  false,
		{"incr 1", "incr 1", "set 5"}:          false,
		{"incr 1", "set 5", "del"}:             false,
		{"set a", "set b", "set c"}:            false,
		{"set a", "del", "set c"}:              false,
		{"", "sadd x", "hset f a"}:             false,
	} {
		_, sides := splitWith(value.RemoveSeen, row[0], row[1], row[2])
		require.Equal(t, want, value.DiscardsNothing(valuesOf(sides...)), "%q", row)
	}
}

// Later releases must read the golden values. Add to them, and never change one.
func TestNotesHaveTheirStoredForm(t *testing.T) {
	restarted := side{}
	for i := range int64(20) {
		restarted = side{origin: uint64(10 + i), stored: restarted.stored}.do(1+i, "sadd x")
	}
	_, inCluster := splitWith(value.EndGenerations, "", "hset f a; del", "incr 5; set 0; incr 2", "sadd x; remove x; sadd y")
	_, inSite := splitWith(value.RemoveSeen, "", "incr 5; del", "incr 5; del; incr 2", "sadd x; del")
	var text strings.Builder
	for _, s := range append(append(inCluster, inSite...), restarted) {
		fmt.Fprintln(&text, hex.EncodeToString(s.stored.Bytes), s)
		require.Equal(t, s.stored.Bytes, new(s.value()).Encode().Bytes)
	}
	const path = "testdata/notes.golden"
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(text.String()), 0o600))
	}
	golden, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(golden), text.String())
}

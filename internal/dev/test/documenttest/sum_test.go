package documenttest_test

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/plugins/examples"
)

func (e *editor) double() string {
	f := []float64{float64(e.IntN(2000)-1000) * 0.1, e.NormFloat64() * 1e6, math.Ldexp(e.NormFloat64(), e.IntN(2090)-1074), 0}[e.IntN(4)]
	return strconv.FormatFloat(f, "gfe"[e.IntN(3)], -1, 64)
}

func TestSumAddsAnyDoublesExactlyOrTo34Digits(t *testing.T) {
	m := load(t, examples.JSONMerge())
	exact := func(text string) *big.Rat {
		r, ok := new(big.Rat).SetString(text)
		require.True(t, ok, text)
		return r
	}
	forEditors(t, func(t *rapid.T, e *editor) {
		base, older, newer := e.double(), e.double(), e.double()
		v := merge(t, m, withConfig(conflict(base, older, newer), `{"":"sum"}`))
		require.Zero(t, v.NumOverlaps)
		meaning(t, string(v.Value))
		want := new(big.Rat).Add(exact(older), exact(newer))
		want.Sub(want, exact(base))
		wrongBy := new(big.Rat).Sub(want, exact(string(v.Value)))
		allowed := new(big.Rat).Mul(new(big.Rat).Abs(want), exact("5e-34"))
		require.LessOrEqual(t, wrongBy.Abs(wrongBy).Cmp(allowed), 0, "%s + %s - %s is not %s", older, newer, base, v.Value)
	})
}

// Go's omitempty leaves out a member that is 0, and other clients write null.
func TestSumCountsAMissingMemberAsZero(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		document := func(n int) string {
			if n == 0 {
				return []string{`{"a":{}}`, `{"a":{"n":null}}`, `{"a":{"n":0}}`}[e.IntN(3)]
			}
			return fmt.Sprintf(`{"a":{"n":%d}}`, n)
		}
		base := e.IntN(3)
		total, versions := base, []string{}
		for range 2 + e.IntN(3) {
			n := e.IntN(3)
			total, versions = total+n-base, append(versions, document(n))
		}
		v := merge(t, m, withConfig(conflict(document(base), versions...), `{"/a/n":"sum"}`))
		require.Zero(t, v.NumOverlaps)
		if total == 0 {
			require.Contains(t, []string{`{"a":{}}`, `{"a":{"n":null}}`, `{"a":{"n":0}}`}, string(v.Value), versions)
		} else {
			require.Equal(t, document(total), string(v.Value), versions)
		}
	})
}

func TestAddingTheSumsOfTwoCopiesIsAnOverlapThatIsNotManual(t *testing.T) {
	m := load(t, examples.JSONMerge())
	for name, c := range map[string]struct {
		base, older, newer, want string
		overlaps                 []string
	}{
		"a card is put back":          {`[]`, `[{"id":1,"n":6}]`, `[{"id":1,"n":5}]`, `[{"id":1,"n":11}]`, []string{"/0/n"}},
		"a document is created again": {``, `{"n":6}`, `{"n":5}`, `{"n":11}`, []string{"/n"}},
		"one copy has no votes":       {`[]`, `[{"id":1,"n":1}]`, `[{"id":1,"n":0}]`, `[{"id":1,"n":1}]`, nil},
		"a card gets its first votes": {`[{"id":1}]`, `[{"id":1,"n":1}]`, `[{"id":1,"n":1}]`, `[{"id":1,"n":2}]`, nil},
	} {
		v := merge(t, m, withConfig(conflict(c.base, c.older, c.newer), `{"":"manual","/*/n":"sum","/n":"sum"}`))
		require.JSONEq(t, c.want, string(v.Value), name)
		require.Equal(t, c.overlaps, v.Overlaps, name)
	}
}

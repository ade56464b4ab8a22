package engine_test

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// Whatever siblings and history the key has, exactly those writes are refused whose base would make the sum odd.
func TestATrialPredictsTheMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Schema: `{"multipleOf":2,"minimum":0}`})
		s, random, sum := openShop(t, c.Node("a")), rand.New(rand.NewPCG(1, 2)), 10
		first := get(t, c.Node("a"), "k")
		for range 150 {
			at := c.Node(c.Names()[random.IntN(3)])
			base := random.IntN(20)
			claimed := s.adds(kv.Entry{Key: "k", Value: []byte(strconv.Itoa(base))}, 4-base)
			switch {
			case random.IntN(4) == 0:
				save(t, at, first, 2)
				sum += 2
				c.Pass(time.Second)
			case base%2 == 1:
				s.isBlocked(at, claimed, kv.BlockedInvalidValue)
			default:
				s.delivers(at, claimed)
				s.delivers(c.Node("a"), claimed)
				sum += 4 - base
			}
			everywhere(t, c, "k", strconv.Itoa(sum))
		}
		require.Negative(t, sum, "the bound does not apply")
	})
}

func TestATrialIncludesTheDeleteThatAWriteMeets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Deletes: kv.VisibleDeletes})
		a := c.Node("a")
		seen := get(t, a, "k")
		deleteCart(t, a, "k")
		late := []kv.WriteOption{kv.WithContext(seen.Context), kv.WithBase(seen.Value)}
		require.ErrorIs(t, putCart(asEndUser(t, "eve"), a, "k", "no number", late...), kv.ErrInvalidValue)
		require.NoError(t, putCart(asEndUser(t, "eve"), a, "k", "11", late...))
	})
}

package engine_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

func TestTheRunningCountOfAPrefixEqualsANewOne(t *testing.T) {
	template, err := issuer.ParseTemplate("carts:{sub}/")
	require.NoError(t, err)
	rules := &quota.Rules{Grants: []quota.Grant{{Template: template}}}
	for _, isThreeWay := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c, random := openWith(t, kv.TableOptions{Deletes: kv.VisibleDeletes}), rand.New(rand.NewPCG(1, 2))
			if isThreeWay {
				activateAs(t, c.Node("a"), "sum", "sum")
			}
			check := func() (size quota.Size) {
				synctest.Wait()
				for _, name := range slices.Backward(c.Names()) {
					e := c.Node(name).Engine
					size = e.QuotaTable(rules, "carts").Ledger().Size("anna/")
					require.Nil(t, e.QuotaTable(nil, "carts"))
					require.Equal(t, e.QuotaTable(rules, "carts").Ledger().Size("anna/"), size, name)
				}
				return size
			}
			keys := []string{"anna/1", "anna/2", "anna/3"}
			write := func() {
				for range 10 {
					key := keys[random.IntN(len(keys))]
					seen, _ := c.Node("a").Get(t.Context(), "carts", key)
					for range 1 + random.IntN(2) {
						value := fmt.Append(nil, strings.Repeat("0", random.IntN(3000)), random.IntN(9))
						_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: key, Value: value}}, kv.WithContext(seen.Context))
						require.NoError(t, err)
					}
					c.Pass(200 * time.Millisecond)
				}
			}
			require.Zero(t, check())
			write()
			require.Positive(t, check().Stored)
			isolate(c)
			c.Pass(3 * time.Second)
			write()
			require.Positive(t, check().Retained)
			c.Net().Heal()
			c.Converge()
			check()
			_, err := c.Node("b").Delete(t.Context(), "carts", keys)
			require.NoError(t, err)
			c.Pass(10 * time.Second)
			require.Zero(t, check().Stored)
		})
	}
}

func TestEndUsersHaveTheRoomOfTheSmallestMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, 0, smallLimit, 4*smallLimit)
		c.Pass(2 * time.Second)
		for _, name := range slices.Backward(c.Names()) {
			require.InEpsilon(t, smallLimit/2, c.Node(name).Engine.QuotaRoom().Capacity, 0.06, name)
		}
	})
}

package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestAMemberReturnsAfterWritesToSpilledValuesWereRefused(t *testing.T) {
	for name, write := range map[string]func(c spilling, i int) (kv.Written, error){
		"deletes": func(c spilling, i int) (kv.Written, error) {
			return c.Node("a").Delete(c.t.Context(), "carts", []string{spillKey(i)}, kv.WithAck(kv.AckAll))
		},
		"edits": func(c spilling, i int) (kv.Written, error) {
			return c.Node("a").Put(c.t.Context(), "carts", []kv.KV{{Key: spillKey(i), Value: []byte(spillValue(i, 1))}}, kv.WithAck(kv.AckAll))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSpilling(t, "a b", func(t *testing.T, c spilling) {
				t.Helper()
				c.Crash("b")
				c.Pass(leaveTime)
				var err error
				i := 0
				for ; err == nil && i < numDocuments; i++ {
					_, err = write(c, i)
					c.Pass(50 * time.Millisecond)
				}
				require.ErrorIs(t, err, kv.ErrMemoryFull)
				require.ErrorContains(t, err, "start them")
				c.start("b")
				c.Pass(leaveTime)
				_, err = write(c, i-1)
				require.NoError(t, err)
				c.Converge()
			})
		})
	}
}

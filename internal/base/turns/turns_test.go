package turns_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/turns"
)

func TestUsersTakeTurnsAtASharedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var users turns.ByName
		var requests sync.WaitGroup
		shared := make(chan string)
		for _, user := range []string{"eve", "eve", "eve", "anna", "anna"} {
			requests.Go(func() {
				if end, err := users.Take(t.Context(), user); err == nil {
					shared <- user
					end()
				}
			})
			synctest.Wait()
		}
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := users.Take(cancelled, "eve")
		require.ErrorIs(t, err, context.Canceled)
		for _, want := range []string{"eve", "anna", "eve", "anna", "eve"} {
			require.Equal(t, want, <-shared)
			synctest.Wait()
		}
		requests.Wait()
	})
}

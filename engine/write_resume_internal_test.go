package engine

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

// withoutLoop returns an engine whose inputs and wake-ups stay in their channels.
func withoutLoop(t *testing.T) *Engine {
	t.Helper()
	return &Engine{ctx: t.Context(), inputs: make(chan Input, inputBacklog), wake: make(chan struct{}, 1)}
}

// writeAndGiveUp queues a waiter whose writer does not wait for the answer.
func writeAndGiveUp(t *testing.T, e *Engine) *waiter {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	w := &waiter{}
	_, err := e.awaitWaiter(ctx, w)
	require.ErrorIs(t, err, context.Canceled)
	return w
}

func TestLastWriterToResumeWakesTheLoopForNewWrites(t *testing.T) {
	e := withoutLoop(t)
	var answered [2]*blockedWriter
	for i := range answered {
		answered[i] = &blockedWriter{engine: e, answered: make(chan struct{})}
		answered[i].answer(1, nil)
	}
	writeAndGiveUp(t, e)
	answered[0].finish()
	require.Empty(t, e.wake)
	answered[1].finish()
	require.Len(t, e.wake, 1)
}

func TestWriterThatGaveUpDoesNotDelayLaterWrites(t *testing.T) {
	e := withoutLoop(t)
	writeAndGiveUp(t, e).end(1, nil)
	require.Len(t, e.wake, 1)
	<-e.wake
	writeAndGiveUp(t, e)
	require.Len(t, e.wake, 1)
}

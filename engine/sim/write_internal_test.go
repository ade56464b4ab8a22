package sim

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
)

// A node with a disk answers some time after it knows who has a write. A member that was down in
// between need not have it, even if it returns within the same step.
func TestMemberThatWasAwayForAMomentNeedNotHaveAWrite(t *testing.T) {
	left, stayed := clock.ActorFrom([clock.ActorSize]byte{1}), clock.ActorFrom([clock.ActorSize]byte{2})
	write := &pendingWrite{awaited: []clock.Actor{left, stayed}}
	n := &node{disk: &disk{}, unanswered: []*pendingWrite{write}}
	n.noteDown(engine.Event{Kind: engine.EventMemberDown, Attrs: []slog.Attr{slog.String("incarnation", left.Short())}})
	require.Equal(t, []clock.Actor{left}, write.left)
}

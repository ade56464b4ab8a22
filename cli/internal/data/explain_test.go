package data

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestUnreachableMemberDoesNotConfirmAbsence(t *testing.T) {
	t.Parallel()
	var m kv.MemberVersions
	require.Equal(t, "is unreachable; may still have a version", explanation{}.memberState(m))
	m.Connected, m.Answered = true, true
	require.Equal(t, "has no version", explanation{}.memberState(m))
}

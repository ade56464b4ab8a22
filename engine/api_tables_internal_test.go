package engine

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDifferencesIncludeAnOptionThatOnlyOneSidePrints(t *testing.T) {
	with, without := TableOptions{Ack: AckOne, WatchPrevious: true}, TableOptions{Ack: AckAll}
	require.Equal(t, "ack=all, not one; watch_previous=false, not true", describeDifferences(without, with))
	require.Equal(t, "ack=one, not all; watch_previous=true, not false", describeDifferences(with, without))
}

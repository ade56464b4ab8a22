package seats_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

func TestChoosingAMemberThatIsDownIsNotABadOption(t *testing.T) {
	r := shard.Configuration{Members: []shard.Member{{Node: "down"}}}
	_, err := seats.Choose(r, nil, []string{"down"})
	require.ErrorIs(t, err, kv.ErrNoQuorum)
	_, err = seats.Choose(r, nil, []string{"unknown"})
	require.ErrorIs(t, err, kv.ErrBadOption)
}

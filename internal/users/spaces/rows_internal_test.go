package spaces

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLimitThatWasReachedInTheFutureEndsWhenTheClockIsBack(t *testing.T) {
	var c counter
	now := time.Unix(1_800_000_000, 0)
	require.True(t, c.add(now.Add(365*day), day, 1))
	require.True(t, c.add(now, day, 1))
	require.False(t, c.add(now.Add(-time.Hour), day, 1), "a member with a slow clock keeps the count")
}

func TestAStoredInvitationNamesItsInviter(t *testing.T) {
	sample, err := os.ReadFile("testdata/invitation.json")
	require.NoError(t, err)
	var row invitationRow
	require.NoError(t, json.Unmarshal(sample, &row))
	require.Equal(t, hashOf("app:eve"), row.Inviter)
}

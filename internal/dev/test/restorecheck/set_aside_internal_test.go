package restorecheck

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheWritesOfOneRoundMayBeSetAside(t *testing.T) {
	t.Parallel()
	require.NoError(t, CheckSetAside(strings.NewReader(`{"key":"w/2/1"}`+"\n"+`{"key":"w/2/7"}`)))
	for _, file := range []string{"", `{"key":"a/1"}`, `{"key":"w/1/1"}` + "\n" + `{"key":"w/2/1"}`} {
		require.ErrorIs(t, CheckSetAside(strings.NewReader(file)), ErrViolation, file)
	}
}

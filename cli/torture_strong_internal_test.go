package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTortureSimulatesConsistentTables(t *testing.T) {
	t.Parallel()
	sh, out, _ := captured()
	c := asked(t, sh, "--consistency", "strong", "--seed", "3", "--faults", "loss,hung-disc")
	require.NoError(t, sh.torture(c))
	require.Regexp(t, `(?s)histories +1\n.*operations +4\d\d\n.*violations +0\n`, out.String())
	require.Equal(t, "kvnode torture --consistency strong --faults loss,hung-disc --seed 3", sameAgain(c, 3))

	for says, args := range map[string][]string{
		"unfinished":            {"strong", "--real"},
		"leave out --storage":   {"strong", "--storage", "memory"},
		`unknown fault "flood"`: {"strong", "--faults", "flood"},
		"use strong":            {"strict"},
	} {
		require.ErrorContains(t, sh.torture(asked(t, sh, append([]string{"--consistency"}, args...)...)), says)
	}
}

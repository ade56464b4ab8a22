//go:build unix

package editcheck_test

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/editcheck"
)

func startScript(t *testing.T, script string) *editcheck.Program {
	t.Helper()
	p, err := editcheck.StartProgram(t.Context(), "sh -c 'echo shell; "+script+"'", io.Discard)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

func TestProgramAnswersEachEdit(t *testing.T) {
	p := startScript(t, `while read -r _; do echo {\"outcome\":\"acknowledged\",\"acked\":2}; done`)
	require.Equal(t, "shell", p.Language())
	for range 2 {
		answer, err := p.Edit(t.Context(), editcheck.Edit{})
		require.NoError(t, err)
		require.Equal(t, editcheck.Answer{Outcome: editcheck.Acknowledged, Acked: 2}, answer)
	}
}

func TestBrokenProgramIsAnErrorAndNotAnOutcome(t *testing.T) {
	_, err := editcheck.StartProgram(t.Context(), "true", io.Discard)
	require.ErrorContains(t, err, "before it named its language")
	_, err = startScript(t, "read -r _").Edit(t.Context(), editcheck.Edit{})
	require.ErrorContains(t, err, "without an answer")
	_, err = startScript(t, "read -r _; echo {}").Edit(t.Context(), editcheck.Edit{})
	require.ErrorContains(t, err, "is not an answer")

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = startScript(t, "read -r _; read -r _").Edit(ctx, editcheck.Edit{})
	require.Error(t, err, "a program that does not answer is killed")
}

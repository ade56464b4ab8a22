//go:build unix

package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const allLongSteps = "race full-fresh dist deb"

// release runs a release, and returns the steps that have run before the gate.
func (s sandbox) release(wantCode int) string {
	s.t.Helper()
	ran, _ := s.ci(wantCode, "--release")
	long, hasGate := strings.CutSuffix(ran, "lint edits")
	require.True(s.t, hasGate, ran)
	return strings.TrimSpace(long)
}

func TestReleaseContinuesWhereItStopped(t *testing.T) {
	s := newSandbox(t, smallList)
	require.NoError(t, s.write("ran.broken", ""))
	require.Equal(t, "race full-fresh dist", s.release(1))
	require.NoError(t, os.Remove(s.path("ran.broken")))
	require.Equal(t, "dist deb", s.release(0))
	s.commit() // only the queue's file has changed
	require.Empty(t, s.release(0))
	ran, _ := s.ci(0, "--release", "race")
	require.Equal(t, "race", ran, "a step that is named runs again")
}

func TestStepWithoutInputsDependsOnEveryFile(t *testing.T) {
	s := newSandbox(t, smallList)
	s.release(0)
	s.commit("docs/bus.md", "")
	require.Equal(t, allLongSteps, s.release(0))
	require.NoError(t, s.write("bus/frame.go", "not committed"))
	require.Equal(t, allLongSteps, s.release(0))
}

func TestLighterVariantDoesNotCountForARelease(t *testing.T) {
	s := newSandbox(t, smallList)
	s.ci(0, "--long", "600")
	require.Equal(t, "full-fresh", s.release(0), "the other steps have only one variant")
	s.ci(0, "full")
	require.Empty(t, s.release(0), "the pass of the release variant is kept")
	s.commit("bus/frame.go", "changed")
	s.ci(0, "--long", "600")
	require.Equal(t, "full-fresh", s.release(0), "that pass was on other code")
}

func TestReleaseRepeatsAStepThatHasFailedOrChangedSinceItsPass(t *testing.T) {
	s := newSandbox(t, smallList)
	s.release(0)
	require.NoError(t, s.write("ran.broken", ""))
	s.ci(1, "dist")
	require.NoError(t, os.Remove(s.path("ran.broken")))
	require.Equal(t, "dist", s.release(0))
	s.commit(listFile, strings.Replace(smallList, "full-fresh", "full-longer", 1))
	require.Equal(t, "full-longer", s.release(0))
}

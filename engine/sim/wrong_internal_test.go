package sim

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestOracleDetectsInjectedBugs breaks one rule at a time. Some history must soon detect it.
func TestOracleDetectsInjectedBugs(t *testing.T) {
	rules := map[string]struct {
		bug  bug
		says string
	}{
		"an actor is never used again":              {bug{reuseActor: true}, "mutations of this actor that were never made"},
		"a restart in place keeps the memory":       {bug{forget: true}, "forgot|went back|lacks writes"},
		"a handler decides by what it is told only": {bug{biased: true}, "sees of"},
	}
	for rule, r := range rules {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			require.Regexp(t, r.says, firstViolation(r.bug))
		})
	}
}

func firstViolation(w bug) error {
	for seed := range uint64(100) {
		h := newHistory(Options{Seed: seed})
		h.bug, h.profile.crashes = w, 4*time.Second
		if err := h.play(); err != nil {
			return err
		}
	}
	return nil
}

func TestViolationNamesTheHistoryThatShowsIt(t *testing.T) {
	v, ok := errors.AsType[*Violation](firstViolation(bug{biased: true}))
	require.True(t, ok)
	require.Positive(t, v.At)
	require.Contains(t, v.Error(), fmt.Sprintf("seed %d after ", v.Options.Seed))
	h := newHistory(v.Options)
	h.bug, h.profile.crashes = bug{biased: true}, 4*time.Second
	require.Equal(t, v, h.play())
}

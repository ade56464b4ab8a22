package access

import (
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// counting returns a verifier for which each password is its own hash, and which blocks until the
// gate is closed.
func counting() (p *passwords, begun *atomic.Int64, gate chan struct{}) {
	p, begun, gate = newPasswords(), new(atomic.Int64), make(chan struct{})
	p.compare = func(hash, password string) bool {
		begun.Add(1)
		<-gate
		return hash == password
	}
	return p, begun, gate
}

func try(user, password, from string) attempt {
	return attempt{User: user, Password: password, From: from, hash: "right"}
}

func TestAPasswordIsHashedOnceAndTwoAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, begun, gate := counting()
		outcomes := make(chan error)
		for i := range 3 * maxPending {
			go func() { outcomes <- p.check(t.Context(), try(strconv.Itoa(i/3), "right", ""), time.Now()) }()
		}
		synctest.Wait()
		require.EqualValues(t, 2, begun.Load())
		require.ErrorIs(t, p.check(t.Context(), try("late", "right", ""), time.Now()), errLogins)
		close(gate)
		for range 3 * maxPending {
			require.NoError(t, <-outcomes)
		}
		require.NoError(t, p.check(t.Context(), try("0", "right", ""), time.Now()))
		require.EqualValues(t, maxPending, begun.Load())
	})
}

func TestWrongPasswordsHoldUpOnlyTheirNameAtTheirHost(t *testing.T) {
	t.Parallel()
	p, _, gate := counting()
	close(gate)
	now := time.Now()
	require.NoError(t, p.check(t.Context(), try("anna", "right", "there"), now))
	for range 3 * maxGuesses {
		require.ErrorIs(t, p.check(t.Context(), try("anna", "outdated", "here"), now), errWrong)
	}
	for i := range maxGuesses - 1 {
		require.ErrorIs(t, p.check(t.Context(), try("anna", strconv.Itoa(i), "here"), now), errWrong)
	}
	require.ErrorIs(t, p.check(t.Context(), try("anna", "right", "here"), now), errGuessing)
	require.NoError(t, p.check(t.Context(), try("anna", "right", "there"), now))
	require.NoError(t, p.check(t.Context(), try("ben", "right", "here"), now))
	require.NoError(t, p.check(t.Context(), try("anna", "right", "here"), now.Add(guessEvery)))
}

func TestWhatIsRememberedOfWrongPasswordsIsBounded(t *testing.T) {
	t.Parallel()
	p, _, gate := counting()
	close(gate)
	for i := range maxRemembered + 10 {
		require.Error(t, p.check(t.Context(), try(strconv.Itoa(i), "wrong", strconv.Itoa(i)), time.Time{}))
	}
	require.Len(t, p.rejected, maxRemembered)
	require.Len(t, p.guesses, maxRemembered)
	require.Len(t, p.hostGuesses, maxRemembered)
}

func TestHostThatGuessesUnderNewNamesIsLimited(t *testing.T) {
	t.Parallel()
	for name, hostOf := range map[string]func(int) string{
		"one address":      func(int) string { return "192.0.2.1" },
		"one IPv6 network": func(i int) string { return "2001:db8::" + strconv.Itoa(i+1) },
	} {
		p, begun, gate := counting()
		close(gate)
		now := time.Now()
		require.NoError(t, p.check(t.Context(), try("anna", "right", hostOf(0)), now))
		for i := range 200 {
			require.Error(t, p.check(t.Context(), try(strconv.Itoa(i), "wrong", hostOf(i)), now))
		}
		require.EqualValues(t, 1+20, begun.Load(), name)
		require.ErrorIs(t, p.check(t.Context(), try("ben", "right", hostOf(0)), now), ErrTooManyRequests)
		require.NoError(t, p.check(t.Context(), try("anna", "right", hostOf(0)), now), "who has logged in before is not locked out")
		require.NoError(t, p.check(t.Context(), try("cyd", "right", "192.0.2.2"), now))
		require.NoError(t, p.check(t.Context(), try("ben", "right", hostOf(0)), now.Add(guessEvery)))
	}
}

func TestInventedNamesDoNotResetTheLimitOfARealOne(t *testing.T) {
	t.Parallel()
	p, _, gate := counting()
	close(gate)
	now := time.Now()
	for i := range maxGuesses {
		require.ErrorIs(t, p.check(t.Context(), try("anna", strconv.Itoa(i), "here"), now), errWrong)
	}
	for i := range 100 {
		invented := try(strconv.Itoa(i), "wrong", "here")
		invented.isDecoy = true
		require.Error(t, p.check(t.Context(), invented, now))
	}
	require.Len(t, p.guesses, 1, "invented names take no room from real ones")
	require.ErrorIs(t, p.check(t.Context(), try("anna", "right", "here"), now), errGuessing)
}

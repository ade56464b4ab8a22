package editcheck

import (
	"cmp"
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/ledger"
)

// fakeEditor applies saves to the store of a fixture, once for each idempotency key.
type fakeEditor struct {
	*fixture

	applied map[string]bool
	// refusal, unless it has no outcome, is the answer to every save.
	refusal Answer
}

func (*fakeEditor) Language() string { return "Go" }
func (*fakeEditor) Close()           {}

func (e *fakeEditor) Edit(_ context.Context, edit Edit) (Answer, error) {
	if edit.Action == Read {
		value := e.entries[ledger.Place{Table: edit.Table, Key: edit.Key}].Value
		return Answer{Outcome: Acknowledged, Entry: "read", Value: string(value)}, nil
	}
	if e.refusal.Outcome != "" {
		return e.refusal, nil
	}
	key := cmp.Or(edit.IdempotencyKey, strconv.FormatUint(e.rand.Uint64(), 10))
	if !e.applied[key] {
		e.applied[key] = true
		e.replay(edit)
	}
	return Answer{Outcome: Acknowledged, Entry: "saved"}, nil
}

// replay applies an edit, unless its field has changed since.
func (e *fakeEditor) replay(edit Edit) {
	if _, err := edit.apply(e.entries[ledger.Place{Table: edit.Table, Key: edit.Key}].Value); err == nil {
		e.apply(edit)
	}
}

func newPerson(t *testing.T) (*Person, *fakeEditor) {
	t.Helper()
	e := &fakeEditor{fixture: newFixture(t, true), applied: map[string]bool{}}
	return e.NewPerson(PersonConfig{
		Name: "e0", Editor: e, Nodes: []string{"a", "b"}, Rand: e.rand, Timeout: time.Minute, Logf: func(string, ...any) {},
	}), e
}

// work lets a person work until the first violation, after a number of faults.
func work(t *testing.T, p *Person, faults int) error {
	t.Helper()
	for range faults {
		p.history.NoteFault("kill")
	}
	for range 300 {
		if err := p.Work(t.Context()); err != nil {
			return err
		}
	}
	return nil
}

func TestRepeatedSaveMustNotCountAgain(t *testing.T) {
	p, e := newPerson(t)
	for range 10 {
		require.NoError(t, work(t, p, 1))
		require.NoError(t, p.FinishPending(t.Context()))
		require.Empty(t, e.check())
	}
	for _, what := range []string{"saves held across kill", "saves of the result of a save", "saves whose answer was dropped"} {
		require.Positive(t, e.Counts()[what], what)
	}
	clear(e.applied)
	require.NoError(t, work(t, p, 0))
	require.Contains(t, e.check(), "sums/total: it went from")
}

func TestOnlyAFaultMayDelayASave(t *testing.T) {
	p, e := newPerson(t)
	require.NoError(t, work(t, p, 0))
	e.refusal = Answer{Outcome: Refused, Code: "stale_context"}
	require.NoError(t, work(t, p, 1<<maxDoublings), "the version may be on the other side of a split")
	require.ErrorContains(t, p.FinishPending(t.Context()), "a save is refused, although all faults have healed")
	e.check()
	require.ErrorContains(t, work(t, p, 0), "the version that was read cannot be missing")

	e.refusal = Answer{Outcome: Refused, Code: "bad_context"}
	require.ErrorContains(t, work(t, p, 0), "is refused: bad_context")

	e.refusal = Answer{Outcome: Unknown, Code: "not_acknowledged"}
	require.ErrorContains(t, p.FinishPending(t.Context()), "a save is unknown, although all faults have healed")
	e.refusal = Answer{Outcome: Refused, Code: "no_quorum", Message: "nothing was written"}
	require.ErrorContains(t, work(t, p, 0), "its repetition is told that it does not")
}

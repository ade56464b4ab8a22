package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/kvnode/kvnode/kv"
)

const counterKey = "next"

// tickets is the workload that increments one counter. Each increment has an idempotency key, and
// is sent repeatedly to any node. It must count exactly once, so the results must be 1, 2, 3 and so
// on.
type tickets struct {
	*recorder
	// before is the number of tickets drawn in earlier rounds.
	before int

	mu sync.Mutex // guards what follows
	// numbers holds the results of this round's tickets, or 0 for those without one yet.
	numbers []int64
	// totals holds the counter's values, read after all tickets had results.
	totals []int64
}

// draw sends a new ticket, one without a result yet, or a random earlier one.
func (ts *tickets) draw(ctx context.Context, c caller) error {
	ts.mu.Lock()
	i := slices.Index(ts.numbers, 0)
	switch chance := c.rand.Float64(); {
	case chance < 0.4 || len(ts.numbers) == 0:
		i, ts.numbers = len(ts.numbers), append(ts.numbers, 0)
	case chance < 0.7 || i < 0:
		i = c.rand.IntN(len(ts.numbers))
	}
	ts.mu.Unlock()
	return ts.send(ctx, c, i)
}

// send sends a ticket. Every other ticket is a function call.
func (ts *tickets) send(ctx context.Context, c caller, i int) (err error) {
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: strconv.Itoa(ts.before + i)})
	var counted kv.Counted
	if i%2 == 0 {
		counted, err = c.api.Incr(ctx, ts.table(ticketTable), counterKey, 1)
	} else {
		counted.Number, err = ts.callIncrement(ctx, c, ts.table(ticketTable), counterKey)
	}
	if err == nil {
		ts.note(i, counted.Number)
	}
	return err
}

func (ts *tickets) note(i int, number int64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	switch ts.numbers[i] {
	case 0:
		ts.numbers[i] = number
		ts.count(countTickets)
	case number:
		ts.count(countRepeated)
	default:
		ts.fail("a write with one idempotency key was answered with %d and with %d", ts.numbers[i], number)
	}
}

// settle gets a result for each ticket, and then reads the counter. No client may be active.
func (ts *tickets) settle(ctx context.Context, c caller) error {
	for i, number := range ts.numbers {
		if number != 0 {
			continue
		}
		if err := ts.send(ctx, c, i); err != nil {
			return err
		}
	}
	e, err := c.api.Get(ctx, ts.table(ticketTable), counterKey)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	total, err := e.Number()
	ts.totals = append(ts.totals, total)
	return err
}

func (ts *tickets) check() error {
	for i, number := range slices.Sorted(slices.Values(ts.numbers)) {
		if due := int64(ts.before + i + 1); number != due {
			return fmt.Errorf("an increment with an idempotency key was lost or counted again: one was answered with %d where %d was due", number, due)
		}
	}
	for _, total := range ts.totals {
		if drawn := int64(ts.before + len(ts.numbers)); total != drawn {
			return fmt.Errorf("%d increments with idempotency keys have made the counter %d", drawn, total)
		}
	}
	return nil
}

func (ts *tickets) forget() { ts.before, ts.numbers, ts.totals = ts.before+len(ts.numbers), nil, nil }

package torture

// Unless the documents are orders, some further ones are boards. Their people look at their reports of overlaps, and
// dismiss them, during each episode and after it.

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/editcheck"
	"github.com/kvnode/kvnode/cli/internal/torture/internal/formcheck"
	"github.com/kvnode/kvnode/kv"
)

const (
	numBoards = 30
	// lookChance is the chance that a person who is online looks at her reports after a round.
	lookChance = 0.3
)

// newBoards returns the first values of the boards.
func (w *formWorkload) newBoards() (boards []kv.KV) {
	var keys []string
	for i := 0; i < numBoards && !w.options.Orders; i++ {
		keys = append(keys, "b"+strconv.Itoa(i))
		boards = append(boards, kv.KV{Key: keys[i], Value: []byte(formcheck.InitialBoard)})
	}
	w.boards = formcheck.NewBoards(keys)
	w.keys = append(w.keys, keys...)
	return boards
}

// maybeLookAtReports follows a round.
func (w *formWorkload) maybeLookAtReports(ctx context.Context, round int) {
	for _, c := range w.people() {
		if w.rand.Float64() < lookChance && !c.isOfflineIn(round) {
			_ = w.lookAtReports(ctx, c) // a device may not have reconnected yet
		}
	}
}

// people returns the devices and the browser.
func (w *formWorkload) people() []*formClient { return w.clients[w.run.o.Nodes:] }

// lookAtReports checks all of a person's reports, and dismisses them.
func (w *formWorkload) lookAtReports(ctx context.Context, c *formClient) error {
	for {
		reports, err := c.takeReports(ctx)
		if err != nil {
			return fmt.Errorf("%s cannot get or dismiss its reports: %w", c.name, err)
		}
		for _, r := range reports {
			w.fail(w.boards.Tell(c.name, r))
		}
		if len(reports) == 0 || len(w.run.ledger.Violations()) > 0 {
			return nil
		}
	}
}

// takeReports returns the reports that it has dismissed.
func (c *formClient) takeReports(ctx context.Context) (reports []kv.OverlapReport, err error) {
	if c.device == nil {
		answer, err := c.call(ctx, editcheck.Edit{Action: formcheck.TakeReports})
		if err != nil {
			return nil, err
		}
		return reports, json.Unmarshal([]byte(answer.Value), &reports)
	}
	if reports, err = c.device.api().OverlapReports(ctx, kv.Person{}); err != nil || len(reports) == 0 {
		return nil, err
	}
	// The node may have dismissed them even if its answer is lost, so they count as shown only after a success.
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	poll(ctx, func() bool {
		err = c.device.api().DismissOverlapReports(ctx, kv.Person{}, reports...)
		return err == nil
	})
	return reports, err
}

// checkBoard waits for the reports that are due, until ctx ends.
func (w *formWorkload) checkBoard(ctx context.Context, key, value string) (err error) {
	poll(ctx, func() bool {
		if len(w.boards.Check(key, value)) == 0 {
			return true
		}
		err = w.lookAtAllReports(context.WithoutCancel(ctx))
		return false
	})
	violations := w.boards.Check(key, value)
	if len(violations) == 0 {
		return nil
	}
	w.fail(violations)
	return err
}

func (w *formWorkload) lookAtAllReports(ctx context.Context) error {
	for _, c := range w.people() {
		if err := w.lookAtReports(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

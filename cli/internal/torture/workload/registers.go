package workload

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	numRegisters = 4
	// maxPendingDeletes bounds a key's deletes that are in flight or of unknown outcome, because
	// each doubles the search for a linearization.
	maxPendingDeletes = 3
)

// registers is the workload of single keys, with get, put, delete and conditional put. Each round
// uses new keys, since a write of unknown outcome may still be applied in the next.
type registers struct {
	*recorder
	all []*register
}

type register struct {
	key string

	mu sync.Mutex // guards what follows
	// seen is the result of the latest read.
	seen           kv.Entry
	pendingDeletes int
	accesses       []check.Access
}

func newRegisters(d *recorder, round int) *registers {
	rs := &registers{recorder: d}
	for i := range numRegisters {
		rs.all = append(rs.all, &register{key: fmt.Sprintf("r%d.%d", round, i), seen: kv.Entry{Context: "0"}})
	}
	return rs
}

func (rs *registers) get(ctx context.Context, c caller) error {
	return rs.read(ctx, c, pick(c.rand, rs.all...))
}

func (rs *registers) getAll(ctx context.Context, c caller) (err error) {
	for i := 0; err == nil && i < len(rs.all); i++ {
		err = rs.read(ctx, c, rs.all[i])
	}
	return err
}

func (rs *registers) read(ctx context.Context, c caller, r *register) error {
	began := rs.tick()
	e, err := c.api.Get(ctx, rs.table(registerTable), r.key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	rs.count(countReads)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen, r.accesses = e, append(r.accesses, check.Access{Began: began, Ended: rs.tick(), Value: string(e.Value)})
	return nil
}

// query reads a register with a function.
func (rs *registers) query(ctx context.Context, c caller) error {
	r, began := pick(c.rand, rs.all...), rs.tick()
	values, err := rs.callList(ctx, c, rs.table(registerTable), r.key)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.accesses = append(r.accesses, check.Access{Began: began, Ended: rs.tick(), Value: values[0]})
	return nil
}

func (rs *registers) write(ctx context.Context, c caller) (err error) {
	r, began := pick(c.rand, rs.all...), time.Now()
	a, options := r.plan(rs.tick(), c.rand.Float64())
	switch byFunction := c.rand.IntN(3) == 0; {
	case byFunction && a.IsConditional:
		_, err = rs.callSwap(ctx, c, rs.table(registerTable), swap{r.key, a.Expects, a.Value})
	case byFunction:
		_, err = rs.callSwap(ctx, c, rs.table(registerTable), swap{r.key, wildcard, a.Value})
	case a.Value == "":
		_, err = c.api.Delete(ctx, rs.table(registerTable), []string{r.key})
	default:
		_, err = c.api.Put(ctx, rs.table(registerTable), []kv.KV{{Key: r.key, Value: []byte(a.Value)}}, options...)
	}
	r.note(a, rs.tick(), err)
	if err != nil {
		return err
	}
	rs.wrote(began)
	if rs.count(countWrites); a.IsConditional {
		rs.count(countConditional)
	}
	return nil
}

// plan chooses a write, given a random number from 0 to 1.
func (r *register) plan(began int64, chance float64) (check.Access, []rest.WriteOption) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := check.Access{Began: began, Writes: true, Value: strconv.FormatInt(began, 10)}
	switch {
	case chance < 0.5:
		a.IsConditional, a.Expects = true, string(r.seen.Value)
		return a, []rest.WriteOption{rest.IfUnchanged(r.seen.Context)}
	case chance < 0.6 && r.pendingDeletes < maxPendingDeletes:
		a.Value = ""
		r.pendingDeletes++
	}
	return a, nil
}

// note records a write's outcome. A write that was certainly not applied is left out, so that any
// read of its value fails the check.
func (r *register) note(a check.Access, ended int64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a.Ended, a.IsRefused, a.IsUnknown = ended, errors.Is(err, kv.ErrConflict), isUnknown(err)
	if a.Value == "" && !a.IsUnknown {
		r.pendingDeletes--
	}
	if err == nil || a.IsUnknown || a.IsRefused && a.IsConditional {
		r.accesses = append(r.accesses, a)
	}
}

func (rs *registers) check() error {
	for _, r := range rs.all {
		if !check.IsLinearizable(r.accesses) {
			return fmt.Errorf("the %d operations on key %s are not linearizable%s", len(r.accesses), r.key, r.history())
		}
	}
	return nil
}

func (r *register) history() string {
	var text strings.Builder
	for _, a := range r.accesses {
		_, _ = fmt.Fprintf(&text, "\n  %+v", a)
	}
	return text.String()
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/anishathalye/porcupine"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// registers are single keys that clients get, put, delete, and put under a condition. No value is
// written twice.
type registers struct {
	w   *world
	all []*register
}

type register struct {
	shard shard.ID
	// seen is what somebody has read last.
	seen shard.Entry
	ops  []porcupine.Operation
}

// access is an operation on a register. The empty value is an absent key.
type access struct {
	writes, isConditional bool
	value, expects        string
	// isRefused says that the condition did not hold, and isUnknown that nobody knows.
	isRefused, isUnknown bool
}

func newRegisters(w *world) registers {
	rs := registers{w, []*register{{shard: strong.Meta, seen: shard.Entry{Key: shard.Table(0).Key("r")}}}}
	for i := range 4 {
		rs.all = append(rs.all, &register{shard: strong.Data, seen: shard.Entry{Key: registerTable.Key(strconv.Itoa(i))}})
	}
	return rs
}

func (rs *registers) get(ctx context.Context, c strong.Client) error {
	r, began := pick(rs.w, rs.all...), rs.w.moment()
	c.Shard = r.shard
	view, _, err := c.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer view.Close()
	r.seen, err = view.Get(r.seen.Key)
	r.ops = append(r.ops, porcupine.Operation{Call: began, Return: rs.w.moment(), Input: access{value: string(r.seen.Value)}})
	return err
}

func (rs *registers) write(ctx context.Context, c strong.Client) error {
	r, began := pick(rs.w, rs.all...), rs.w.moment()
	c.Shard = r.shard
	a := access{writes: true, value: strconv.FormatInt(began, 10)}
	var conditions []shard.Read
	switch {
	case rs.w.chance(0.4):
		a.isConditional, a.expects = true, string(r.seen.Value)
		conditions = []shard.Read{{Key: r.seen.Key, Version: r.seen.Version}}
	case rs.w.chance(0.15):
		a.value = ""
	}
	_, err := c.Write(ctx, conditions, shard.Write{Key: r.seen.Key, Value: []byte(a.value), Delete: a.value == ""})
	a.isRefused, a.isUnknown = errors.Is(err, kv.ErrConflict), errors.Is(err, strong.ErrOutcomeUnknown)
	switch {
	case a.isUnknown:
		r.ops = append(r.ops, porcupine.Operation{Call: began, Return: math.MaxInt64, Input: a})
	case err == nil || a.isRefused:
		r.ops = append(r.ops, porcupine.Operation{Call: began, Return: rs.w.moment(), Input: a})
	}
	return err
}

func (rs *registers) check() error {
	for _, r := range rs.all {
		if !isLinearizable(r.ops) {
			return fmt.Errorf("the %d operations on key %v are not linearizable", len(r.ops), r.seen.Key)
		}
	}
	return nil
}

func isLinearizable(ops []porcupine.Operation) bool {
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) { return input.(access).step(state.(string)) },
	}, withoutUnseen(ops))
}

func (a access) step(value string) (isPossible bool, next string) {
	switch {
	case !a.writes:
		return a.value == value, value
	case a.isConditional && a.expects != value:
		return a.isRefused || a.isUnknown, value
	default:
		return !a.isRefused, a.value
	}
}

// withoutUnseen leaves out the puts of unknown outcome whose value nobody has read, since each doubles
// the search. All that one of them can explain is a refusal after it began, so those go too.
func withoutUnseen(ops []porcupine.Operation) []porcupine.Operation {
	seen := map[string]bool{"": true}
	for _, op := range ops {
		if a := op.Input.(access); !a.writes {
			seen[a.value] = true
		}
	}
	doubt := int64(math.MaxInt64)
	ops = slices.DeleteFunc(slices.Clone(ops), func(op porcupine.Operation) bool {
		if a := op.Input.(access); !a.isUnknown || seen[a.value] {
			return false
		}
		doubt = min(doubt, op.Call)
		return true
	})
	return slices.DeleteFunc(ops, func(op porcupine.Operation) bool { return op.Input.(access).isRefused && op.Return > doubt })
}

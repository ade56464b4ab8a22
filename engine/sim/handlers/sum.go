package handlers

import (
	"context"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// sumTrap is the value on which sum traps.
const sumTrap = "-666"

// sum is a three-way handler for decimal numbers: x + y - base. A delete counts as 0.
type sum struct{}

// Judge implements engine.LoadedHandler.
func (sum) Judge(_ context.Context, _ string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	if base == nil {
		return engine.Verdict{Kind: kv.VerdictError, Reason: "no base"}, nil
	}
	total := 0
	for i, v := range append([]replica.Version{*base}, versions...) {
		number, _, _ := strings.Cut(string(v.Value), " ") // padding may follow
		n, err := strconv.Atoi(number)
		switch {
		case string(v.Value) == sumTrap:
			return engine.Verdict{}, &engine.Trap{Reason: "unreachable"}
		case err != nil && !v.Deleted:
			return engine.Verdict{Kind: kv.VerdictError, Reason: "not a number"}, nil
		case i == 0:
			total -= n * (len(versions) - 1)
		default:
			total += n
		}
	}
	return engine.Verdict{Kind: kv.VerdictValue, Value: strconv.AppendInt(nil, int64(total), 10)}, nil
}

// JudgeNew implements engine.NewKeyHandler.
func (s sum) JudgeNew(ctx context.Context, key string, versions []replica.Version) (engine.Verdict, error) {
	return s.Judge(ctx, key, versions, &replica.Version{Deleted: true})
}

// Close implements engine.LoadedHandler.
func (sum) Close() error { return nil }

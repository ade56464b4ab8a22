package engine

// json-merge in a table with kv.MergeWhole.
//
// That handler knows only JSON documents. It would take two equal increments for one change, and fail on
// plain text. So increments are added up before it is called, and text is given to it as a JSON string.

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

const jsonMergeHandler = "json-merge"

// askJSONMerge calls json-merge on stored values, which it changes as value.AddIncrements does.
func askJSONMerge(ctx context.Context, loaded LoadedHandler, key string, sides []replica.Version, from origin) (answer Verdict, err error) {
	var unadded []string
	if base := from.redisBase(); base != nil && len(sides) == 2 {
		values := redisValues(sides)
		unadded = value.AddIncrements(&values[0], &values[1], base)
		for i := range values {
			stored := values[i].Encode()
			sides[i].Value, sides[i].Deleted = stored.Bytes, stored.IsDeleted
		}
	}
	call := showWhole(key, sides, from)
	if slices.ContainsFunc(call.sides, func(v replica.Version) bool { return !v.Deleted && !json.Valid(v.Value) }) {
		return call.runQuoted(ctx, loaded)
	}
	answer, err = call.run(ctx, loaded)
	for _, place := range unadded {
		if answer.Kind == kv.VerdictValue && !slices.Contains(answer.Overlaps, place) {
			answer.Overlaps, answer.NumOverlaps = append(slices.Clip(answer.Overlaps), place), answer.NumOverlaps+1
		}
	}
	return answer, err
}

// runQuoted gives the handler each value as a JSON string.
func (c wholeCall) runQuoted(ctx context.Context, loaded LoadedHandler) (Verdict, error) {
	for i := range c.sides {
		if !c.sides[i].Deleted {
			c.sides[i].Value = value.Quote(c.sides[i].Value)
		}
	}
	if c.base != nil {
		c.base.Value = value.Quote(c.base.Value)
	}
	answer, err := c.run(ctx, loaded)
	if err != nil || answer.Kind != kv.VerdictValue {
		return answer, err
	}
	text, ok := value.Unquote(answer.Value)
	if !ok {
		return Verdict{Kind: kv.VerdictError, Reason: "the handler has merged JSON strings to something else", Fuel: answer.Fuel}, nil
	}
	answer.Value = text
	return answer, nil
}

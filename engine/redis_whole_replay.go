package engine

// Replays of conflicts of Redis tables with whole values.

import (
	"context"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

// replayedAsWhole is the note on the replay of a conflict that its table does not give to a handler in that form.
const replayedAsWhole = "replayed with whole values, which the handler gets only with --merge whole"

// wholeHandler is a handler that takes and returns stored values.
type wholeHandler struct {
	LoadedHandler

	plugin string
}

func (h wholeHandler) Judge(ctx context.Context, key string, versions []replica.Version, base *replica.Version) (Verdict, error) {
	from := origin{}
	if base != nil {
		from.base = &replica.Ancestor{Version: *base}
	}
	_, result, err := resolveWhole(ctx, h, key, slices.Clone(versions), from)
	return result, err
}

func (h wholeHandler) JudgeNew(ctx context.Context, key string, versions []replica.Version) (Verdict, error) {
	_, result, err := resolveWhole(ctx, h, key, slices.Clone(versions), origin{isNew: true})
	return result, err
}

// bareVersion converts a version that has a type, and so is displayed, to a stored one.
func bareVersion(v kv.Version) kv.Version {
	if v.Type == "" || v.Deleted {
		return v
	}
	bare, _ := value.ParseWhole(v.Value, v.Type) // a damaged one counts as a delete
	stored := bare.Encode()
	v.Value, v.Deleted, v.Type = stored.Bytes, stored.IsDeleted, ""
	return v
}

func bareVersions(versions []kv.Version, base *kv.Version) (bare []kv.Version, _ *kv.Version) {
	for _, v := range versions {
		bare = append(bare, bareVersion(v))
	}
	if base != nil {
		base = new(bareVersion(*base))
	}
	return bare, base
}

// replayWholeCalls is replayCalls for a table with kv.MergeWhole.
func replayWholeCalls(ctx context.Context, loaded LoadedHandler, entry kv.Conflict) (_ view, ok bool) {
	entry.Calls = slices.Clone(entry.Calls)
	for i := range entry.Calls {
		call := &entry.Calls[i]
		if call.Versions, call.Base = bareVersions(call.Versions, call.Base); call.Verdict == string(kv.VerdictValue) {
			result := typedVerdict(Verdict{Kind: kv.VerdictValue, Value: call.Value}, redisValues(recordedVersions(call.Versions)))
			call.Verdict, call.Value = string(result.Kind), result.Value
		}
	}
	entry.Versions, _ = bareVersions(entry.Versions, nil)
	v, ok := replayCalls(ctx, wholeHandler{loaded, entry.Plugin}, entry)
	return displayed(v), ok
}

// displayed converts the stored value of a replay.
func displayed(v view) view {
	if v.value != nil {
		v.value, _ = new(value.Decode(value.Stored{Bytes: v.value})).Display()
	}
	return v
}

// replayAsWhole runs a handler on the whole values of a conflict that has no recorded calls, unless it has
// only strings.
func replayAsWhole(ctx context.Context, loaded LoadedHandler, entry kv.Conflict) (_ view, ok bool) {
	bare, base := bareVersions(entry.Versions, entry.Base)
	versions := recordedVersions(bare)
	if !slices.ContainsFunc(redisValues(versions), func(v value.Value) bool { return v.Kind > value.String && v.Exists() }) {
		return view{}, false
	}
	verdict, err := resolveInTurn(ctx, wholeHandler{loaded, entry.Plugin}, entry.Key, versions, recordedBase(base), entry.New)
	v := displayed(replayed(versions, verdict, err))
	v.reason = strings.TrimPrefix(v.reason+"; "+replayedAsWhole, "; ")
	return v, true
}

// resolveInTurn gives a handler two versions at a time, as a plan does, unless their base is unknown.
func resolveInTurn(ctx context.Context, loaded LoadedHandler, key string, versions []replica.Version, base *replica.Version, isNew bool) (verdict Verdict, err error) {
	if base == nil && !isNew {
		return runHandler(ctx, loaded, key, versions, nil, false)
	}
	result, fuel := versions[0], uint64(0)
	for _, next := range versions[1:] {
		verdict, err = runHandler(ctx, loaded, key, []replica.Version{result, next}, base, isNew)
		if fuel += verdict.Fuel; err != nil || !isMerge(string(verdict.Kind)) {
			break
		}
		result = next
		result.Value, result.Deleted = verdict.Value, verdict.Kind == kv.VerdictDelete
	}
	verdict.Fuel = fuel
	return verdict, err
}

// isHypothetical reports whether a replay has decided a conflict that the table would not give to a handler.
func isHypothetical(before kv.Outcome, again view) bool {
	return before.Verdict == kv.VerdictPolicy && strings.Contains(again.reason, replayedAsWhole)
}

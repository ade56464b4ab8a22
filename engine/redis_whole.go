package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

// Redis tables whose handler gets whole values (kv.MergeWhole).
//
// Such a table is three-way (edit.go): each write records the value that it was made from, and siblings are
// merged by a plan of handler calls. The metadata inside Redis values takes no part in that, so nothing counts
// twice or comes back, however many conflicts a key has. This file adds what differs:
//
//   - Records and plans hold stored values. Each call shows them to the handler as reads do, and gives its
//     verdict a type again. The last result is rebased on the siblings; see package redis/value.
//   - A batch that replaces siblings records the verdict that it has read as its base. It runs the handler
//     itself, as every reader does. If a record has not arrived yet, it waits at the home node, without the
//     table's mutex.
//   - An expired value leaves no trace: records say which of their parents had expired, and plans skip those.
//   - json-merge knows neither increments nor plain text, and gets help with them.
//   - Without a verdict, readers see the newest value, and only SET and DEL may write.
//   - Siblings from before the table had this mode have no records. They are merged with their common ancestor,
//     and keep the built-in merge if that is unknown.
//
// Contexts are conditions in a Redis table, so it has no edit tokens, repeated writes or devices.

// errMergePending means that a batch has to run again a little later.
var errMergePending = fmt.Errorf("%w: its siblings cannot be merged yet", errStaleBatch)

// isWhole reports whether the table has the mode kv.MergeWhole.
func (t *table) isWhole() bool { return t.hasTypedValues() && t.isThreeWay() }

// needsRedisHandler reports whether the handler of a Redis table is asked about siblings.
func (sh *sharedState) needsRedisHandler(t *table, key string, versions []replica.Version) bool {
	from := originOf(versions)
	if !t.isWhole() {
		return value.NeedsHandler(redisValues(versions), from.redisBase())
	}
	return value.NeedsWholeHandler(redisValues(versions)) && (t.isPlanned(key, versions) || from.base != nil || from.isNew)
}

// contending returns the siblings that a plan merges.
func (t *table) contending(versions []replica.Version) []replica.Version {
	if !t.hasTypedValues() {
		return versions
	}
	return contendingInRedis{}.Among(versions)
}

// contendingInRedis leaves out the siblings that had expired before the key was created again.
type contendingInRedis struct{}

// Among implements replica.Options.Contending.
func (contendingInRedis) Among(versions []replica.Version) (out []replica.Version) {
	for _, i := range value.Contending(redisValues(versions)) {
		out = append(out, versions[i])
	}
	return out
}

// withoutExpiries leaves out the tombstones of expired values, unless there is nothing else. A plan that began
// with such a tombstone would take the next edit as it is, even if that is concurrent with a DEL.
func (t *table) withoutExpiries(r *replica.Replica, key string, versions []replica.Version) []replica.Version {
	if !t.hasTypedValues() || replica.IsAbsent(versions) {
		return versions
	}
	return slices.DeleteFunc(slices.Clone(versions), func(v replica.Version) bool {
		return r.Edits().Root(key, v.ForMerge()).Value.Kind == merge.Expired
	})
}

// wholeVersion returns a stored version as the handler gets it.
func wholeVersion(v replica.Version) (replica.Version, kv.ValueType) {
	var valueType kv.ValueType
	v.Value, valueType = new(redisValue(v)).Whole()
	v.Deleted = valueType == ""
	return v, valueType
}

// asHandlerSees returns a stored value in the form in which the table's handler gets it.
func (t *table) asHandlerSees(stored []byte) []byte {
	if t.hasTypedValues() {
		stored, _ = new(value.Decode(value.Stored{Bytes: stored})).Whole()
	}
	return stored
}

// resolveWhole calls a handler on stored values, if more than one differs from the base. answer is what the handler
// has returned, or zero. result is the same with a bare stored value, or an error if the answer fits no type.
// sides are changed to what the handler has got.
func resolveWhole(ctx context.Context, h wholeHandler, key string, sides []replica.Version, from origin) (answer, result Verdict, err error) {
	from = from.withoutEmptyBase()
	base, baseType := replica.Version{Deleted: true}, kv.ValueType("")
	if from.given() != nil {
		base, baseType = wholeVersion(*from.given())
	}
	isBaseUnknown := from.given() == nil && !from.isNew
	var changed []replica.Version
	for _, side := range sides {
		shown, sideType := wholeVersion(side)
		differsFromBase := sideType != baseType || !bytes.Equal(shown.Value, base.Value)
		if isBaseUnknown || differsFromBase {
			changed = append(changed, side)
		}
	}
	switch {
	case !slices.ContainsFunc(redisValues(sides), func(v value.Value) bool { return v.Exists() }):
		return Verdict{}, Verdict{Kind: kv.VerdictDelete}, nil
	case len(changed) == 0:
		return Verdict{}, verdictFor(sides[0]), nil
	case len(changed) == 1:
		// One side has only run EXPIRE, which writes the same value again. A handler that prefers the newer side would
		// let that undo the other side's SET or DEL.
		return Verdict{}, verdictFor(changed[0]), nil
	case h.plugin == jsonMergeHandler:
		answer, err = askJSONMerge(ctx, h.LoadedHandler, key, sides, from)
	default:
		answer, err = showWhole(key, sides, from).run(ctx, h.LoadedHandler)
	}
	if result = answer; err != nil || answer.Kind != kv.VerdictValue {
		return answer, result, err
	}
	return answer, typedVerdict(answer, redisValues(sides)), nil
}

// wholeCall is a call as the handler gets it.
type wholeCall struct {
	key   string
	sides []replica.Version
	base  *replica.Version
	isNew bool
}

func showWhole(key string, sides []replica.Version, from origin) wholeCall {
	c, types := wholeCall{sides: make([]replica.Version, len(sides)), isNew: from.isNew}, make([]kv.ValueType, len(sides))
	for i, side := range sides {
		c.sides[i], types[i] = wholeVersion(side)
	}
	if from.given() != nil {
		base, baseType := wholeVersion(*from.given())
		c.base, types = &base, append(types, baseType)
	}
	c.key = value.HandlerKey(key, types...)
	return c
}

func (c wholeCall) run(ctx context.Context, loaded LoadedHandler) (Verdict, error) {
	return runHandler(ctx, loaded, c.key, c.sides, c.base, c.isNew)
}

func verdictFor(winner replica.Version) Verdict {
	if !new(redisValue(winner)).Exists() {
		return Verdict{Kind: kv.VerdictDelete}
	}
	return Verdict{Kind: kv.VerdictValue, Value: winner.Value}
}

func typedVerdict(v Verdict, sides []value.Value) Verdict {
	switch decided, err := value.ParseVerdict(v.Value, sides); {
	case err != nil:
		return Verdict{Kind: kv.VerdictError, Reason: "the handler's value does not fit the key's type: " + err.Error(), Fuel: v.Fuel}
	case decided.Exists():
		v.Value = decided.Encode().Bytes
	default:
		v.Kind, v.Value = kv.VerdictDelete, nil
	}
	return v
}

// withoutEmptyBase treats a base that reads as absent like a key that was created concurrently.
func (o origin) withoutEmptyBase() origin {
	if o.given() != nil && !new(redisValue(*o.given())).Exists() {
		return origin{isNew: true}
	}
	return o
}

// callWhole is planRun.call for stored Redis values. The journal gets the call as the handler has seen it.
func (r *planRun) callWhole(ctx context.Context, older, newer, base merge.Version) (merge.Value, error) {
	c := mergeCall{versions: [2]replica.Version{handlerVersion(older), handlerVersion(newer)}, base: handlerVersion(base)}
	r.origin = c.origin().withoutEmptyBase()
	answer, result, err := resolveWhole(ctx, wholeHandler{r.loaded, r.plugin}, r.key, c.versions[:], r.origin)
	if answer.Kind != "" || err != nil {
		for i, v := range []*replica.Version{&c.versions[0], &c.versions[1], &c.base} {
			*v, c.types[i] = wholeVersion(*v)
		}
		if err := r.record(c, answer, err); err != nil {
			return merge.Value{}, err
		}
	}
	return r.proceed(result)
}

// rebasedView is viewOf for a verdict with a bare stored value. Without one, it shows the newest value.
func rebasedView(versions []replica.Version, verdict Verdict) view {
	siblings := redisValues(versions)
	if !isMerge(string(verdict.Kind)) {
		return viewOf(versions, verdict).showing(value.Newest(siblings))
	}
	decided := value.Rebase(value.Decode(value.Stored{Bytes: verdict.Value, IsDeleted: verdict.Kind == kv.VerdictDelete}), siblings)
	if !decided.Exists() {
		verdict.Kind = kv.VerdictDelete
	}
	return viewOf(versions, verdict).showing(decided)
}

// storedResult returns the stored form of what an entry shows of its versions.
func (e *Engine) storedResult(ctx context.Context, t *table, versions []replica.Version, shown *kv.Entry) []byte {
	if !t.hasTypedValues() || !shown.Exists() {
		return shown.Value
	}
	return e.shared.viewOfSiblings(ctx, t, shown.Key, canonical(versions)).redis.stored.Bytes
}

// isPending reports whether a view will soon have a verdict.
func (v view) isPending() bool {
	return v.state == kv.Unavailable && (strings.HasSuffix(v.reason, errHistoryMissing.Error()) || v.reason == errPlanBusy.Error())
}

// loadWhole is keyspace.Load for a table with kv.MergeWhole. A batch that only reads has no mutex, and so can
// fetch what the merge lacks.
func (k *keyspace) loadWhole(p *partition, key string) (redis.Row, error) {
	versions := k.read(p, key)
	row, v := k.rowAndView(key, versions)
	shouldFetch := func() bool { return v.isPending() && !k.isValidated }
	for i := 0; i < readAttempts && shouldFetch(); i++ {
		var entry kv.Entry
		if k.engine.readMerged(k.ctx, &entry, k.t, strings.Clone(key), true); entry.State == kv.Unavailable {
			break
		}
		versions = k.read(p, key)
		row, v = k.rowAndView(key, versions)
	}
	if len(versions) > 0 {
		k.shared.store.caches.noteRead(k.t, key)
	}
	switch {
	case !k.isValidated:
		return row, nil
	case v.isPending():
		k.engine.post(newHistoryFetch(k.t, key, wantedBase{}))
		k.engine.post(historyAwaited{tableKey{k.t.name, k.t.epoch, key}})
		return row, errMergePending
	}
	row.Handle, k.reads = len(k.reads), append(k.reads, keyRead{key, p, versions})
	if k.edits == nil {
		k.edits = map[string]*merge.Edit{}
	}
	k.edits[key] = k.editOfRead(versions, row, v)
	return row, nil
}

// editOfRead returns the edit of a write that is based on a read, or nil if the replica can tell it. With
// a home in each site it cannot, since another site's version may have replaced the one that was read. Nor can
// it if the value may expire before the commit.
func (k *keyspace) editOfRead(versions []replica.Version, row redis.Row, v view) *merge.Edit {
	isPlainValue := len(versions) == 1 && !k.t.isPerSite() && versions[0].Ends.IsNever()
	if len(versions) == 0 || isPlainValue {
		return nil
	}
	edit := editReplacing(versions)
	switch expires := row.RemainingExpiry(); {
	case expires != 0 && expires <= k.now:
		edit.HasExpired = true
	case row.IsUndecided:
		edit.Base.Kind = merge.Unknown
	case !row.Exists():
	case len(versions) > 1 && v.redis == nil: // all siblings have expired, but only since the batch began
		edit.Base = merge.Value{Bytes: row.Encode().Bytes}
	case len(versions) == 1:
		edit.Base, edit.IsBaseBorrowed = merge.Value{Bytes: versions[0].Value}, true
	default:
		edit.Base = merge.Value{Bytes: v.redis.stored.Bytes}
	}
	return edit
}

// editReplacing returns the edit of a write that replaces exactly these versions, which read as absent.
func editReplacing(versions []replica.Version) *merge.Edit {
	edit := &merge.Edit{Read: merge.ExactRead, IsMerged: len(versions) > 1, Waived: merge.Unsettled | merge.Uncollected, Base: merge.Value{Kind: merge.Absent}}
	for _, v := range versions {
		edit.Parents = append(edit.Parents, v.Dot)
	}
	return edit
}

// loadOverwritten reads the siblings that a batch has overwritten without reading them, since even a SET
// needs a base.
func (run *batchRunner) loadOverwritten() error {
	t := run.t
	if !t.isThreeWay() {
		return nil
	}
	for key := range run.tx.Writes {
		if _, isRead := run.keyspace.edits[key]; isRead || len(t.partition(key).versions(key)) < 2 {
			continue
		}
		if _, err := run.keyspace.Load(key); err != nil {
			return err
		}
	}
	return nil
}

// editOf returns the edit for a batch's write of a key.
func (k *keyspace) editOf(key string) *merge.Edit {
	if !k.t.isThreeWay() {
		return nil
	}
	return cmp.Or(k.edits[key], &merge.Edit{Waived: merge.Uncollected})
}

// resolveByHand gives the value of a resolution the type that it would get as a handler's verdict.
func resolveByHand(w *replica.Write, versions []replica.Version) (err error) {
	siblings := redisValues(versions)
	decided, err := value.ParseVerdict(w.Value, siblings)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", kv.ErrBadResolution, err)
	case decided.Kind == value.String:
		w.Value, err = redis.StoredString(w.Key, w.Value, kv.StringValue)
		return err
	}
	stored := new(value.Rebase(decided, siblings)).Encode()
	w.Value, w.Delete, w.Ends = stored.Bytes, stored.IsDeleted, redisExpiry(stored.Expires)
	return checkValue(w.Key, w.Value)
}

// json-merge in a table with kv.MergeWhole.
//
// That handler knows only JSON documents. It would take two equal increments for one change, and fail on
// plain text. So increments are added up before it is called, and text is given to it as a JSON string.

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

// Replays of conflicts of Redis tables with whole values.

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

package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// The handler of documents.
//
// Documents are merged by the built-in json-merge, in the real WebAssembly host. The nodes install and replicate only a
// short name in its place, so that it is compiled once for all histories.
//
// In some histories, deletedKey is merged by document.merge instead, which stands for a user's handler. That gives each
// delete an exact result, whereas json-merge lets any concurrent edit win against it: the table has kv.RemovalsLose.

// The modules of the three-way table. They give the same results, except that the second traps on
// some inputs, and that the default mode of the third is "siblings".
const (
	editModule         = "documents"
	trappingEditModule = editModule + " with traps"
	siblingsEditModule = editModule + " of siblings"
)

const (
	// trapOneIn is the number of calls of trappingEditModule among which one traps, on average.
	trapOneIn = 40
	// maxVerdicts limits the verdicts that a history remembers.
	maxVerdicts = 512
)

func isEditModule(module []byte) bool { return strings.HasPrefix(string(module), editModule) }

// jsonMerge returns the module with documentRules. It is never closed.
var jsonMerge = sync.OnceValue(func() engine.LoadedHandler { //nolint:gochecknoglobals // compiling takes longer than a history
	host, err := plugins.NewHost(plugins.Config{})
	if err != nil {
		panic(fmt.Errorf("sim: start the host: %w", err))
	}
	resolver := handlers.Resolver{Host: host}
	builtin, _ := handlers.Builtin(tablerules.JSONMergeHandler)
	loaded, err := resolver.Load(context.Background(), builtin.Module, tablerules.InstalledLimits(builtin.Limits, resolver.Defaults()))
	if err != nil {
		panic(fmt.Errorf("sim: load json-merge: %w", err))
	}
	return loaded.(engine.ConfigurableHandler).WithConfig(documentRules)
})

// editHandler merges documents, and checks that the engine calls it as three-way tables promise. It ignores contexts,
// because that of a call on a Driver is canceled as soon as anything waits for it.
type editHandler struct {
	n     *node
	traps bool
	// stamps and edit are the arguments of WithStamps.
	stamps []fieldstamp.Stamp
	edit   int
}

var (
	_ engine.LoadedHandler = editHandler{}
	_ engine.NewKeyHandler = editHandler{}
	_ engine.StampHandler  = editHandler{}
)

// Judge implements engine.LoadedHandler.
func (h editHandler) Judge(_ context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	x := h.n.w.editors
	x.checkCall(h.n, key, versions, base)
	if base == nil {
		return engine.Verdict{Kind: kv.VerdictError, Reason: "the base is unknown"}, nil
	}
	call := mergeCall{key: key, versions: versions, base: *base, stamps: h.stamps, edit: h.edit}
	if x.w.bug.keepsField && len(x.forgotten) > 0 {
		call.base.Value = withoutFields(base.Value)
	}
	if h.traps && call.hash()%trapOneIn == 0 {
		return engine.Verdict{}, &engine.Trap{Reason: "unreachable"}
	}
	return x.merge(call), nil
}

func withoutFields(value []byte) []byte {
	d := decodeDocument(value)
	for i := range d.contributions {
		d.contributions[i].hasField = false
	}
	return d.encode()
}

// JudgeNew implements engine.NewKeyHandler.
func (h editHandler) JudgeNew(ctx context.Context, key string, versions []replica.Version) (engine.Verdict, error) {
	return h.Judge(ctx, key, versions, &replica.Version{Deleted: true})
}

// ListsChanges implements engine.StampHandler.
func (editHandler) ListsChanges() bool { return jsonMerge().(engine.StampHandler).ListsChanges() }

// ListChanges implements engine.StampHandler.
func (h editHandler) ListChanges(_ context.Context, key string, base, value []byte) ([]fieldstamp.Change, uint64, error) {
	changes, fuel, err := jsonMerge().(engine.StampHandler).ListChanges(context.Background(), key, unwrap(base), unwrap(value))
	if err != nil {
		h.n.w.fail("json-merge lists the changes of %s at %s: %w", key, h.n.name, err)
	}
	return changes, fuel, nil
}

// WithStamps implements engine.StampHandler.
func (h editHandler) WithStamps(stamps []fieldstamp.Stamp, edit int) engine.LoadedHandler {
	h.stamps, h.edit = stamps, edit
	return h
}

// Close implements engine.LoadedHandler.
func (editHandler) Close() error { return nil }

// mergeCall is the input of the handler. A deleted base means that the key is new.
type mergeCall struct {
	key      string
	versions []replica.Version
	base     replica.Version
	stamps   []fieldstamp.Stamp
	edit     int
}

func (c mergeCall) hash() uint64 {
	b := append(make([]byte, 0, 4096), c.key...)
	add := func(numbers ...uint64) {
		for _, n := range numbers {
			b = binary.LittleEndian.AppendUint64(b, n)
		}
	}
	add(xxh3.Hash(c.base.Value), uint64(c.edit))
	for _, v := range c.versions {
		add(xxh3.Hash(v.Value), uint64(v.Time()), v.Dot.Actor.Origin())
	}
	for _, s := range c.stamps {
		add(s.Place, s.Value, uint64(s.Kind), uint64(s.Time), uint64(s.Earliest))
	}
	return xxh3.Hash(b)
}

// merge returns the verdict for a call. All nodes make the same calls, so it remembers the recent ones.
func (x *editors) merge(c mergeCall) engine.Verdict {
	hash := c.hash()
	verdict, isKnown := x.verdicts[hash]
	if isKnown {
		return verdict
	}
	var err error
	if x.subtractsDeletes(c.key) {
		verdict = c.subtract()
	} else if verdict, err = c.runJSONMerge(); err != nil || verdict.Kind == kv.VerdictError {
		x.w.fail("json-merge fails on %s: %s", c.key, fmt.Sprint(verdict.Reason, err))
	}
	// json-merge would take another hash for an edit, and let it win against a delete.
	mayMeetDelete := c.key != keptKey && !x.hidesDeletes() && !x.subtractsDeletes(c.key)
	if verdict.Kind == kv.VerdictValue && !mayMeetDelete {
		verdict.Value = withCalls(verdict.Value, hash)
	}
	if len(x.verdicts) == maxVerdicts {
		clear(x.verdicts)
	}
	verdict.Value = slices.Clip(verdict.Value)
	x.verdicts[hash] = verdict
	return verdict
}

// subtractsDeletes reports whether a key is merged by document.merge.
func (x *editors) subtractsDeletes(key string) bool {
	return key == deletedKey && x.hasOwnHandler && !x.hidesDeletes()
}

func (c mergeCall) subtract() engine.Verdict {
	result, base, hasEdits := decodeDocument(c.versions[0].Value), decodeDocument(c.base.Value), false
	for _, v := range c.versions[1:] { // more than two only in the mode "siblings"
		result, hasEdits = result.merge(decodeDocument(v.Value), base)
	}
	if !hasEdits {
		return engine.Verdict{Kind: kv.VerdictDelete}
	}
	return engine.Verdict{Kind: kv.VerdictValue, Value: result.encode()}
}

func (c mergeCall) runJSONMerge() (engine.Verdict, error) {
	module, versions := jsonMerge(), slices.Clone(c.versions)
	if len(c.stamps) > 0 {
		module = module.(engine.StampHandler).WithStamps(c.stamps, c.edit)
	}
	for i := range versions {
		versions[i].Value = unwrap(versions[i].Value)
	}
	if c.base.Deleted {
		return module.(engine.NewKeyHandler).JudgeNew(context.Background(), c.key, versions)
	}
	c.base.Value = unwrap(c.base.Value)
	return module.Judge(context.Background(), c.key, versions, &c.base)
}

// mergeAtDevice returns what a device shows after a save from an older form.
func (x *editors) mergeAtDevice(key string, s queue.Sides) (value []byte, isMerged bool) {
	x.w.counts[countDeviceMerge]++
	versions := []replica.Version{{Value: s.Shown, Stamp: 1}, {Value: s.Saved, Stamp: 2}}
	verdict := x.merge(mergeCall{key: key, versions: versions, base: replica.Version{Value: s.Base, Deleted: s.IsNew}})
	return verdict.Value, verdict.Kind == kv.VerdictValue
}

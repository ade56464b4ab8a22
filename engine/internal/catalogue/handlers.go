package catalogue

import (
	"cmp"
	"encoding/hex"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// maxEarlier limits the earlier handler records that a table keeps for rollback.
const maxEarlier = 16

// Handlers is a table's handler record: the active handler and its predecessors, oldest first.
type Handlers struct {
	_       struct{} `cbor:",toarray"`
	Active  Handler
	Earlier []Handler
}

// HandlersOf merges the handler records of a table in the given epoch. If both sides of a network
// split activated a handler, one becomes active and the other is added to Earlier.
func HandlersOf(c record.Codec, versions []replica.Version, tableEpoch uint64) (winner Handlers, found bool) {
	for _, v := range versions {
		e, err := record.Decode[Handlers](c, v.Value)
		switch {
		case err != nil || e.Active.TableEpoch != tableEpoch: // written by a newer node, or for a dropped table
		case !found:
			winner, found = e, true
		case laterHandler(e.Active, winner.Active):
			winner = e.withEarlier(winner.Active)
		default:
			winner = winner.withEarlier(e.Active)
		}
	}
	return winner, found
}

// withEarlier appends r to Earlier, unless it is already there or merges as the active one does.
func (h Handlers) withEarlier(r Handler) Handlers {
	if r.mergesAlike(h.Active) || slices.Contains(h.Earlier, r) {
		return h
	}
	earlier := append(slices.Clone(h.Earlier), r)
	return Handlers{Active: h.Active, Earlier: earlier[max(0, len(earlier)-maxEarlier):]}
}

// SameModule reports whether two records run the same module.
func (h Handler) SameModule(as Handler) bool {
	return h.Plugin == as.Plugin && h.SHA256 == as.SHA256
}

// DecidesAlike reports whether two records run the same module with the same configuration and removals.
func (h Handler) DecidesAlike(as Handler) bool {
	return h.SameModule(as) && h.Config == as.Config && h.removalsWin == as.removalsWin
}

// mergesAlike reports whether two records run the same module with the same configuration and mode.
func (h Handler) mergesAlike(as Handler) bool {
	return h.DecidesAlike(as) && (h.Merge == as.Merge || !h.RecordsEdits() && !as.RecordsEdits())
}

// RecordsEdits reports whether the mode is one in which each write records what it has read.
func (h Handler) RecordsEdits() bool { return h.Merge == kv.MergeThreeWay || h.Merge == kv.MergeWhole }

// SameActivation reports whether two records describe the same activation, ignoring later changes
// to the module's limits and metering.
func (h Handler) SameActivation(as Handler) bool {
	h.Limits, h.Rewriter = as.Limits, as.Rewriter
	return h == as
}

// Runs reports whether the record runs the module p.
func (h Handler) Runs(p Plugin) bool { return h.Plugin == p.Name && h.SHA256 == p.SHA256 }

// laterHandler reports whether a wins over b. It compares table epoch, epoch, time, SHA-256, mode,
// configuration and removals, in that order; if all are equal, a disabled record wins.
func laterHandler(a, b Handler) bool {
	switch {
	case a.TableEpoch != b.TableEpoch:
		return a.TableEpoch > b.TableEpoch
	case a.Epoch != b.Epoch:
		return a.Epoch > b.Epoch
	case a.Time != b.Time:
		return a.Time > b.Time
	case a.SHA256 != b.SHA256:
		return a.SHA256 > b.SHA256
	case a.Merge != b.Merge:
		return a.Merge > b.Merge
	case a.Config != b.Config:
		return a.Config > b.Config
	case a.removalsWin != b.removalsWin:
		return a.removalsWin
	}
	return a.Disabled && !b.Disabled
}

// learnHandler applies the handler records of a table's latest epoch.
func (f *Facts) learnHandler(table string, versions []replica.Version) {
	delete(f.Handlers, table)
	var latest uint64
	for _, v := range versions {
		if e, err := record.Decode[Handlers](f.codec, v.Value); err == nil {
			latest = max(latest, e.Active.TableEpoch)
		}
	}
	if winner, found := HandlersOf(f.codec, versions, latest); found {
		f.Handlers[table] = winner
	}
}

// Handler returns a table's active handler: the one that was explicitly activated, or else the
// first module installed under name, the handler name in the table's options.
func (f *Facts) Handler(table string, epoch uint64, name string) (Handler, bool) {
	h, ok := f.handler(table, epoch, name)
	if h.Merge != "" && !kinds.AllowsMode(f.Tables[table].Options, h.Merge) {
		h.Merge = ""
	}
	return h, ok
}

// HasHandler reports whether Handler would find one. For a table without any, it copies no record.
func (f *Facts) HasHandler(table string, epoch uint64, name string) bool {
	if _, wasActivated := f.Handlers[table]; !wasActivated && !f.isInstalled(name) {
		return false
	}
	_, ok := f.handler(table, epoch, name)
	return ok
}

func (f *Facts) isInstalled(name string) bool {
	for _, p := range f.Plugins {
		if p.Name == name {
			return true
		}
	}
	return false
}

func (f *Facts) handler(table string, epoch uint64, name string) (Handler, bool) {
	if f.runsNoHandler(table) {
		return Handler{}, false
	}
	if e, ok := f.Handlers[table]; ok && e.Active.TableEpoch == epoch {
		return f.AsInstalled(e.Active), true
	}
	first, ok := f.FirstPlugin(name)
	if !ok {
		return Handler{}, false
	}
	return first.Handler(epoch, first.Time), true
}

// AsInstalled returns r with the limits and the metering version (Rewriter) that its module has
// now. These can change when the module is installed again, and handler records are not rewritten
// then. Cached views and quarantines are keyed by the result, so a change invalidates them.
//
// A stored record may say that the handler is disabled because of its traps. That does not apply, since
// readers of all other keys would get one sibling in place of their merge.
func (f *Facts) AsInstalled(r Handler) Handler {
	key := append(append(make([]byte, 0, 256), KeyPlugin...), r.Plugin...) // PluginKey would allocate for every merge
	if p, ok := f.Plugins[string(append(append(key, '/'), r.SHA256...))]; ok {
		r.Limits, r.Rewriter = p.Limits, p.Rewriter
		r.Disabled = r.Disabled && r.ByHand
	}
	return r
}

// Handler returns a record that activates the module for a table in the given epoch.
func (p Plugin) Handler(epoch, now uint64) Handler {
	h := Handler{TableEpoch: epoch, Plugin: p.Name, SHA256: p.SHA256, Time: now, Limits: p.Limits, Rewriter: p.Rewriter}
	h.checksWrites = p.checksWrites
	if p.ThreeWay {
		h.Merge = kv.MergeThreeWay
	}
	return h
}

// Earlier returns the table's previous handlers whose modules are still installed, oldest first.
func (f *Facts) Earlier(table string, epoch uint64) (out []Handler) {
	e, ok := f.Handlers[table]
	if !ok || e.Active.TableEpoch != epoch {
		return nil
	}
	for _, r := range e.Earlier {
		if _, installed := f.Plugins[PluginKey(r.Plugin, r.SHA256)]; installed && !r.mergesAlike(e.Active) {
			out = append(out, f.AsInstalled(r))
		}
	}
	return out
}

// WhyDisabled returns the reason that readers are given for a disabled handler, or "" if it is
// enabled.
func (h Handler) WhyDisabled() string {
	if !h.Disabled {
		return ""
	}
	return "the handler is disabled by hand; activate a module to resolve conflicts again"
}

// Public converts the record to its API form.
func (f *Facts) Public(r Handler) kv.Handler {
	return kv.Handler{
		Plugin: r.Plugin, SHA256: r.SHA256, Number: f.Plugins[PluginKey(r.Plugin, r.SHA256)].Number, Epoch: r.Epoch,
		Time: time.UnixMilli(int64(r.Time)).UTC(), Limits: r.Limits, Rewriter: r.Rewriter, Disabled: r.Disabled, Reason: r.WhyDisabled(),
		Merge: cmp.Or(r.Merge, kv.MergeSiblings), Config: r.Config, ChecksWrites: r.checksWrites, RemovalsWin: r.removalsWin,
	}
}

// ID returns a hash that identifies exactly this record: module, limits, rewriter, configuration and
// activation. It encodes the whole record, so frequent callers keep the result.
func (h Handler) ID(c record.Codec) string {
	sum := xxh3.Hash128(c.Encode(h)).Bytes()
	return hex.EncodeToString(sum[:])
}

// Then returns the record with next as the active handler and the current one added to Earlier.
func (h Handlers) Then(next Handler) Handlers {
	next.Epoch = h.Active.Epoch + 1
	out := Handlers{Active: next, Earlier: h.Earlier}
	if h.Active.SHA256 == "" {
		return out
	}
	return out.withEarlier(h.Active)
}

// Back rolls back to the latest earlier handler whose module is still installed, and discards the
// ones after it. If the active handler was disabled manually, Back enables it again instead. It
// returns kv.ErrNoEarlier if there is nothing to roll back to.
func (h Handlers) Back(now uint64, installed []Plugin) (Handlers, error) {
	if h.Active.Disabled && h.Active.ByHand {
		if r, ok := h.reactivate(h.Active, now, installed); ok {
			return Handlers{Active: r, Earlier: h.Earlier}, nil
		}
	}
	for i, r := range slices.Backward(h.Earlier) {
		if r.mergesAlike(h.Active) {
			continue
		}
		if r, ok := h.reactivate(r, now, installed); ok {
			return Handlers{Active: r, Earlier: slices.Clone(h.Earlier[:i])}, nil
		}
	}
	return h, kv.ErrNoEarlier
}

// reactivate returns a record that activates r's module again, if that is still installed.
func (h Handlers) reactivate(r Handler, now uint64, installed []Plugin) (_ Handler, ok bool) {
	if !slices.ContainsFunc(installed, r.Runs) {
		return r, false
	}
	r.Epoch, r.Time, r.Disabled, r.ByHand = h.Active.Epoch+1, now, false, false
	return r, true
}

// Disable returns the record that disables the handler.
func (h Handler) Disable(now uint64) Handler {
	h.Disabled, h.Epoch, h.Time = true, h.Epoch+1, now
	return h
}

// At returns a copy of the records for another epoch of the table.
func (h Handlers) At(epoch uint64) Handlers {
	h.Active.TableEpoch = epoch
	h.Earlier = slices.Clone(h.Earlier)
	for i := range h.Earlier {
		h.Earlier[i].TableEpoch = epoch
	}
	return h
}

// ShadowOf picks the winning shadow record of a table in the given epoch. A shadow is a module that
// runs alongside the handler, for comparison.
func ShadowOf(c record.Codec, versions []replica.Version, tableEpoch uint64) (winner Handler, found bool) {
	for _, v := range versions {
		r, err := record.Decode[Handler](c, v.Value)
		if err == nil && r.TableEpoch == tableEpoch && (!found || laterHandler(r, winner)) {
			winner, found = r, true
		}
	}
	return winner, found
}

// Shadow returns the table's shadow record, if it has one.
func (f *Facts) Shadow(table string, epoch uint64) (Handler, bool) {
	r, ok := f.Shadows[table]
	return f.AsInstalled(r), ok && r.TableEpoch == epoch && !f.runsNoHandler(table)
}

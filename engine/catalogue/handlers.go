package catalogue

import (
	"encoding/hex"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/zeebo/xxh3"
)

// maxEarlier bounds the handler records of a table that are kept for the way back.
const maxEarlier = 16

// Handlers is what the catalogue has of a table's handlers: the record in force, and those before
// it, the latest last.
type Handlers struct {
	_       struct{} `cbor:",toarray"`
	Active  Handler
	Earlier []Handler
}

// HandlersOf reads the handlers of a table of this epoch. Of records that two sides of a split have
// activated one is in force, and the other is one of the earlier ones.
func HandlersOf(c record.Codec, versions []replica.Version, tableEpoch uint64) (winner Handlers, found bool) {
	for _, v := range versions {
		e, err := record.Decode[Handlers](c, v.Value)
		switch {
		case err != nil || e.Active.TableEpoch != tableEpoch: // written by a newer node, or of a table that was dropped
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

// withEarlier adds a record to the earlier ones. One that would bring nothing else than what is in force
// is none.
func (e Handlers) withEarlier(r Handler) Handlers {
	if r.SameModule(e.Active) || slices.Contains(e.Earlier, r) {
		return e
	}
	earlier := append(slices.Clone(e.Earlier), r)
	return Handlers{Active: e.Active, Earlier: earlier[max(0, len(earlier)-maxEarlier):]}
}

// SameModule says whether two records run the same module.
func (r Handler) SameModule(as Handler) bool {
	return r.Plugin == as.Plugin && r.SHA256 == as.SHA256
}

// SameActivation says whether two records are of one activation, whatever limits the module has had
// since.
func (r Handler) SameActivation(as Handler) bool {
	r.Limits, r.Rewriter = as.Limits, as.Rewriter
	return r == as
}

// Runs says whether it is this module that a record runs.
func (r Handler) Runs(p Plugin) bool { return r.Plugin == p.Name && r.SHA256 == p.SHA256 }

// laterHandler orders handler records by (table's epoch, epoch, time, SHA-256); a disabled one wins
// over its twin.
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
	}
	return a.Disabled && !b.Disabled
}

// learnHandler keeps the handlers of the latest epoch of a table.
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

// Handler returns the record in force for a table: the activated one, or else the first module that
// was installed under the handler name that its options have.
func (f *Facts) Handler(table string, epoch uint64, name string) (Handler, bool) {
	if e, ok := f.Handlers[table]; ok && e.Active.TableEpoch == epoch {
		return f.AsInstalled(e.Active), true
	}
	var first Plugin
	for _, p := range f.Plugins {
		if p.Name == name && (first.Name == "" || compareInstalled(p, first) < 0) {
			first = p
		}
	}
	if first.Name == "" {
		return Handler{}, false
	}
	return first.Handler(epoch, first.Time), true
}

// AsInstalled is a record with the limits and the metering with which its module is installed: they
// belong to the module, and nobody writes the record anew when they change. What is told apart by
// the record, as views and quarantines are, is told apart by them too.
func (f *Facts) AsInstalled(r Handler) Handler {
	if p, ok := f.Plugins[PluginKey(r.Plugin, r.SHA256)]; ok {
		r.Limits, r.Rewriter = p.Limits, p.Rewriter
	}
	return r
}

// Handler is the record that puts a module in force for a table of this epoch.
func (r Plugin) Handler(epoch, now uint64) Handler {
	return Handler{TableEpoch: epoch, Plugin: r.Name, SHA256: r.SHA256, Time: now, Limits: r.Limits, Rewriter: r.Rewriter}
}

// Earlier returns the records before the one in force whose modules are installed, the latest last.
func (f *Facts) Earlier(table string, epoch uint64) (out []Handler) {
	e, ok := f.Handlers[table]
	if !ok || e.Active.TableEpoch != epoch {
		return nil
	}
	for _, r := range e.Earlier {
		if _, installed := f.Plugins[PluginKey(r.Plugin, r.SHA256)]; installed && !r.SameModule(e.Active) {
			out = append(out, f.AsInstalled(r))
		}
	}
	return out
}

// Reasons for which a handler is disabled.
const (
	reasonTrapped = "the handler is disabled: it trapped too often; activate another module"
	reasonManual  = "the handler is disabled by hand; activate a module to have conflicts judged again"
)

// WhyDisabled is what readers of a table see whose handler is disabled.
func (r Handler) WhyDisabled() string {
	switch {
	case !r.Disabled:
		return ""
	case r.ByHand:
		return reasonManual
	}
	return reasonTrapped
}

// Public is the record as people see it.
func (f *Facts) Public(r Handler) kv.Handler {
	return kv.Handler{
		Plugin: r.Plugin, SHA256: r.SHA256, Number: f.Plugins[PluginKey(r.Plugin, r.SHA256)].Number, Epoch: r.Epoch,
		Time: time.UnixMilli(int64(r.Time)).UTC(), Limits: r.Limits, Rewriter: r.Rewriter, Disabled: r.Disabled, Reason: r.WhyDisabled(),
	}
}

// ID names exactly this record: code, limits, rewriter and activation.
func (r Handler) ID(c record.Codec) string {
	sum := xxh3.Hash128(c.Encode(r)).Bytes()
	return hex.EncodeToString(sum[:])
}

// Then puts a record in force, after the one that is.
func (e Handlers) Then(next Handler) Handlers {
	next.Epoch = e.Active.Epoch + 1
	out := Handlers{Active: next, Earlier: e.Earlier}
	if e.Active.SHA256 == "" {
		return out
	}
	return out.withEarlier(e.Active)
}

// Back puts the latest of the earlier records in force whose module is installed; what came after
// it is forgotten. What was disabled by hand is itself the latest of them.
func (e Handlers) Back(now uint64, installed []Plugin) (Handlers, error) {
	if e.Active.Disabled && e.Active.ByHand {
		if r, ok := e.reactivate(e.Active, now, installed); ok {
			return Handlers{Active: r, Earlier: e.Earlier}, nil
		}
	}
	for i, r := range slices.Backward(e.Earlier) {
		if r.SameModule(e.Active) {
			continue
		}
		if r, ok := e.reactivate(r, now, installed); ok {
			return Handlers{Active: r, Earlier: slices.Clone(e.Earlier[:i])}, nil
		}
	}
	return e, kv.ErrNoEarlier
}

// reactivate is the record that puts an earlier one's module in force once more.
func (e Handlers) reactivate(r Handler, now uint64, installed []Plugin) (_ Handler, ok bool) {
	if !slices.ContainsFunc(installed, r.Runs) {
		return r, false
	}
	r.Epoch, r.Time, r.Disabled, r.ByHand = e.Active.Epoch+1, now, false, false
	return r, true
}

// Disable is the record that takes a handler out of service.
func (r Handler) Disable(now uint64) Handler {
	r.Disabled, r.Epoch, r.Time = true, r.Epoch+1, now
	return r
}

// At is an entry for the table's other epoch.
func (e Handlers) At(epoch uint64) Handlers {
	e.Active.TableEpoch = epoch
	e.Earlier = slices.Clone(e.Earlier)
	for i := range e.Earlier {
		e.Earlier[i].TableEpoch = epoch
	}
	return e
}

// ShadowOf reads the shadow of a table of this epoch: the module that runs beside its handler.
func ShadowOf(c record.Codec, versions []replica.Version, tableEpoch uint64) (winner Handler, found bool) {
	for _, v := range versions {
		r, err := record.Decode[Handler](c, v.Value)
		if err == nil && r.TableEpoch == tableEpoch && (!found || laterHandler(r, winner)) {
			winner, found = r, true
		}
	}
	return winner, found
}

// Shadow returns the record of the module that runs beside a table's handler.
func (f *Facts) Shadow(table string, epoch uint64) (Handler, bool) {
	r, ok := f.Shadows[table]
	return f.AsInstalled(r), ok && r.TableEpoch == epoch
}

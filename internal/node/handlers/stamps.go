package handlers

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

var _ engine.StampHandler = handler{}

// ListsChanges implements engine.StampHandler.
func (h handler) ListsChanges() bool { return h.module.Info().ListsChanges }

// ListChanges implements engine.StampHandler. A trap does not become an engine.Trap, so it restarts nothing.
func (h handler) ListChanges(ctx context.Context, key string, base, value []byte) ([]fieldstamp.Change, uint64, error) {
	listed, err := h.module.ListChanges(ctx, plugins.Edit{Key: []byte(key), Base: base, Value: value, Config: h.config})
	if trap, isTrap := errors.AsType[*plugins.Trap](err); isTrap {
		return nil, trap.Fuel, fmt.Errorf("%w: %w", fieldstamp.ErrNotListed, err)
	}
	if errors.Is(err, plugins.ErrNotListed) {
		return nil, listed.Fuel, fmt.Errorf("%w: %w", fieldstamp.ErrNotListed, err)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", abi.ExportListChanges, err)
	}
	changes := make([]fieldstamp.Change, len(listed.List), len(listed.List)+len(listed.Edited))
	for i, c := range listed.List {
		changes[i] = fieldstamp.Change{Place: c.Place, Value: c.Value, Kind: fieldstamp.Kind(c.Kind)}
	}
	for _, place := range listed.Edited {
		changes = append(changes, fieldstamp.Change{Place: place, Kind: fieldstamp.Edited})
	}
	return changes, listed.Fuel, nil
}

// WithStamps implements engine.StampHandler.
func (h handler) WithStamps(stamps []fieldstamp.Stamp, edit int) engine.LoadedHandler {
	h.stamps, h.edit = HostStamps(stamps), edit
	return h
}

// HostStamps translates field stamps for the host.
func HostStamps(stamps []fieldstamp.Stamp) []abi.Stamp {
	out := make([]abi.Stamp, len(stamps))
	for i, s := range stamps {
		change := abi.Change{Place: s.Place, Value: s.Value, Kind: abi.ChangeKind(s.Kind)}
		out[i] = abi.Stamp{Change: change, Time: uint64(s.Time), Earliest: uint64(s.Earliest)}
	}
	return out
}

package catalogue

import (
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// RemovalsWin reports whether the handler runs with kv.RemovalsWin.
func (h Handler) RemovalsWin() bool { return h.removalsWin }

// WithRemovals returns the record with that choice.
func (h Handler) WithRemovals(win bool) Handler {
	h.removalsWin = win
	return h
}

// HasWinningRemovals reports whether some version of a catalogue key has that choice, which level 16 cannot decode.
func HasWinningRemovals(key string, versions []replica.Version) bool {
	return slices.ContainsFunc(versions, func(v replica.Version) bool {
		switch {
		case strings.HasPrefix(key, KeyHandler):
			h, err := record.Decode[Handlers](codec, v.Value)
			return err == nil && (h.Active.removalsWin || slices.ContainsFunc(h.Earlier, Handler.RemovalsWin))
		case strings.HasPrefix(key, KeyShadow):
			h, err := record.Decode[Handler](codec, v.Value)
			return err == nil && h.removalsWin
		}
		return false
	})
}

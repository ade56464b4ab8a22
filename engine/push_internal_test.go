package engine

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/readinfo"
)

// ContextOfUnknownActor returns the context of a version whose actor was retired so long ago that no
// record of it is left.
func ContextOfUnknownActor(e *Engine, table, key string) string {
	t, _ := e.shared.store.table(table)
	d := clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte{0xee, 0xee}), Counter: 7}
	return e.shared.token(t, key, clock.Context{d.Actor: d.Counter}, []replica.Version{{Dot: d}}, readinfo.Info{})
}

// FillBacklog makes writes wait for room until release is called.
func FillBacklog(e *Engine) (release func()) {
	e.shared.store.backlog.reserve(maxBacklog)
	return func() { e.shared.store.backlog.release(maxBacklog) }
}

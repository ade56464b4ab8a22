package plugins

import (
	"context"

	"github.com/kvnode/kvnode/plugins/abi"
)

// Call is a call of a handler that runs in a goroutine of its own.
type Call struct {
	module   *Module
	instance *instance
	ended    chan error
}

// Begin starts a call. The caller must call Wait.
func Begin(ctx context.Context, m *Module, in Input) (*Call, error) {
	i, err := m.take(ctx, m.pool, in.Size())
	if err != nil {
		return nil, err
	}
	c := &Call{module: m, instance: i, ended: make(chan error, 1)}
	var frame abi.Frame
	in.fill(&frame)
	go func() {
		var v Verdict
		c.ended <- i.resolve(&frame, frame.Size(), &m.limits, &v)
	}()
	return c, nil
}

// Left returns the call's remaining fuel, negative once it is exhausted. It may be called while the
// call runs.
func (c *Call) Left() int64 { return c.instance.left() }

// Wait waits for the end of the call and returns its error.
func (c *Call) Wait() error {
	err := <-c.ended
	c.module.release(c.instance, c.module.pool, err)
	return err
}

// Guard exposes catchPanic.
func Guard(work func() error) error { return catchPanic("the test", work) }

// Imports returns the signatures of everything that a module may import, by "module.name".
func Imports() map[string]string {
	signatures := map[string]string{}
	for name, f := range allowedImports() {
		signatures[name] = f.signature
	}
	return signatures
}

// NumReused counts the module's idle instances that have not been reset.
func NumReused(m *Module) int {
	m.reused.pool.mu.Lock()
	defer m.reused.pool.mu.Unlock()
	n := len(m.reused.pool.idle)
	if m.reused.pool.hot.Load() != nil {
		n++
	}
	return n
}

// Seed returns the seed that a handler gets for an input.
func Seed(in Input) uint64 { return in.seed() }

// HasLargeInstance reports whether the module keeps an idle instance for large calls.
func HasLargeInstance(m *Module) bool {
	m.large.mu.Lock()
	defer m.large.mu.Unlock()
	return len(m.large.idle) > 0 || m.large.hot.Load() != nil
}

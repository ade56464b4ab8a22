package engine

import (
	"context"
	"testing"
	"time"

	"github.com/kvnode/kvnode/engine/catalogue"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// NumViews counts the cached views of a table.
func NumViews(e *Engine, name string) int {
	t, err := e.core.store.table(name)
	if err != nil {
		return 0
	}
	t.views.mu.Lock()
	defer t.views.mu.Unlock()
	return len(t.views.m)
}

// anyModule is a resolver for which every module keeps the siblings.
type anyModule struct{}

func (anyModule) Check(context.Context, []byte, Limits) (ModuleInfo, error) {
	return ModuleInfo{}, nil
}

func (anyModule) Load(context.Context, []byte, Limits) (LoadedHandler, error) {
	return anyModule{}, nil
}

func (anyModule) Defaults() Limits { return Limits{} }

func (anyModule) Rewriter() int { return 1 }

func (anyModule) Judge(context.Context, string, []replica.Version, *replica.Version) (Verdict, error) {
	return Verdict{Kind: VerdictKeep}, nil
}

func (anyModule) Close() error { return nil }

// solo is one node without a network, whose time the test owns.
type solo struct {
	t   *testing.T
	d   *Driver
	now time.Time
	// retirements is the digest that made-up peers send.
	retirements uint64
}

func newSolo(t *testing.T, change ...func(*Config)) *solo {
	t.Helper()
	return newSoloWithHandler(t, anyModule{}, change...)
}

func newSoloWithHandler(t *testing.T, resolver Resolver, change ...func(*Config)) *solo {
	t.Helper()
	s := &solo{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	cfg := Config{Name: "a", Actor: clock.ActorFrom([16]byte{1}), Now: func() time.Time { return s.now }}
	for _, f := range change {
		f(&cfg)
	}
	var err error
	s.d, err = NewDriver(cfg, resolver)
	require.NoError(t, err)
	s.step()
	s.core().boot.endStandalone() // what it is told by peers it takes, as the first node of a cluster does
	return s
}

func (s *solo) core() *Core { return s.d.engine.core }

// step lets one tick pass, after these events.
func (s *solo) step(events ...Input) []Effect {
	s.now = s.now.Add(TickInterval)
	return s.d.Step(s.now, append(events, Tick{})...)
}

func (s *solo) run(d time.Duration) (effects []Effect) {
	for end := s.now.Add(d); s.now.Before(end); {
		effects = append(effects, s.step()...)
	}
	return effects
}

func (s *solo) call(f func(ctx context.Context, e *Engine) error) {
	s.t.Helper()
	_, err := s.d.Call(f, func(int, error) {})
	require.NoError(s.t, err)
}

func (s *solo) create(name string) {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.CreateTable(ctx, name, TableOptions{})
		return err
	})
}

func (s *solo) install(name, module string) {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.InstallPlugin(ctx, name, []byte(module), Limits{})
		return err
	})
}

func (s *solo) activate(table, plugin string) {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.Activate(ctx, table, plugin)
		return err
	})
}

// fork makes siblings of a key of carts that nobody has judged.
func (s *solo) fork(key string) {
	s.t.Helper()
	s.forkIn("carts", key)
}

func (s *solo) forkIn(table, key string) {
	s.t.Helper()
	t, err := s.core().store.table(table)
	require.NoError(s.t, err)
	for _, value := range []string{"x", "y"} {
		s.call(func(ctx context.Context, e *Engine) error {
			kv := KV{Key: key, Value: []byte(value)}
			_, err := e.Put(ctx, table, []KV{kv}, WithAck(AckLocal), WithContext(e.core.token(t, key, clock.Context{}, nil)))
			return err
		})
	}
	t.views.drop(key)
}

func (s *solo) active() catalogue.Handler {
	t, err := s.core().store.table("carts")
	require.NoError(s.t, err)
	s.core().store.mu.RLock()
	defer s.core().store.mu.RUnlock()
	rec, _ := s.core().store.facts.Handler(t.name, t.epoch, t.options.Handler)
	return rec
}

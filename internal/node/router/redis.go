package router

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

// restartPause is the time between attempts while the node restarts in place.
const restartPause = 20 * time.Millisecond

// RedisBackend is a Backend whose tables can be of type kv.Redis.
type RedisBackend interface {
	RedisTables(scripts redis.Scripts) redis.Tables
}

// RedisTables returns the Redis tables of all kinds. Its calls wait for a restart in place.
func (r *Router) RedisTables(scripts redis.Scripts) redis.Tables { return &redisTables{r, scripts} }

type redisTables struct {
	router  *Router
	scripts redis.Scripts
}

func (t *redisTables) route(ctx context.Context, table string) (redis.Tables, error) {
	b, e, err := t.router.Route(ctx, table)
	switch backend, hasRedis := b.(RedisBackend); {
	case err != nil:
		return nil, err
	case e != nil:
		return engine.RedisTables(e), nil
	case hasRedis:
		return backend.RedisTables(t.scripts), nil
	}
	return nil, redis.ErrNotRedis
}

func (t *redisTables) Run(ctx context.Context, table string, b *redis.Batch, r *redis.Result) error {
	for {
		tables, err := t.route(ctx, table)
		if err == nil {
			err = tables.Run(ctx, table, b, r)
		}
		if !errors.Is(err, kv.ErrClosed) || errors.Is(err, kv.ErrNotAcknowledged) || errors.Is(err, kv.ErrOutcomeUnknown) {
			return err
		}
		if !wait.Sleep(ctx, restartPause) {
			return fmt.Errorf("wait for the restart: %w", kv.ErrNotReady)
		}
	}
}

func (t *redisTables) Scan(ctx context.Context, table string, cursor uint64, count int, visit func(string, value.Kind) bool) (uint64, error) {
	tables, err := t.route(ctx, table)
	if err != nil {
		return 0, err
	}
	return tables.Scan(ctx, table, cursor, count, visit)
}

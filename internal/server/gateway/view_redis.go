package gateway

import (
	"context"

	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// RunRedis implements [redis.Tables.Run]. A batch has the rights of Put if it may write, and otherwise
// those of Get.
func (v View) RunRedis(ctx context.Context, table string, b *redis.Batch, r *redis.Result) error {
	verb := Get
	if b.Writes {
		verb, ctx = Put, v.asWriter(ctx)
	}
	if err := v.checkRedis(verb, table); err != nil {
		return err
	}
	return v.gateway.redis.Run(ctx, table, b, r)
}

// ScanRedis implements [redis.Tables.Scan].
func (v View) ScanRedis(ctx context.Context, table string, cursor uint64, count int, visit func(string, value.Kind) bool) (uint64, error) {
	if err := v.checkRedis(Scan, table); err != nil {
		return 0, err
	}
	return v.gateway.redis.Scan(ctx, table, cursor, count, visit)
}

func (v View) checkRedis(verb Verb, table string) error {
	if err := v.user.Check(verb.rightOfUsers([]string{table})); err != nil || v.gateway.redis != nil {
		return err
	}
	return ErrNotImplemented
}

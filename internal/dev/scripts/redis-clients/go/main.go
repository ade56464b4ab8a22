// This program uses the Redis libraries for Go with their default settings. See internal/dev/scripts/redis-clients.sh.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redis/cache/v9"
	"github.com/go-redis/redis_rate/v10"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

// check uses a library at two nodes, with a new key.
type check func(ctx context.Context, a, b *redis.Client, key string) error

func main() {
	for name, run := range map[string]check{
		"go-redis": useClient, "go-redis/cache": useCache, "redis_rate": useLimiter, "redsync": useRedsync, "redislock": useRedislock,
	} {
		go repeat(name, run, redis.NewClient(&redis.Options{Addr: os.Args[1]}), redis.NewClient(&redis.Options{Addr: os.Args[2]}))
	}
	failover := redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: os.Args[1:]}
	reader := failover
	reader.ReplicaOnly = true
	go repeat("sentinel/go-redis", useClient, redis.NewFailoverClient(&failover), redis.NewFailoverClient(&reader))
	select {}
}

func repeat(name string, run check, a, b *redis.Client) {
	out := log.New(os.Stdout, "", 0)
	for range time.Tick(100 * time.Millisecond) {
		began, outcome := time.Now(), "ok"
		if err := run(context.Background(), a, b, rand.Text()); err != nil {
			outcome = fmt.Sprintf("%q", err)
		}
		out.Printf("%s\t%d\t%s", name, time.Since(began).Milliseconds(), outcome)
	}
}

func useClient(ctx context.Context, a, b *redis.Client, key string) error {
	err := a.Watch(ctx, func(tx *redis.Tx) error {
		p := tx.TxPipeline()
		p.HSet(ctx, key, "name", "Ada")
		p.HIncrBy(ctx, key, "visits", 2)
		p.Expire(ctx, key, time.Hour)
		return errOf(p.Exec(ctx))
	}, key)
	fields, readErr := b.HGetAll(ctx, key).Result()
	return errors.Join(err, readErr, expect("map[name:Ada visits:2]", fmt.Sprint(fields)))
}

func useCache(ctx context.Context, a, b *redis.Client, key string) error {
	first, second := cache.New(&cache.Options{Redis: a}), cache.New(&cache.Options{Redis: b})
	var got []int
	if err := errors.Join(first.Set(&cache.Item{Ctx: ctx, Key: key, Value: []int{1, 2}}), second.Get(ctx, key, &got)); err != nil {
		return err
	}
	return errors.Join(expect("[1 2]", fmt.Sprint(got)), second.Delete(ctx, key), expect(cache.ErrCacheMiss, first.Get(ctx, key, &got)))
}

func useLimiter(ctx context.Context, a, b *redis.Client, key string) error {
	var allowed []int
	for _, client := range []*redis.Client{a, b, a} {
		result, err := redis_rate.NewLimiter(client).AllowN(ctx, key, redis_rate.PerHour(5), 2)
		if err != nil {
			return err
		}
		allowed = append(allowed, result.Allowed)
	}
	return expect("[2 2 0]", fmt.Sprint(allowed))
}

func useRedsync(ctx context.Context, a, b *redis.Client, key string) error {
	first, second := redsync.New(goredis.NewPool(a)).NewMutex(key), redsync.New(goredis.NewPool(b)).NewMutex(key)
	if err := first.LockContext(ctx); err != nil {
		return err
	}
	if second.TryLockContext(ctx) == nil {
		return errors.New("the lock has two holders")
	}
	return errors.Join(errOf(first.ExtendContext(ctx)), errOf(first.UnlockContext(ctx)), second.TryLockContext(ctx))
}

func useRedislock(ctx context.Context, a, b *redis.Client, key string) error {
	lock, err := redislock.Obtain(ctx, a, key, time.Minute, nil)
	if err != nil {
		return err
	}
	compete := func() error { return errOf(redislock.Obtain(ctx, b, key, time.Minute, nil)) }
	err = errors.Join(expect(redislock.ErrNotObtained, compete()), lock.Refresh(ctx, time.Hour, nil))
	ttl, ttlErr := lock.TTL(ctx)
	return errors.Join(err, ttlErr, expect(time.Hour, ttl.Round(time.Hour)), lock.Release(ctx), compete())
}

func expect[T comparable](want, got T) error {
	if got != want {
		return fmt.Errorf("got %v instead of %v", got, want)
	}
	return nil
}

func errOf[T any](_ T, err error) error { return err }

package data

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// Bounds of the exponential backoff between attempts to send a batch.
const (
	firstRetryPause   = 50 * time.Millisecond
	longestRetryPause = time.Second
)

// batchSender writes the batches of an import. For a strong table it retries a batch, for example
// after a leader change or on another node. An idempotency key ensures that only one attempt is
// applied, even if an earlier one arrives late. Each batch has its own random key, so none is taken
// for the repetition of another. The batches of an eventual table are sent again only if the node
// was overloaded. A sharded table refuses the key for a batch of several key groups, so its batches go
// without one, and are retried only if nothing was written. It is safe for concurrent use.
type batchSender struct {
	command *cli.Context
	client  *rest.Client
	table   string
	opts    []rest.WriteOption

	isStrong, isSharded atomic.Bool
	// replaced counts the siblings that the batches have replaced.
	replaced atomic.Int64
}

// put stores a batch. If ttl is zero, the command's --ttl applies.
func (s *batchSender) put(ctx context.Context, batch []kv.KV, ttl time.Duration) error {
	opts := s.opts
	if ttl != 0 {
		opts = append(slices.Clip(opts), rest.WithTTL(ttl))
	}
	size := 0
	for _, item := range batch {
		size += len(item.Key) + len(item.Value)
	}
	return s.send(ctx, size, func(ctx context.Context) (kv.Written, error) { return s.client.Put(ctx, s.table, batch, opts...) })
}

// remove deletes keys. Of the command's write options, only --ack applies.
func (s *batchSender) remove(ctx context.Context, keys []string) error {
	var opts []rest.WriteOption
	if s.command.IsSet("ack") {
		opts = append(opts, rest.WithAck(kv.AckLevel(s.command.String("ack"))))
	}
	return s.send(ctx, 0, func(ctx context.Context) (kv.Written, error) { return s.client.Delete(ctx, s.table, keys, opts...) })
}

// isBag reports whether the table is a bag.
func (s *batchSender) isBag(ctx context.Context) (bool, error) {
	var info kv.TableInfo
	err := s.send(ctx, 0, func(ctx context.Context) (_ kv.Written, err error) {
		info, err = s.client.Table(kv.WithCallOptions(ctx, kv.CallOptions{}), s.table)
		return kv.Written{}, err
	})
	return kinds.Has(info.Options, kinds.ManyValues), err
}

// send performs a write of about size bytes, with an idempotency key unless the table has refused one.
func (s *batchSender) send(ctx context.Context, size int, write func(context.Context) (kv.Written, error)) error {
	if !s.isSharded.Load() {
		if err := s.sendWithKey(ctx, rand.Text(), size, write); !errors.Is(err, kv.ErrUnsupported) {
			return err
		}
		s.isSharded.Store(true) // if something else is unsupported, the next attempt ends the import
	}
	return s.sendWithKey(ctx, "", size, write)
}

// sendWithKey performs a write. If the first attempt fails, all retries share one further --timeout.
func (s *batchSender) sendWithKey(ctx context.Context, key string, size int, write func(context.Context) (kv.Written, error)) error {
	options := kv.CallOptions{IdempotencyKey: key, Report: func(kv.VersionInfo) { s.isStrong.Store(true) }}
	attempt := func(ctx context.Context) error {
		ctx, cancel := shell.WithTimeoutForSize(kv.WithCallOptions(ctx, options), s.command, size)
		defer cancel()
		written, err := write(ctx)
		for _, n := range written.Replaced {
			s.replaced.Add(int64(n))
		}
		return err
	}
	if err := attempt(ctx); err != nil {
		return s.retry(ctx, size, attempt, err)
	}
	return nil
}

// retry makes further attempts after one has failed with err.
func (s *batchSender) retry(ctx context.Context, size int, attempt func(context.Context) error, err error) error {
	retries, cancel := shell.WithTimeoutForSize(ctx, s.command, size)
	defer cancel()
	isUnwritten := errors.Is(err, kv.ErrOverloaded)
	for pause := firstRetryPause; err != nil && s.mayRetry(retries, err); pause = wait.NextPause(pause, firstRetryPause, longestRetryPause) {
		if !wait.Sleep(retries, pause) {
			return err
		}
		switch again := attempt(retries); {
		case again == nil:
			return nil
		case retries.Err() != nil && !mayBeApplied(err) && mayBeApplied(again):
			err = fmt.Errorf("%w; %w", err, errEarlierAttempt) // the time has run out during a retry
		case retries.Err() == nil && (isUnwritten || s.isSharded.Load()): // a sharded table is retried only if nothing was written
			err, isUnwritten = again, errors.Is(again, kv.ErrOverloaded)
		case retries.Err() == nil: // After a timeout the earlier error is kept, because it names the cause.
			err = fmt.Errorf("%w; %w", again, errEarlierAttempt)
		}
	}
	return err
}

// mayRetry reports whether the error may be transient, and a retry cannot apply the batch twice.
func (s *batchSender) mayRetry(ctx context.Context, err error) bool {
	if errors.Is(err, kv.ErrDiskFull) || errors.Is(err, kv.ErrMemoryFull) {
		return false
	}
	if s.isSharded.Load() { // an attempt that is applied late could overwrite a later batch
		return slices.Contains([]string{"locked", "no_quorum", "not_ready", "overloaded"}, rest.ProblemOf(err).Code)
	}
	switch rest.ProblemOf(err).Code {
	case "outcome_unknown", "locked": // only strong tables return these
		return true
	case "overloaded": // nothing was written
		return true
	case "no_quorum", "not_ready", "closed", "not_acknowledged", "peer_failed", "unreachable", "deadline_exceeded":
	default:
		return false
	}
	if !s.isStrong.Load() && rest.ProblemOf(err).Code != "deadline_exceeded" {
		info, err := s.client.Table(ctx, s.table)
		if err != nil {
			return rest.ProblemOf(err).Code == "no_quorum" // Looking up an eventual table never fails with no_quorum.
		}
		s.isStrong.Store(kinds.Has(info.Options, kinds.Linearizable))
	}
	return s.isStrong.Load()
}

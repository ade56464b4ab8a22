package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxSilence is how long a watch may be silent although its node answers health checks. It is
	// four default heartbeats.
	maxSilence = time.Minute
	// followPause is the delay between two attempts of Follow to reconnect.
	followPause = 200 * time.Millisecond
)

var _ kv.Resumer = (*Client)(nil)

// Watch subscribes to changes of the keys that a pattern selects. The subscription exists when
// Watch returns, so any write that starts later is seen. It lasts until ctx is done or the
// iteration stops, and its last element is the error that ended it. The caller must start the
// iteration or cancel ctx.
func (c *Client) Watch(ctx context.Context, table string, p kv.Pattern) (iter.Seq2[kv.Change, error], error) {
	if c.tokenFunc() != nil {
		return c.watchRenewing(ctx, table, p)
	}
	return c.watch(ctx, table, p, "", maxSilence, c.newWatchedValues(table, p))
}

// WatchSince is Watch that resumes from a token; see [kv.Resumer]. It yields kv.Synced again after it has renewed
// its access token; see ClientConfig.TokenFunc.
func (c *Client) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	return c.watchResuming(ctx, table, p, since, maxSilence, func(err error, _ func() error) error { return err })
}

// Follow is WatchSince that resumes automatically when the watch is interrupted, at whichever node
// responds, and then yields kv.Synced again. It gives up when no node has responded for the given
// timeout; zero means never.
func (c *Client) Follow(ctx context.Context, table string, p kv.Pattern, since string, timeout time.Duration) (iter.Seq2[kv.Change, error], error) {
	return c.watchResuming(ctx, table, p, since, min(cmp.Or(timeout, maxSilence), maxSilence), func(err error, try func() error) error {
		return retry(ctx, err, timeout, try)
	})
}

// watchResuming starts a watch that outlasts its access token. After other errors it calls resume, which may call
// try to start it again within the timeout, and returns nil if that has succeeded.
func (c *Client) watchResuming(
	ctx context.Context, table string, p kv.Pattern, since string, timeout time.Duration, resume func(err error, try func() error) error,
) (iter.Seq2[kv.Change, error], error) {
	held := c.newWatchedValues(table, p)
	changes, err := c.watch(ctx, table, p, cmp.Or(since, kv.SinceNow), maxSilence, held)
	if err != nil {
		return nil, err
	}
	if since == "" || since == kv.SinceNow {
		since = kv.SinceStart // in case it is interrupted before its first token
	}
	try := func() (err error) {
		changes, err = c.watch(ctx, table, p, since, timeout, held)
		return err
	}
	return func(yield func(kv.Change, error) bool) {
		for err == nil {
			changes(func(change kv.Change, broken error) bool {
				since, err = cmp.Or(change.Token, since), broken
				return err == nil && yield(change, nil)
			})
			if err == nil {
				return
			}
			if err = resume(err, try); c.mayRenew(err) {
				err = c.renew(ctx, func() error { return resume(try(), try) })
			}
		}
		yield(kv.Change{}, err)
	}, nil
}

// retry repeats an operation that has failed with err. It calls the function try until that
// succeeds or fails with an error that is not temporary, or until the timeout has passed. A zero
// timeout means no limit.
func retry(ctx context.Context, err error, timeout time.Duration, try func() error) error {
	for began := time.Now(); err != nil && ProblemOf(err).Exit == ExitUnavailable && (timeout == 0 || time.Since(began) < timeout); err = try() {
		if !wait.Sleep(ctx, followPause) {
			return fmt.Errorf("watch: %w", context.Cause(ctx))
		}
	}
	return err
}

// watch starts a watch. The node must start its response within the timeout.
func (c *Client) watch(ctx context.Context, table string, p kv.Pattern, since string, timeout time.Duration, held *watchedValues) (iter.Seq2[kv.Change, error], error) {
	p.Deleted = false
	r := request{method: http.MethodGet, path: tablePath(table, "/watch"), query: valuesOf(kv.Query{Pattern: p}), header: http.Header{"Accept": {httpwire.TypeNDJSON}, httpwire.HeaderPrefer: {httpwire.PreferPatches}}}
	held.begin(r.header)
	if since != "" {
		r.query.Set("since", since)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	giveUp := func(after time.Duration) *time.Timer {
		return time.AfterFunc(after, func() { cancel(fmt.Errorf("%w: nothing heard for %s", ErrUnreachable, after)) })
	}
	defer giveUp(timeout).Stop()
	resp, err := c.send(ctx, r) //nolint:bodyclose // the iteration closes it
	if err != nil {
		cancel(nil)
		return nil, err
	}
	lines := json.NewDecoder(resp.Body)
	node, _ := c.nodes.current()
	next := func() (kv.Change, bool, error) {
		defer giveUp(maxSilence).Stop()
		change, alive, err := c.nextChange(ctx, table, lines, held)
		if errors.Is(err, kv.ErrNoQuorum) {
			c.nodes.skip(node) // it is ready, but cut off from the majority
		}
		return change, alive, err
	}
	if _, _, err := next(); err != nil {
		closeBody(resp)
		cancel(nil)
		return nil, err
	}
	return func(yield func(kv.Change, error) bool) {
		defer cancel(nil)
		defer closeBody(resp)
		for {
			if change, alive, err := next(); !alive && (!yield(change, err) || err != nil) {
				return
			}
		}
	}, nil
}

// nextChange reads one line. If the result alive is true, the line carries no change and only shows
// that the node is alive, as a heartbeat does.
func (c *Client) nextChange(ctx context.Context, table string, lines *json.Decoder, held *watchedValues) (change kv.Change, alive bool, err error) {
	var line httpwire.ChangeJSON
	if err := lines.Decode(&line); err != nil {
		err = c.unreachable(ctx, err)
		if ctx.Err() == nil && !errors.Is(err, ErrNotResponding) {
			err = fmt.Errorf("the watch was interrupted, because the node stopped or this reader did not keep up; watch again since the last token: %w", err)
		}
		return change, false, err
	}
	switch {
	case line.Error != nil:
		return change, false, decodeError(*line.Error)
	case line.Entry == nil:
		return kv.Change{Table: table, Token: line.Token, Mark: kv.WatchMark(line.Type)}, line.Token == "", nil
	default:
		change, err = held.decodeChange(table, line)
		recentsaves.Identify(&change.Entry)
		return change, false, err
	}
}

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

	"github.com/kvnode/kvnode/kv"
)

const (
	// maxSilence is how long a watch may say nothing although its node answers health checks: four heartbeats.
	maxSilence = time.Minute
	// followPause is the time between two tries of Follow.
	followPause = 200 * time.Millisecond
)

var _ kv.Resumer = (*Client)(nil)

// Watch subscribes to the changes of the matching keys. It has subscribed when it returns: a write
// that begins afterwards is seen. The subscription ends with ctx or with the iteration, which the
// caller must begin or else end ctx; the last step is the error that ended it.
func (c *Client) Watch(ctx context.Context, table string, p kv.Pattern) (iter.Seq2[kv.Change, error], error) {
	return c.watch(ctx, table, p, "", maxSilence)
}

// WatchSince is Watch from a token on; see [kv.Resumer].
func (c *Client) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	return c.watch(ctx, table, p, cmp.Or(since, kv.SinceNow), maxSilence)
}

// Follow is WatchSince that goes on by itself when the watch breaks off, at whichever of the client's
// nodes answers, and yields kv.Synced again then. It gives up when none has for patience; 0 is never.
func (c *Client) Follow(ctx context.Context, table string, p kv.Pattern, since string, timeout time.Duration) (iter.Seq2[kv.Change, error], error) {
	changes, err := c.WatchSince(ctx, table, p, since)
	if err != nil {
		return nil, err
	}
	if since == "" || since == kv.SinceNow {
		since = kv.SinceStart // should it break off before its first token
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
			err = retry(ctx, err, timeout, func() (err error) {
				changes, err = c.watch(ctx, table, p, since, min(cmp.Or(timeout, maxSilence), maxSilence))
				return err
			})
		}
		yield(kv.Change{}, err)
	}, nil
}

// retry tries again after an error, for as long as that may help.
func retry(ctx context.Context, err error, timeout time.Duration, try func() error) error {
	for began := time.Now(); err != nil && ProblemOf(err).Exit == ExitUnavailable && (timeout == 0 || time.Since(began) < timeout); err = try() {
		select {
		case <-time.After(followPause):
		case <-ctx.Done():
			return fmt.Errorf("watch: %w", context.Cause(ctx))
		}
	}
	return err
}

// watch gives the node so much time to begin its answer.
func (c *Client) watch(ctx context.Context, table string, p kv.Pattern, since string, timeout time.Duration) (iter.Seq2[kv.Change, error], error) {
	p.Deleted = false
	r := request{method: http.MethodGet, path: tablePath(table, "/watch"), query: valuesOf(kv.Query{Pattern: p}), header: http.Header{"Accept": {typeNDJSON}}}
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
		return nil, explainOlderReader(err)
	}
	lines := json.NewDecoder(resp.Body)
	node, _ := c.nodes.current()
	next := func() (kv.Change, bool, error) {
		defer giveUp(maxSilence).Stop()
		change, alive, err := c.nextChange(ctx, table, lines)
		if errors.Is(err, kv.ErrNoQuorum) {
			c.nodes.skip(node) // it is cut off, although it is ready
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

// nextChange reads one line; alive says that it is only a sign of life.
func (c *Client) nextChange(ctx context.Context, table string, lines *json.Decoder) (change kv.Change, alive bool, err error) {
	var line ChangeJSON
	if err := lines.Decode(&line); err != nil {
		err = c.unreachable(ctx, err)
		if ctx.Err() == nil && !errors.Is(err, ErrNotResponding) {
			err = fmt.Errorf("the watch broke off, because the node ended or this reader did not keep up; watch again since the last token: %w", err)
		}
		return change, false, err
	}
	switch {
	case line.Error != nil:
		return change, false, line.Error.err()
	case line.Entry == nil:
		return kv.Change{Table: table, Token: line.Token, Mark: kv.WatchMark(line.Type)}, line.Token == "", nil
	default:
		e, err := line.Entry.Entry()
		return kv.Change{Table: table, Entry: e, Deleted: line.Type == "delete", Token: line.Token}, false, err
	}
}

package tablecopy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// destination is the table that is written. Its writes have no causal context, so they replace what a
// key has, and its handler never merges a copied value with an earlier one.
type destination struct {
	table

	client *rest.Client
	// isRemote is set with --to-addr.
	isRemote bool
	// label names the table in messages, in which the source may have the same name.
	label string
}

// explain names the destination in an error, as a *shell.KeyError. It returns nil for nil.
func (d *destination) explain(err error) error {
	if err == nil {
		return nil
	}
	failure := &shell.KeyError{Step: "copy into " + shell.Quoted(d.name), Table: d.name, Err: err}
	switch p := rest.ProblemOf(err); {
	case p.Code == "no_table":
		failure.Err = reword.As("no such table", kv.ErrNoTable)
		failure.Hint = "create it first, with the options of the kind that you want: 'kvnode table create TABLE'"
	case errors.Is(err, rest.ErrNotRepeated), errors.Is(err, rest.ErrNotResponding):
		failure.Hint = "its node has failed or is frozen: see what is wrong with 'kvnode cluster health'"
	case d.isRemote && p.Code == "unreachable" && !shell.HasConnectionHint(err):
		failure.Hint = "check that a node is running at --to-addr"
	case d.isRemote && (p.Exit == rest.ExitDenied || shell.HasConnectionHint(err)):
		failure.Hint = "check --to-addr, and give its login and CA with --to-user, --to-token-file or --to-cacert"
	case p.Exit == rest.ExitUnavailable:
		failure.Hint = "see what is wrong with 'kvnode cluster health'"
	}
	return failure
}

// explainRead is explain, but lets the step try again after a transient error.
func (d *destination) explainRead(err error) error {
	if isUnavailable(err) {
		return fmt.Errorf("read the keys of %s: %w", d.name, err)
	}
	return d.explain(err)
}

// ack returns the level of writes. Every connected member gets a write of an eventual table before the
// next is sent, so that the next replaces it even if it goes to another node.
func (d *destination) ack() rest.WriteOption {
	if d.isStrong {
		return rest.WithAck("")
	}
	return rest.WithAck(kv.AckAll)
}

// put writes items, and adds those that the table cannot hold to refused.
func (d *destination) put(ctx context.Context, items []kv.KV, refused map[string]error) error {
	if len(items) == 0 {
		return nil
	}
	err := d.send(ctx, func(ctx context.Context) (kv.Written, error) { return d.client.Put(ctx, d.name, items, d.ack()) })
	switch half := len(items) / 2; {
	case !isRefusal(err):
		return d.explain(err)
	case half == 0:
		refused[items[0].Key] = err
		return nil
	default:
		if err := d.put(ctx, items[:half], refused); err != nil {
			return err
		}
		return d.put(ctx, items[half:], refused)
	}
}

// remove deletes keys.
func (d *destination) remove(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	err := d.send(ctx, func(ctx context.Context) (kv.Written, error) { return d.client.Delete(ctx, d.name, keys, d.ack()) })
	half := len(keys) / 2
	if half == 0 || !isRefusal(err) { // index rows can make a batch of deletes too large
		return d.explain(err)
	}
	if err := d.remove(ctx, keys[:half]); err != nil {
		return err
	}
	return d.remove(ctx, keys[half:])
}

// isRefusal reports whether a write has failed because of its size or one of its values.
func isRefusal(err error) bool {
	return slices.ContainsFunc([]error{kv.ErrValueTooLarge, kv.ErrTxnTooLarge, rest.ErrRequestTooLarge, kv.ErrDuplicate, kv.ErrBadSiblings, kv.ErrInvalidValue},
		func(refusal error) bool { return errors.Is(err, refusal) })
}

// send performs a write. It repeats it only if no attempt can be applied after a later write: the
// attempts share an idempotency key, which only unsharded strong tables honor for a batch, or the
// earlier ones are known to be over.
func (d *destination) send(ctx context.Context, write func(context.Context) (kv.Written, error)) error {
	mayRepeat := isOver
	if d.isStrong && !d.isSharded {
		ctx, mayRepeat = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: rand.Text()}), isUnavailable
	}
	return d.retry(ctx, mayRepeat, func() error {
		ctx, cancel := d.withTimeout(ctx)
		defer cancel()
		_, err := write(ctx)
		return err
	})
}

// isOver reports whether a write has failed for a transient reason, and cannot be applied later: it was
// not sent, was refused, or has been applied at the node already.
func isOver(err error) bool {
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return true
	}
	return slices.Contains([]string{"locked", "no_quorum", "not_ready", "closed", "overloaded", "too_many_requests", "not_acknowledged"}, rest.ProblemOf(err).Code)
}

// has reports whether a key already has a value of a content table, and no expiry time.
func (d *destination) has(ctx context.Context, key string, content *kv.Content) bool {
	ctx, cancel := d.withTimeout(ctx)
	defer cancel()
	e, _ := d.client.Get(ctx, d.name, key) // after a failure, the value is copied again
	return len(e.Siblings) == 1 && e.Content != nil && *e.Content == *content && e.Expires.IsZero()
}

// putFrom streams a value into a content table. An error that allows another attempt is returned as it
// is, because the caller has to open the value again.
func (d *destination) putFrom(ctx context.Context, key string, value io.Reader, mediaType string, expires time.Time) error {
	_, err := d.client.PutFrom(ctx, d.name, key, sourceReader{value}, d.ack(), rest.WithContentType(mediaType), rest.WithTTL(ttlUntil(expires)))
	if _, isRead := errors.AsType[*readError](err); isRead || err != nil && isOver(err) {
		return fmt.Errorf("key %s: %w", shell.Quoted(key), err)
	}
	if err != nil || expires.IsZero() {
		return d.explain(err)
	}
	// A stream takes only a time to live, which has begun at the end of the upload.
	err = d.send(ctx, func(ctx context.Context) (kv.Written, error) {
		return d.client.Expire(ctx, d.name, key, ttlUntil(expires), d.ack())
	})
	if errors.Is(err, kv.ErrNotFound) { // it has expired
		return nil
	}
	return d.explain(err)
}

func ttlUntil(expires time.Time) time.Duration {
	if expires.IsZero() {
		return kv.Forever
	}
	return min(max(time.Until(expires).Round(time.Millisecond), kv.MinTTL), kv.MaxTTL)
}

// readError is a failure of the source during an upload.
type readError struct{ error }

func (e *readError) Unwrap() error { return e.error }

// sourceReader marks its errors as readErrors.
type sourceReader struct{ io.Reader }

func (r sourceReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &readError{err}
	}
	return n, err
}

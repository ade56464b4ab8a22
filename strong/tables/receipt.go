package tables

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
)

// receiptTTL is how long an idempotency key is remembered.
const receiptTTL = time.Hour

// request is a verb and its arguments. Its digest detects the reuse of an idempotency key for a
// different write. Keys are included as bytes, because JSON would alter a string that is not valid
// UTF-8.
type request []any

func (r request) digest() (string, error) {
	hash := sha256.New()
	if err := json.NewEncoder(hash).Encode(r); err != nil {
		return "", fmt.Errorf("%w: %w", kv.ErrBadTxn, err)
	}
	return string(hash.Sum(nil)), nil
}

// receipt is the stored result of a write with an idempotency key. It is written by the same
// transaction as the write, after reading that no receipt exists, so at most one of all retries
// commits. The others return the receipt.
type receipt struct {
	outcome
	digest  string
	refusal error
}

// refusals lists the errors that depend on the stored data. They get a receipt too, because
// otherwise an earlier try that is still in flight could commit after a later one was refused.
// Their indexes are stored on disk.
func refusals() []error { return []error{nil, kv.ErrConflict, kv.ErrNotFound, kv.ErrNotNumber} }

func refusalCode(refusal error) int {
	return slices.IndexFunc(refusals(), func(known error) bool { return errors.Is(refusal, known) })
}

func (r *receipt) code(c *codec.Coder) {
	c.Format(format)
	codec.Bytes(c, &r.digest)
	codec.Number(c, &r.effect)
	c.Bool(&r.waitsForAll)
	codec.List(c, &r.rows, (*row).code)
	place := uint8(refusalCode(r.refusal))
	codec.Number(c, &place)
	isKnown := int(place) < len(refusals())
	if c.Require(isKnown); isKnown && c.Reads() {
		r.refusal = refusals()[place]
	}
}

// once fills in the receipt, either from the one stored under the idempotency key or by running do.
// Without a key it just runs do.
func (r *receipt) once(tx *Tx, key string, req request, do txFunc) error {
	if key == "" {
		return do(tx, &r.outcome)
	}
	digest, err := req.digest()
	if err != nil {
		return err
	}
	hash := sha256.Sum256([]byte(key))
	place := receipts.Key(string(hash[:]))
	switch r.version, err = load(tx.raw, place, r.code); {
	case err != nil || r.digest == digest:
		return err
	case r.version != 0:
		return fmt.Errorf("%w: its idempotency key was used for another request: give each write a key of its own", kv.ErrBadTxn)
	}
	r.digest, r.refusal = digest, tx.Nest(func(tx *Tx) error { return do(tx, &r.outcome) })
	if refusalCode(r.refusal) < 0 {
		return r.refusal
	}
	err = tx.raw.Write(shard.Write{Key: place, Value: codec.Encode(r.code), TTL: receiptTTL})
	if errors.Is(err, kv.ErrValueTooLarge) {
		return fmt.Errorf("%w (with an idempotency key the values that it reads or replaces count too)", kv.ErrTxnTooLarge)
	}
	return err
}

// refuseIdempotencyKey rejects an idempotency key, for verbs that consist of several transactions.
func refuseIdempotencyKey(ctx context.Context, verb string) error {
	if kv.CallOptionsOf(ctx).IdempotencyKey != "" {
		return fmt.Errorf("%w: %s takes no idempotency key: leave it out", kv.ErrUnsupported, verb)
	}
	return nil
}

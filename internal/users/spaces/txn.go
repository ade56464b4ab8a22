package spaces

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/kvnode/kvnode/kv"
)

const (
	day = 24 * time.Hour
	// receiptTTL is how long an idempotency key is remembered.
	receiptTTL = time.Hour
	// maxChanges bounds a user's receipts within receiptTTL. Changes that take rights away do not count, so they always work.
	maxChanges = 2000
	// maxNameBytes limits the name of a space or of a member, and maxSubjectBytes a token's subject.
	maxNameBytes, maxSubjectBytes = 200, 255
	// timePerRow estimates the work of reading or writing a row.
	timePerRow = 50 * time.Microsecond
)

// Caller is the spaces of one issuer as one user sees them. Its changes honor kv.CallOptions.IdempotencyKey.
type Caller struct {
	Service *Service
	// User is ISSUER:SUBJECT, and Name is for lists of members. Both are empty for an administrator, who acts as an owner of all spaces.
	User, Name string
	// Charge, unless it is nil, is told about how much processor time a transaction has taken.
	Charge func(time.Duration)
	// Shortage, unless it is nil, refuses all changes except those that take rights away.
	Shortage error
	// Measure is needed by the changes that can move a space to another account.
	Measure Measure
}

func (c Caller) isAdmin() bool { return c.User == "" }

// txn is one attempt of a transaction. It keeps the first error of the store, after which rows seem to be absent.
type txn struct {
	Caller
	tx      Tx
	limits  Limits // of the caller
	now     time.Time
	epoch   string
	numRows int
	err     error
	// isCounted is set by every change that does more than take rights away.
	isCounted bool
	// refreshMirror brings the mirror up to the transaction's state, at least.
	refreshMirror func() error
}

// transact runs a function as a transaction.
func transact[T any](ctx context.Context, c Caller, do func(*txn) (T, error)) (result T, err error) {
	s, node := c.Service, c.Service.node()
	if s.Ready() != nil {
		if err := s.Confirm(ctx); err != nil {
			return result, err
		}
	}
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{})
	err = node.Transact(ctx, func(tx Tx) (err error) {
		t := &txn{Caller: c, tx: tx, limits: s.limitsOf(hashOf(c.User)), now: node.Now().UTC().Truncate(time.Millisecond)}
		t.refreshMirror = func() error { return s.mirror.refresh(ctx, node) }
		t.readEpoch(ctx, node)
		result, err = do(t)
		if !t.isCounted {
			tx.AllowReserve()
		}
		if c.Charge != nil {
			c.Charge(time.Duration(t.numRows) * timePerRow)
		}
		return cmp.Or(t.err, err)
	})
	if errors.Is(err, kv.ErrNoTable) {
		err = missingTableError(s.Table)
	}
	return result, err
}

// readEpoch takes the epoch from a later state than the transaction's. If a restore has come between, it cannot commit.
func (t *txn) readEpoch(ctx context.Context, node Node) {
	t.get(spaceRows, new(spaceRow)) // the first read fixes the transaction's state
	snapshot, err := node.Snapshot(ctx, t.Service.Table)
	if err != nil {
		t.fail(err)
		return
	}
	defer snapshot.Close()
	t.epoch = snapshot.Position().Epoch
}

// change is transact for a request that must count once. This node's rights reflect it when it returns.
func change[T any](ctx context.Context, c Caller, request []any, do func(*txn) (T, error)) (T, error) {
	key := kv.CallOptionsOf(ctx).IdempotencyKey
	result, err := transact(ctx, c, func(t *txn) (T, error) {
		if key == "" {
			return do(t)
		}
		return once(t, receiptRows+hashOf(c.User+"\n"+key), hashOf(string(t.encode(request))), do)
	})
	if err == nil {
		_ = c.Service.mirror.refresh(ctx, c.Service.node()) // the change counts anyway, and the background task tries again
	}
	return result, err
}

func once[T any](t *txn, key, request string, do func(*txn) (T, error)) (result T, err error) {
	var receipt receiptRow
	if t.get(key, &receipt) {
		if receipt.Request != request {
			return result, fmt.Errorf("%w: this idempotency key was used for another request: give each change a key of its own", ErrBadRequest)
		}
		err = json.Unmarshal(receipt.Answer, &result)
		return result, err
	}
	result, err = do(t)
	if err == nil {
		t.putFor(key, receiptRow{Request: request, Answer: t.encode(result)}, receiptTTL)
	}
	return result, err
}

// changeOnly is change without an answer.
func changeOnly(ctx context.Context, c Caller, request []any, do func(*txn) error) error {
	_, err := change(ctx, c, request, func(t *txn) (struct{}, error) { return struct{}{}, do(t) })
	return err
}

func (t *txn) fail(err error) { t.err = cmp.Or(t.err, err) }

func (t *txn) encode(v any) []byte {
	encoded, err := json.Marshal(v)
	t.fail(err)
	return encoded
}

func (t *txn) decode(e kv.Entry, row any) {
	t.numRows++
	if err := json.Unmarshal(e.Value, row); err != nil {
		t.fail(fmt.Errorf("decode the key %q of the table %s: %w", e.Key, t.Service.Table, err))
	}
}

// get reads a row, and reports whether it exists.
func (t *txn) get(key string, row any) bool {
	switch e, err := t.tx.Get(t.Service.Table, key); {
	case errors.Is(err, kv.ErrNotFound):
		return false
	case err != nil:
		t.fail(err)
	default:
		t.decode(e, row)
	}
	return t.err == nil
}

// named is a row with the part of its key that follows a prefix.
type named[T any] struct {
	name string
	row  T
}

func scan[T any](t *txn, q kv.Query) (rows []named[T]) {
	for e, err := range t.tx.Scan(t.Service.Table, q) {
		if err != nil {
			t.fail(err)
			return nil
		}
		next := named[T]{name: strings.TrimPrefix(e.Key, q.Prefix)}
		t.decode(e, &next.row)
		rows = append(rows, next)
	}
	return rows
}

func (t *txn) put(key string, row any) { t.putFor(key, row, kv.Forever) }

func (t *txn) putFor(key string, row any, ttl time.Duration) {
	t.numRows++
	t.fail(t.tx.PutFor(t.Service.Table, key, t.encode(row), ttl))
}

func (t *txn) delete(key string) {
	t.numRows++
	t.fail(t.tx.Delete(t.Service.Table, key))
}

// changeAccount changes an account. One that never had spaces is kept only as long as its counters matter.
func (t *txn) changeAccount(name string, change func(*accountRow)) accountRow {
	a := t.account(name)
	change(&a)
	if a.NumCreated > 0 || a.NumDeleted > 0 {
		t.put(accountRows+name, a)
	} else {
		t.putFor(accountRows+name, a, max(day, a.LongInvitations.Until.Sub(t.now)))
	}
	return a
}

// countShare counts a new space or invitation.
func (t *txn) countShare() error {
	return t.count(func(a *accountRow) *counter { return &a.Shares }, day, t.limits.SharesPerDay, "spaces and invitations a day (shares_per_day)")
}

// countChange counts any other change that could be repeated without end.
func (t *txn) countChange() error {
	return t.count(func(a *accountRow) *counter { return &a.Changes }, receiptTTL, maxChanges, "changes to spaces an hour")
}

func (t *txn) count(which func(*accountRow) *counter, period time.Duration, limit int, what string) error {
	t.isCounted = true
	if t.isAdmin() {
		return nil
	}
	if t.Shortage != nil {
		return t.Shortage
	}
	var fits bool
	a := t.changeAccount(hashOf(t.User), func(a *accountRow) { fits = which(a).add(t.now, period, limit) })
	if !fits {
		return fmt.Errorf("%w: a user may make %d %s: wait until %s", ErrLimit, limit, what, which(&a).Until.Format(time.RFC3339))
	}
	return nil
}

func isText(text string, maxBytes int) bool {
	return len(text) <= maxBytes && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

func checkName(name string) error {
	if !isText(name, maxNameBytes) {
		return fmt.Errorf("%w: a name has at most %d bytes, and no control characters", ErrBadRequest, maxNameBytes)
	}
	return nil
}

// memberName returns the name that the caller has chosen, or else as much of that in the token as fits.
func (c Caller) memberName(chosen string) string {
	return cmp.Or(chosen, strings.ToValidUTF8(c.Name[:min(len(c.Name), maxNameBytes)], ""))
}

func (c Caller) checkUser(user string) error {
	subject, isOfIssuer := strings.CutPrefix(user, c.Service.Issuer+":")
	isValid := isOfIssuer && subject != "" && isText(subject, maxSubjectBytes)
	if !isValid {
		return fmt.Errorf("%w: name a user as %s:SUBJECT, not as %.80q", ErrBadRequest, c.Service.Issuer, user)
	}
	return nil
}

package kv

import "context"

// Transactor is a Store with transactions on consistent tables.
type Transactor interface {
	// Txn checks the conditions and takes the steps of one branch, all at one moment or none.
	Txn(ctx context.Context, t Txn) (TxnResult, error)
}

// InteractiveTransactor is a Store with transactions in several parts.
type InteractiveTransactor interface {
	// Converse calls talk once, and commits what its parts have done unless it returns an error. It
	// returns the version of the writes, or that at which it has read if there were none. After
	// ErrConflict or ErrLocked nothing is written, and the caller may begin again.
	Converse(ctx context.Context, talk func(TxnPart) error) (version uint64, err error)
}

// TxnPart takes a Txn as a part of a larger transaction. It sees the parts before it; one that fails
// writes nothing, and its error is for talk to return: over HTTP no commit follows it. Its result has no version, and what the transaction has written has no context.
type TxnPart func(Txn) (TxnResult, error)

// Txn is a transaction as one request: Then if all conditions hold, otherwise Else.
type Txn struct {
	If         []Condition
	Then, Else []Step
}

// Condition holds if all hold of its fields that are not nil. It needs one of them.
type Condition struct {
	Table, Key string
	// Version is that of the key's last write, and 0 for an absent key.
	Version *uint64
	Exists  *bool
	Value   []byte
	// Min and Max bound the number at the key, of which an absent one has 0.
	Min, Max *int64
}

// Op says what a Step does.
type Op string

// What steps do.
const (
	OpGet    Op = "get"
	OpPut    Op = "put"
	OpDelete Op = "del"
	OpIncr   Op = "incr"
)

// Step is one verb on one key. It sees the steps before it.
type Step struct {
	Op         Op
	Table, Key string
	// Value is for OpPut, By for OpIncr, and TTL for both.
	Value []byte
	By    int64
	TTL   TTL
}

// TxnResult is the outcome of a Txn.
type TxnResult struct {
	// Succeeded says that the conditions held.
	Succeeded bool
	// Version is that of the writes, or that at which it has read if there were none.
	Version uint64
	// Entries has the key after each OpGet and OpIncr of the branch, in their order.
	Entries []Entry
}

// Package signup has the rules that an issuer needs if anyone can sign up.
//
// Limits for each user do not protect a node from someone who opens many accounts. So an account counts as new for some
// time after its first write, and new accounts must leave room for the others, which are established ([NewAccounts]). By
// default that applies only once an established account exists, so it does not limit a launch. A table can also have lower
// limits than its users have elsewhere ([TableLimits]).
//
// The rules come from the users file. Package spaces stores the age of each account, and package gateway refuses the writes.
package signup

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/units"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxPercent leaves established accounts something below quota.TightPercent.
	maxPercent = 50
	defaultAge = 7 * units.Day
)

// BlockedMessage is in the refusal of a blocked user's token, which has the same code as that of an expired one.
const BlockedMessage = "this account is blocked"

// Policy is a part of an issuer's entry in the users file. The zero Policy is the default.
type Policy struct {
	NewAccounts NewAccounts
	Tables      map[string]TableLimits
	// Blocked lists the users whose tokens are refused, as SUBJECT or ISSUER:SUBJECT.
	// It also works where no table of members is known, as at a read replica.
	Blocked []string
}

// NewAccounts limits all new accounts together.
type NewAccounts struct {
	// Percent is their share of the memory for data, and of the chunk store, also if nobody is established.
	// With 0 they have no fixed share, and a [Baseline] limits them.
	Percent int
	// Age is how long an account is new. Default 7 days.
	Age time.Duration
}

// Set parses one field.
func (n *NewAccounts) Set(name, value string) (err error) {
	switch name {
	case "percent":
		n.Percent, _ = strconv.Atoi(value)
		if n.Percent < 1 || n.Percent > maxPercent {
			return fmt.Errorf("percent is a number from 1 to %d", maxPercent)
		}
	case "age":
		n.Age, err = parseDuration(value)
	default:
		err = errors.New("unknown field; known here: percent, age")
	}
	return err
}

// Period returns how long an account is new.
func (n *NewAccounts) Period() time.Duration { return cmp.Or(n.Age, defaultAge) }

// HasFixedShare reports whether the operator has chosen a share.
func (n *NewAccounts) HasFixedShare() bool { return n.Percent > 0 }

// TableLimits bounds the writes of end users in one table, whatever their own limits are. Zero means no bound.
type TableLimits struct {
	// ValueBytes limits a value. StoredBytes limits a prefix, or all spaces of one account together.
	ValueBytes, StoredBytes int64
	// TTL is the longest time to live. A write that asks for more, or for none, gets this one.
	TTL time.Duration
}

// Set parses one field.
func (l *TableLimits) Set(name, value string) (err error) {
	switch name {
	case "value_bytes":
		l.ValueBytes, err = ParseSize(value)
	case "stored_bytes":
		l.StoredBytes, err = ParseSize(value)
	case "ttl":
		l.TTL, err = parseDuration(value)
	default:
		err = errors.New("unknown field; known here: value_bytes, stored_bytes, ttl")
	}
	return err
}

// ParseSize parses a limit in bytes.
func ParseSize(text string) (int64, error) {
	size, err := units.ParseBytes(text)
	if err == nil && size <= 0 {
		err = errors.New("a limit cannot be 0: give a size such as 16KiB")
	}
	return size, err
}

func parseDuration(text string) (time.Duration, error) {
	d, err := kv.TTL(text).Duration()
	if err != nil || d == kv.Forever {
		return 0, errors.New("bad duration: give one such as 90s, 12h or 7d")
	}
	return d, nil
}

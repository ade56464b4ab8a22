package redis

import (
	"fmt"
	"math"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/kv"
)

// timeUnit says how a command gives an expiry time.
type timeUnit uint8

const (
	noUnit timeUnit = iota
	seconds
	milliseconds
	unixSeconds
	unixMilliseconds
)

// unitOf returns the unit of an option of SET.
func unitOf(option []byte) timeUnit {
	for unit, name := range [...]string{seconds: "ex", milliseconds: "px", unixSeconds: "exat", unixMilliseconds: "pxat"} {
		if IsWord(option, name) {
			return timeUnit(unit)
		}
	}
	return noUnit
}

// scale returns the length of the unit and the time from which it counts, in milliseconds.
func (u timeUnit) scale(now int64) (length, origin int64) {
	if length = 1; u == seconds || u == unixSeconds {
		length = 1000
	}
	if u == seconds || u == milliseconds {
		origin = now
	}
	return length, origin
}

// toExpiry converts to Unix milliseconds, from 1 up to kv.MaxTTL after now.
func (tx *Tx) toExpiry(u timeUnit, n int64) (at int64, fits bool) {
	length, origin := u.scale(tx.now)
	tx.hasAbsoluteExpiry = tx.hasAbsoluteExpiry || u == unixSeconds || u == unixMilliseconds
	return max(min(n*length+origin, tx.now+kv.MaxTTL.Milliseconds()), 1), n >= math.MinInt64/length && n <= (math.MaxInt64-origin)/length
}

func ttl(unit timeUnit) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		length, origin := unit.scale(tx.now)
		switch it := tx.read(args[1]); {
		case !it.Exists():
			tx.out.Int(-2)
		case it.Expires == 0:
			tx.out.Int(-1)
		default:
			tx.out.Int((it.Expires - origin + length/2) / length)
		}
		return ""
	}
}

// expiryCondition holds the options of EXPIRE.
type expiryCondition struct{ nx, xx, gt, lt bool }

func parseExpiryCondition(args [][]byte) (c expiryCondition, _ Error) {
	for _, arg := range args {
		switch {
		case IsWord(arg, "nx"):
			c.nx = true
		case IsWord(arg, "xx"):
			c.xx = true
		case IsWord(arg, "gt"):
			c.gt = true
		case IsWord(arg, "lt"):
			c.lt = true
		default:
			return c, Error(fmt.Sprintf("ERR Unsupported option %.128s", arg))
		}
	}
	switch {
	case c.nx && (c.xx || c.gt || c.lt):
		return c, "ERR NX and XX, GT or LT options at the same time are not compatible"
	case c.gt && c.lt:
		return c, "ERR GT and LT options at the same time are not compatible"
	}
	return c, ""
}

func (c expiryCondition) allows(current, next int64) bool {
	if current == 0 {
		return !c.xx && !c.gt
	}
	return !c.nx && (!c.gt || next > current) && (!c.lt || next < current)
}

func expire(unit timeUnit) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		condition, err := parseExpiryCondition(args[3:])
		n, isInteger := resp.ParseInt(args[2])
		at, fits := tx.toExpiry(unit, n)
		switch {
		case err != "":
			return err
		case !isInteger:
			return ErrInteger
		case !fits:
			return errExpiry(args[0])
		}
		return tx.expireIf(args[1], at, condition)
	}
}

func persist(tx *Tx, args [][]byte) Error { return tx.expireIf(args[1], 0, expiryCondition{xx: true}) }

func (tx *Tx) expireIf(key []byte, at int64, condition expiryCondition) (err Error) {
	it := tx.read(key)
	applies := it.Exists() && condition.allows(it.Expires, at)
	if applies {
		err = tx.setExpiry(it, at)
	}
	if err == "" {
		tx.out.Flag(applies)
	}
	return err
}

// setExpiry changes the expiry time of a key that exists. A time in the past deletes it.
func (tx *Tx) setExpiry(it *item, at int64) Error {
	switch {
	case at != 0 && at <= tx.now:
		tx.remove(it)
	case it.IsUndecided:
		return errUndecided
	default:
		it.Expires, it.HasNewExpiry = at, true
		tx.changed(it)
	}
	return ""
}

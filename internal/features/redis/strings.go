package redis

import (
	"cmp"
	"math"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// readAs reads a key that must be of a kind, if it exists. A counter is a string.
func (tx *Tx) readAs(key []byte, kind value.Kind) (*item, Error) {
	it := tx.read(key)
	if it.Exists() && it.Kind != kind && (kind != value.String || !it.IsString()) {
		return nil, errWrongType
	}
	return it, ""
}

// readToChange is readAs for a write that builds on the value, and so would drop an undecided sibling.
func (tx *Tx) readToChange(key []byte, kind value.Kind) (*item, Error) {
	it, err := tx.readAs(key, kind)
	if err == "" && it.IsUndecided {
		return nil, errUndecided
	}
	return it, err
}

func (tx *Tx) stringOrNull(v *value.Value) {
	if v.IsString() {
		tx.bulk(v.Text())
	} else {
		tx.out.Null()
	}
}

func get(tx *Tx, args [][]byte) Error {
	it, err := tx.readAs(args[1], value.String)
	if err == "" {
		tx.stringOrNull(&it.Value)
	}
	return err
}

func mget(tx *Tx, args [][]byte) Error {
	tx.out.Array(len(args) - 1)
	for _, key := range args[1:] {
		tx.stringOrNull(&tx.read(key).Value)
	}
	return ""
}

func strlen(tx *Tx, args [][]byte) Error {
	it, err := tx.readAs(args[1], value.String)
	if err == "" {
		tx.out.Int(int64(len(it.Text())))
	}
	return err
}

func getRange(tx *Tx, args [][]byte) Error {
	first, isFirstValid := resp.ParseInt(args[2])
	last, isLastValid := resp.ParseInt(args[3])
	if !isFirstValid || !isLastValid {
		return ErrInteger
	}
	it, err := tx.readAs(args[1], value.String)
	if err != "" {
		return err
	}
	text := it.Text()
	if first < 0 && first > last {
		text = nil
	}
	position := func(i int64) int64 {
		if i < 0 {
			return max(i+int64(len(text)), 0)
		}
		return i
	}
	end := min(position(last), int64(len(text))-1) + 1
	tx.bulk(text[min(position(first), end):end])
	return ""
}

// stringOptions are the options of SET and GETEX.
type stringOptions struct {
	ifAbsent, ifPresent, returnsOld bool
	// hasTTLOption is KEEPTTL for SET, and PERSIST for GETEX.
	hasTTLOption bool
	unit         timeUnit
	expiry       []byte
}

func parseStringOptions(args [][]byte, flag string) (o stringOptions, isValid bool) {
	for ; len(args) > 0; args = args[1:] {
		switch word, unit := args[0], unitOf(args[0]); {
		case unit != noUnit && len(args) > 1 && (o.unit == noUnit || o.unit == unit):
			o.unit, o.expiry, args = unit, args[1], args[1:]
		case IsWord(word, "nx"):
			o.ifAbsent = true
		case IsWord(word, "xx"):
			o.ifPresent = true
		case IsWord(word, "get"):
			o.returnsOld = true
		case IsWord(word, flag):
			o.hasTTLOption = true
		default:
			return o, false
		}
	}
	return o, (!o.ifAbsent || !o.ifPresent) && (!o.hasTTLOption || o.unit == noUnit)
}

// expires returns the expiry time that the options give, or 0.
func (o stringOptions) expires(tx *Tx, command []byte) (int64, Error) {
	if o.unit == noUnit {
		return 0, ""
	}
	n, ok := resp.ParseInt(o.expiry)
	if !ok {
		return 0, ErrInteger
	}
	if at, fits := tx.toExpiry(o.unit, n); fits && n > 0 {
		return at, ""
	}
	return 0, errExpiry(command)
}

func set(tx *Tx, args [][]byte) Error {
	o, isValid := parseStringOptions(args[3:], "keepttl")
	if !isValid {
		return ErrSyntax
	}
	return tx.setString(args, args[2], o)
}

func setWithExpiry(unit timeUnit) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		return tx.setString(args, args[3], stringOptions{unit: unit, expiry: args[2]})
	}
}

func getSet(tx *Tx, args [][]byte) Error {
	return tx.setString(args, args[2], stringOptions{returnsOld: true})
}

func (tx *Tx) setString(args [][]byte, text []byte, o stringOptions) (err Error) {
	key, next := args[1], value.NewString(text)
	if next.Expires, err = o.expires(tx, args[0]); err == "" && o.returnsOld {
		err = get(tx, args)
	}
	if err != "" {
		return err
	}
	if (o.ifAbsent || o.ifPresent) && tx.read(key).Exists() != o.ifPresent {
		if !o.returnsOld {
			tx.out.Null()
		}
		return ""
	}
	keepsExpiry := o.hasTTLOption && tx.read(key).Exists()
	next.Expires = cmp.Or(next.Expires, tx.defaultExpiry)
	if keepsExpiry {
		next.Expires = tx.read(key).Expires
	}
	if next.ExpireAt(tx.now); !next.Exists() {
		next = value.Deleted()
	}
	it := tx.item(key)
	hasNewExpiry := it.HasNewExpiry || !keepsExpiry
	if o.ifAbsent {
		tx.create(it, next)
	} else {
		tx.set(it, next)
	}
	it.HasNewExpiry = hasNewExpiry
	if !o.returnsOld {
		tx.out.OK()
	}
	return ""
}

// create writes a key that does not exist. Rate limiters create theirs as 0 before they count. That is
// stored as a counter, because a SET would discard what the other side of a network split has counted.
func (tx *Tx) create(it *item, next value.Value) {
	if string(next.Text()) == "0" && !it.IsUndecided {
		it.Add(tx.authorOf(it), 0)
		it.Expires = next.Expires
		next = it.Value
	}
	tx.replace(it, next)
}

func setNX(tx *Tx, args [][]byte) Error {
	it := tx.read(args[1])
	tx.out.Flag(!it.Exists())
	if !it.Exists() {
		tx.create(it, tx.newString(args[2]))
	}
	return ""
}

func getDel(tx *Tx, args [][]byte) Error {
	err := get(tx, args)
	if err == "" {
		tx.delete(args[1])
	}
	return err
}

func getEx(tx *Tx, args [][]byte) Error {
	o, isValid := parseStringOptions(args[2:], "persist")
	if !isValid || o.ifAbsent || o.ifPresent || o.returnsOld {
		return ErrSyntax
	}
	it := tx.read(args[1])
	if !it.IsString() || o.unit == noUnit && (!o.hasTTLOption || it.Expires == 0) {
		return get(tx, args)
	}
	expires, err := o.expires(tx, args[0])
	text := it.Text()
	if err == "" {
		err = tx.setExpiry(it, expires)
	}
	if err == "" {
		tx.bulk(text)
	}
	return err
}

func mset(tx *Tx, args [][]byte) Error {
	if len(args)%2 == 0 {
		return ErrArity(string(args[0]))
	}
	tx.setAll(args[1:])
	tx.out.OK()
	return ""
}

func msetNX(tx *Tx, args [][]byte) Error {
	if len(args)%2 == 0 {
		return ErrArity(string(args[0]))
	}
	areAbsent := true
	for i := 1; i < len(args) && areAbsent; i += 2 {
		areAbsent = !tx.read(args[i]).Exists()
	}
	if tx.out.Flag(areAbsent); areAbsent {
		tx.setAll(args[1:])
	}
	return ""
}

func (tx *Tx) setAll(pairs [][]byte) {
	for ; len(pairs) > 0; pairs = pairs[2:] {
		tx.set(tx.item(pairs[0]), tx.newString(pairs[1]))
	}
}

func appendString(tx *Tx, args [][]byte) Error {
	it, err := tx.readToChange(args[1], value.String)
	if err == "" {
		it.Append(args[2])
		tx.changed(it)
		tx.out.Int(int64(it.Size()))
	}
	return err
}

// increment implements INCR, DECR, INCRBY and DECRBY.
func increment(sign int64) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		amount, ok := int64(1), true
		if len(args) > 2 {
			amount, ok = resp.ParseInt(args[2])
		}
		switch {
		case !ok:
			return ErrInteger
		case sign < 0 && amount == math.MinInt64:
			return "ERR decrement would overflow"
		}
		it, err := tx.readToChange(args[1], value.String)
		if err != "" {
			return err
		}
		if err = tx.add(&it.Value, tx.authorOf(it), sign*amount); err == "" {
			tx.changed(it)
		}
		return err
	}
}

// add increments a string or a field, and replies with the sum.
func (tx *Tx) add(v *value.Value, by value.Author, amount int64) Error {
	if _, isNumber := v.Number(); v.Exists() && !isNumber {
		return ErrInteger
	}
	sum, fits := v.Add(by, amount)
	if !fits {
		return errOverflow
	}
	tx.out.Int(sum)
	return ""
}

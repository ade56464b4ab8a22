package redis

import (
	"math/big"

	"github.com/kvnode/kvnode/internal/features/redis/value"
)

const errFloat Error = "ERR value is not a valid float"

func incrByFloat(tx *Tx, args [][]byte) Error {
	it, err := tx.readToChange(args[1], value.String)
	if err != "" {
		return err
	}
	before, amount := it.Float(), tx.parseFloat(args[2])
	if before == nil || amount == nil {
		return errFloat
	}
	if err = tx.addFloat(&it.Value, tx.authorOf(it), before, amount); err == "" {
		tx.changed(it)
	}
	return err
}

func hincrByFloat(tx *Tx, args [][]byte) Error {
	amount := tx.parseFloat(args[3])
	if amount == nil {
		return errFloat
	}
	if amount.IsInf() {
		return "ERR value is NaN or Infinity"
	}
	it, err := tx.readToChange(args[1], value.Hash)
	if err != "" {
		return err
	}
	field := it.Field(args[2])
	before := field.Float()
	if before == nil {
		return "ERR hash value is not a float"
	}
	if err = tx.addFloat(&field, tx.authorOf(it), before, amount); err == "" {
		tx.setField(it, value.Hash, args[2], field)
	}
	return err
}

// addFloat increments a string or a field, and replies with the sum.
func (tx *Tx) addFloat(v *value.Value, by value.Author, before, amount *big.Float) Error {
	sum := value.AddFloats(before, amount)
	if tx.mayBeLate = true; sum == nil {
		return "ERR increment would produce NaN or Infinity"
	}
	v.CountTo(by, sum)
	text := v.Text()
	tx.spend(floatByteWork * len(text))
	tx.bulk(text)
	return ""
}

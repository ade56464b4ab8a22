package redis

import (
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// collectionFunc is a command on a hash or set, which may not exist. args are those after the key.
type collectionFunc func(tx *Tx, it *item, args [][]byte)

func reading(kind value.Kind, run collectionFunc) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		it, err := tx.readAs(args[1], kind)
		if err == "" {
			run(tx, it, args[2:])
		}
		return err
	}
}

func changing(kind value.Kind, run collectionFunc) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		it, err := tx.readToChange(args[1], kind)
		if err == "" {
			run(tx, it, args[2:])
		}
		return err
	}
}

func hget(tx *Tx, it *item, names [][]byte) {
	tx.spend(lookupWork(len(names), it.Value))
	for _, name := range names {
		tx.stringOrNull(new(it.Field(name)))
	}
}

func hmget(tx *Tx, it *item, names [][]byte) {
	tx.out.Array(len(names))
	hget(tx, it, names)
}

func hstrlen(tx *Tx, it *item, names [][]byte) {
	tx.out.Int(int64(len(new(it.Field(names[0])).Text())))
}

func hgetAll(tx *Tx, it *item, _ [][]byte) {
	tx.out.Map(it.Len())
	for name, text := range it.Fields() {
		tx.bulk(name)
		tx.bulk(text)
	}
}

func hkeys(tx *Tx, it *item, _ [][]byte) {
	tx.out.Array(it.Len())
	for name := range it.Fields() {
		tx.bulk(name)
	}
}

func hvals(tx *Tx, it *item, _ [][]byte) {
	tx.out.Array(it.Len())
	for _, text := range it.Fields() {
		tx.bulk(text)
	}
}

func smembers(tx *Tx, it *item, _ [][]byte) {
	tx.out.Set(it.Len())
	for name := range it.Fields() {
		tx.bulk(name)
	}
}

func hasFields(tx *Tx, it *item, names [][]byte) {
	tx.spend(lookupWork(len(names), it.Value))
	for _, name := range names {
		tx.out.Flag(it.Field(name).Kind != value.Absent)
	}
}

func smisMember(tx *Tx, it *item, names [][]byte) {
	tx.out.Array(len(names))
	hasFields(tx, it, names)
}

func countFields(tx *Tx, it *item, _ [][]byte) { tx.out.Int(int64(it.Len())) }

// scanFields implements HSCAN and SSCAN, which return everything at once.
func scanFields(kind value.Kind) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		if _, err := ParseCursor(args[2]); err != "" {
			return err
		}
		it, err := tx.readAs(args[1], kind)
		var o ScanOptions
		if err == "" && it.Exists() {
			o, err = ParseScanOptions(args[3:], false)
		}
		if err == "" {
			tx.listMatching(it, o.Pattern)
		}
		return err
	}
}

func (tx *Tx) listMatching(it *item, pattern Pattern) {
	tx.spend(2*visitWork*it.Len() + it.Size()/BytesPerWork)
	tx.charge(it.Len())
	matches, n := make([]bool, 0, it.Len()), 0
	for name := range it.Fields() {
		isMatch := pattern.match(string(name), &tx.matchSteps)
		if tx.matchSteps > maxMatchSteps {
			tx.fail(limitError("the pattern takes too long to match: use a simpler one"))
			return
		}
		if matches = append(matches, isMatch); isMatch {
			n++
		}
	}
	if it.Kind == value.Hash {
		n *= 2
	}
	tx.out.Array(2)
	tx.out.Strings("0")
	tx.out.Array(n)
	for name, text := range it.Fields() {
		isMatch := matches[0]
		if matches = matches[1:]; !isMatch {
			continue
		}
		if tx.bulk(name); it.Kind == value.Hash {
			tx.bulk(text)
		}
	}
}

// setField also writes a field that has this value already, so that it survives a concurrent removal.
func (tx *Tx) setField(it *item, kind value.Kind, name []byte, field value.Value) (isNew bool) {
	tx.spend(fieldWork + len(name)/BytesPerWork)
	if tx.charge(fieldBytes + len(name)); tx.failure == nil {
		isNew = it.SetField(tx.authorOf(it), kind, name, field)
		tx.changed(it)
	}
	return isNew
}

// hset implements HSET and HMSET.
func hset(tx *Tx, args [][]byte) Error {
	if len(args)%2 == 1 {
		return ErrArity(string(args[0]))
	}
	it, err := tx.readToChange(args[1], value.Hash)
	if err != "" {
		return err
	}
	before := it.Len()
	for pairs := args[2:]; len(pairs) > 0; pairs = pairs[2:] {
		tx.setField(it, value.Hash, pairs[0], value.NewString(pairs[1]))
	}
	if IsWord(args[0], "hmset") {
		tx.out.OK()
	} else {
		tx.out.Int(int64(it.Len() - before))
	}
	return ""
}

func hsetNX(tx *Tx, it *item, args [][]byte) {
	field := it.Field(args[0])
	if tx.out.Flag(field.Kind == value.Absent); field.Kind != value.Absent {
		return
	}
	if string(args[1]) == "0" {
		field.Add(tx.authorOf(it), 0) // as in Tx.create
	} else {
		field = value.NewString(args[1])
	}
	tx.setField(it, value.Hash, args[0], field)
}

func hincrBy(tx *Tx, args [][]byte) Error {
	amount, ok := resp.ParseInt(args[3])
	if !ok {
		return ErrInteger
	}
	it, err := tx.readToChange(args[1], value.Hash)
	if err != "" {
		return err
	}
	field := it.Field(args[2])
	if err = tx.add(&field, tx.authorOf(it), amount); err == ErrInteger {
		return "ERR hash value is not an integer"
	}
	if err == "" {
		tx.setField(it, value.Hash, args[2], field)
	}
	return err
}

func sadd(tx *Tx, it *item, names [][]byte) {
	tx.out.Int(count(names, func(name []byte) bool { return tx.setField(it, value.Set, name, value.NewString(nil)) }))
}

// smove is an SREM and an SADD, except that WATCH does not notice a destination that has the member.
func smove(tx *Tx, args [][]byte) Error {
	if it := tx.read(args[1]); !it.Exists() && !it.IsUndecided {
		tx.out.Int(0)
		return ""
	}
	source, err := tx.readToChange(args[1], value.Set)
	if err != "" {
		return err
	}
	target, err := tx.readToChange(args[2], value.Set)
	if err != "" {
		return err
	}
	isMember := source.Field(args[3]).Kind != value.Absent
	if tx.out.Flag(isMember); isMember && source != target {
		source.RemoveField(args[3])
		tx.changed(source)
		if target.Field(args[3]).Kind == value.Absent {
			tx.setField(target, value.Set, args[3], value.NewString(nil))
		}
	}
	return ""
}

func removeFields(tx *Tx, it *item, names [][]byte) {
	if tx.charge(min(len(names), it.Len()) * fieldBytes); tx.failure != nil {
		return
	}
	tx.spend(lookupWork(len(names), it.Value))
	n := count(names, it.RemoveField)
	if tx.out.Int(n); n > 0 {
		tx.changed(it)
	}
}

package redis

// Unions, intersections and differences of sets.
//
// A command may name any number of sets, so they are loaded one at a time, and only the result is kept.

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// manyMembers is the number of members that a command visits before it starts to watch the time.
const manyMembers = 100_000

// setOperation returns the members of its result in byte order. An absent key is an empty set.
type setOperation func(tx *Tx, keys [][]byte) ([][]byte, Error)

func replying(operation setOperation) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		members, err := operation(tx, args[1:])
		if err == "" {
			tx.out.Set(len(members))
			for _, name := range members {
				tx.bulk(name)
			}
		}
		return err
	}
}

// storing replaces the destination as SET would, or deletes it if the result is empty.
func storing(operation setOperation) commandFunc {
	return func(tx *Tx, args [][]byte) Error {
		members, err := operation(tx, args[2:])
		if err != "" {
			return err
		}
		if tx.out.Int(int64(len(members))); len(members) == 0 {
			tx.delete(args[1])
			return ""
		}
		target := tx.read(args[1])
		tx.authorOf(target) // its timestamp depends on the value that is replaced
		tx.replace(target, value.Deleted())
		for i := 0; i < len(members) && tx.failure == nil; i++ {
			tx.setField(target, value.Set, members[i], value.NewString(nil))
		}
		return ""
	}
}

func union(tx *Tx, keys [][]byte) (members [][]byte, _ Error) {
	isMember, size, visited := map[string]bool{}, 0, 0
	for _, key := range keys {
		it, err := tx.readAs(key, value.Set)
		if err != "" || !tx.mayVisit(&visited, it.Len()) {
			return nil, err
		}
		tx.spend(visitWork*it.Len() + it.Size()/BytesPerWork)
		for name := range it.Fields() {
			if !isMember[string(name)] && tx.failure == nil {
				tx.charge(fieldBytes + 2*len(name))
				isMember[string(name)], members = true, append(members, bytes.Clone(name))
				size += resp.BulkSize(len(name))
			}
		}
		if size > MaxBytes {
			tx.fail(limitError("the union has more than 24 MiB: combine fewer sets"))
		}
	}
	tx.spend(fieldWork * len(members))
	slices.SortFunc(members, bytes.Compare)
	return members, ""
}

func intersection(tx *Tx, keys [][]byte) ([][]byte, Error) {
	var smallest value.Value
	var index int
	for i, key := range keys {
		it, err := tx.readAs(key, value.Set)
		if err != "" {
			return nil, err
		}
		if i == 0 || it.Len() < smallest.Len() {
			smallest, index = it.Value, i
		}
	}
	tx.countsReads = false // each key has been counted
	return tx.filter(smallest, true, keys[:index], keys[index+1:])
}

func difference(tx *Tx, keys [][]byte) ([][]byte, Error) {
	it, err := tx.readAs(keys[0], value.Set)
	if err != "" {
		return nil, err
	}
	return tx.filter(it.Value, false, keys[1:])
}

// filter returns the members of a set that are in all other sets, or that are in none.
func (tx *Tx) filter(set value.Value, isInAll bool, others ...[][]byte) ([][]byte, Error) {
	tx.spend(visitWork*set.Len() + set.Size()/BytesPerWork)
	if tx.charge(set.Len() * argumentBytes); tx.failure != nil {
		return nil, ""
	}
	members, visited := make([][]byte, 0, set.Len()), set.Len()
	for name := range set.Fields() {
		members = append(members, name)
	}
	for _, keys := range others {
		for _, key := range keys {
			it, err := tx.readAs(key, value.Set)
			if err != "" || !tx.mayVisit(&visited, len(members)) {
				return nil, err
			}
			tx.spend(lookupWork(len(members), it.Value) + min(set.Size(), it.Size())/(4*BytesPerWork))
			members = slices.DeleteFunc(members, func(name []byte) bool { return (it.Field(name).Kind != value.Absent) != isInAll })
		}
	}
	return members, ""
}

// mayVisit counts members that a command is about to visit, and reports whether it may continue.
func (tx *Tx) mayVisit(visited *int, more int) bool {
	tx.spend(visitWork * more)
	tx.mayBeLate = true
	if watchesTime := !tx.isInScript && *visited > manyMembers; watchesTime && tx.keyspace.Elapsed()-tx.startedAfter >= transactionTime {
		tx.fail(limitError("the command has run for more than a second: combine fewer sets"))
	}
	*visited += more
	return tx.failure == nil
}

// countedKeysOf returns the keys of a command whose first argument is their number.
func countedKeysOf(args [][]byte) ([][]byte, Error) {
	switch n, ok := resp.ParseInt(args[1]); {
	case !ok || n < 1:
		return nil, "ERR numkeys should be greater than 0"
	case n > int64(len(args)-2):
		return nil, "ERR Number of keys can't be greater than number of args"
	default:
		return args[2 : 2+n], ""
	}
}

func sinterCard(tx *Tx, args [][]byte) Error {
	keys, err := countedKeysOf(args)
	if err != "" {
		return err
	}
	var limit int64
	for options := args[2+len(keys):]; len(options) > 0; options = options[2:] {
		if len(options) == 1 || !IsWord(options[0], "limit") {
			return ErrSyntax
		}
		var ok bool
		if limit, ok = resp.ParseInt(options[1]); !ok || limit < 0 {
			return "ERR LIMIT can't be negative"
		}
	}
	members, err := intersection(tx, keys)
	if n := int64(len(members)); limit == 0 || n < limit {
		limit = n
	}
	if err == "" {
		tx.out.Int(limit)
	}
	return err
}

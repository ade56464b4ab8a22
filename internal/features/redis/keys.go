package redis

import (
	"bytes"

	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// Missing says where there may be acknowledged writes that a home node lacks. A DEL has to override them, so
// it is stored even if it finds no key.
type Missing uint32

// The places of such writes.
const (
	MissingNowhere Missing = iota
	// MissingAtUnreachable means at members that are down or cut off.
	MissingAtUnreachable
	// MissingAnywhere means at connected members too, because the home has not caught up with them.
	MissingAnywhere
)

// TypeName returns the reply of TYPE for a key of a kind.
func TypeName(kind value.Kind) string {
	return [...]string{value.String: "string", value.Counter: "string", value.Hash: "hash", value.Set: "set"}[kind]
}

func typeOf(tx *Tx, args [][]byte) Error {
	if it := tx.read(args[1]); it.Exists() {
		tx.out.Status(TypeName(it.Kind))
	} else {
		tx.out.Status("none")
	}
	return ""
}

func exists(tx *Tx, args [][]byte) Error {
	tx.out.Int(count(args[1:], func(key []byte) bool { return tx.read(key).Exists() }))
	return ""
}

func del(tx *Tx, args [][]byte) Error {
	tx.out.Int(count(args[1:], tx.delete))
	return ""
}

func (tx *Tx) delete(key []byte) (existed bool) {
	it := tx.read(key)
	existed = it.Exists()
	switch {
	case tx.Missing == MissingAnywhere:
		// The client may have read the key at its own node, although it has not arrived here.
		it.DeleteAllEarlier(tx.authorOf(it))
		tx.replace(it, it.Value)
	case existed || it.IsUndecided:
		tx.remove(it)
	case tx.Missing == MissingAtUnreachable:
		// The previous home may have acknowledged a SET of the key just before it crashed.
		it.DeleteUnseen(tx.authorOf(it))
		tx.replace(it, it.Value)
	}
	return existed
}

func rename(tx *Tx, args [][]byte) Error {
	err := tx.move(args[1], args[2])
	if err == "" {
		tx.out.OK()
	}
	return err
}

func renameNX(tx *Tx, args [][]byte) (err Error) {
	isTaken := tx.read(args[1]).Exists() && tx.read(args[2]).Exists()
	if !isTaken {
		err = tx.move(args[1], args[2])
	}
	if err == "" {
		tx.out.Flag(!isTaken)
	}
	return err
}

func (tx *Tx) move(from, to []byte) Error {
	switch source := tx.read(from); {
	case !source.Exists():
		return "ERR no such key"
	case source.IsUndecided:
		return errUndecided
	case !bytes.Equal(from, to):
		if source.Len() > 0 { // a string is not copied
			tx.spend(fieldWork*source.Len() + source.Size()/BytesPerWork)
		}
		if tx.charge(source.Len() * fieldBytes); tx.failure != nil {
			return ""
		}
		target := tx.read(to)
		tx.replace(target, source.Renamed(tx.authorOf(target)))
		tx.remove(source)
	}
	return ""
}

func watch(tx *Tx, args [][]byte) Error {
	for _, key := range args[1:] {
		tx.result.Watches = append(tx.result.Watches, Watch{Key: key, Version: tx.version(key)})
	}
	tx.out.OK()
	return ""
}

// unwatch has nothing to do in a transaction, which has checked its watches already.
func unwatch(tx *Tx, _ [][]byte) Error {
	tx.out.OK()
	return ""
}

// count calls do for each argument, and counts how often it returns true.
func count(args [][]byte, do func([]byte) bool) (n int64) {
	for _, arg := range args {
		if do(arg) {
			n++
		}
	}
	return n
}

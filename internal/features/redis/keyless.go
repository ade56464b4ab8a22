package redis

// The commands without keys that transactions and scripts may use.

import "strconv"

func ping(tx *Tx, args [][]byte) Error {
	switch len(args) {
	case 1:
		tx.out.Status("PONG")
	case 2:
		tx.bulk(args[1])
	default:
		return ErrArity("ping")
	}
	return ""
}

func echo(tx *Tx, args [][]byte) Error {
	tx.bulk(args[1])
	return ""
}

func currentTime(tx *Tx, _ [][]byte) Error {
	now := tx.now
	tx.out.Array(2)
	tx.out.Strings(strconv.FormatInt(now/1000, 10), strconv.FormatInt(now%1000*1000, 10))
	return ""
}

// role describes a master without replicas, since every node accepts writes.
func role(tx *Tx, _ [][]byte) Error {
	tx.out.Array(3)
	tx.out.Strings("master")
	tx.out.Int(0)
	tx.out.Array(0)
	return ""
}

package redis

// The commands without keys that transactions and scripts may use.

import (
	"fmt"
	"strconv"

	"github.com/kvnode/kvnode/kv"
)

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

func publish(tx *Tx, args [][]byte) Error {
	m := Message{Channel: args[1], Payload: args[2], ReplyAt: len(tx.out.Bytes)}
	switch {
	case !tx.batch.MayPublish:
		return `NOPERM the user lacks the role write on the table "pubsub"; 'kvnode user grant' gives it`
	case len(m.Channel) > kv.MaxKeyBytes:
		return Error(fmt.Sprintf("ERR a channel has at most %d bytes", kv.MaxKeyBytes))
	case tx.out == &tx.scriptReply:
		m.ReplyAt = -1
		tx.out.Int(0)
	}
	tx.result.Messages, tx.messageBytes = append(tx.result.Messages, m), tx.messageBytes+m.size()
	return ""
}

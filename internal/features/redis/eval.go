package redis

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/kv"
)

// splitScriptArguments returns KEYS and ARGV of an EVAL.
func splitScriptArguments(args [][]byte) (keys, argv [][]byte, _ Error) {
	switch n, ok := resp.ParseInt(args[2]); {
	case !ok:
		return nil, nil, ErrInteger
	case n > int64(len(args)-3):
		return nil, nil, "ERR Number of keys can't be greater than number of args"
	case n < 0:
		return nil, nil, "ERR Number of keys can't be negative"
	default:
		return args[3 : 3+n], args[3+n:], ""
	}
}

func eval(tx *Tx, args [][]byte) Error {
	keys, argv, err := splitScriptArguments(args)
	if err != "" {
		return err
	}
	if tx.Scripts == nil {
		return "ERR the table's home node cannot run scripts"
	}
	tx.out, tx.isInScript, tx.scriptWork = &tx.scriptReply, true, 0
	// If a command has failed, its error takes precedence.
	switch err := tx.Scripts.Run(&tx.replies, args[1], keys, argv, tx.Deadline, tx.callFromScript); {
	case errors.Is(err, context.DeadlineExceeded):
		tx.fail(err)
	case errors.Is(err, kv.ErrOverloaded):
		tx.fail(unavailableError(err.Error()))
	case err != nil:
		tx.fail(limitError(err.Error()))
	}
	tx.out, tx.isInScript, tx.mayBeLate = &tx.replies, false, true
	return ""
}

func (tx *Tx) callFromScript(args [][]byte) ([]byte, error) {
	tx.out.Bytes = tx.out.Bytes[:0]
	switch c := Lookup(args[0]); {
	case c == nil:
		tx.out.Error("ERR Unknown Redis command called from script")
	case !c.Accepts(len(args)):
		tx.out.Error("ERR Wrong number of args calling Redis command from script")
	case c.run == nil || c.Is(NoScript):
		tx.out.Error("ERR This Redis command is not allowed from script")
	default:
		tx.call(c, args)
	}
	return tx.out.Bytes, tx.failure
}

// missingScript answers an EVALSHA. If the receiving node has the script, it submits an EVAL instead.
func missingScript(_ *Tx, args [][]byte) Error {
	const digestLength = 40
	if _, _, err := splitScriptArguments(args); err != "" && len(args[1]) == digestLength {
		return err
	}
	return "NOSCRIPT No matching script. Please use EVAL."
}

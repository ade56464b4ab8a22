package main

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/command"
	"github.com/kvnode/kvnode/plugins/sdk/query"
)

func init() {
	command.Handle(func(c sdk.Call) ([]byte, error) { return function(c, "command ") })
	query.Handle(func(c sdk.Call) ([]byte, error) { return function(c, "query ") })
}

func function(c sdk.Call, kind string) ([]byte, error) {
	name, rest, _ := bytes.Cut(c.Arg, []byte(":"))
	switch string(name) {
	case "reply":
		return rest, nil
	case "refuse":
		return nil, errors.New(string(rest))
	case "echo":
		return dumpCall(c, kind), nil
	case "write":
		for _, r := range c.Records {
			change(r)
		}
		return dumpCall(c, kind), nil
	case "log":
		println(string(rest))
		return nil, nil
	case "trap":
		panic("as asked")
	}
	return nil, errors.New("unknown command")
}

// change does to a record what its key says.
func change(r *sdk.Record) {
	action, rest, _ := bytes.Cut(r.Key, []byte(":"))
	switch string(action) {
	case "set":
		r.Set(rest)
	case "append":
		r.Set(slices.Concat(r.Value, rest))
	case "delete":
		r.Delete()
	case "expire":
		digits, value, _ := bytes.Cut(rest, []byte(":"))
		if ttl, err := strconv.ParseUint(string(digits), 10, 64); err == nil {
			r.SetWithTTL(value, ttl)
		}
	}
}

func dumpCall(c sdk.Call, kind string) []byte {
	out := blob([]byte(kind), c.Arg)
	out = strconv.AppendUint(append(out, "\nnow "...), c.Now, 10)
	out = strconv.AppendUint(append(out, "\nseed "...), c.Seed, 10)
	for _, r := range c.Records {
		absent := "\nvalue 0 "
		if r.Absent {
			absent = "\nvalue 1 "
		}
		out = append(blob(append(out, "\nkey "...), r.Key), absent...)
		out = blob(append(strconv.AppendUint(out, r.TTLMillis, 10), ' '), r.Value)
	}
	return append(out, '\n')
}

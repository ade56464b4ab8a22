package abitest

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/plugins/abi"
)

// functionCase is one call of the probe's command or query, and the expected answer.
type functionCase struct {
	name string
	in   functions.Input
	want answer
	// logs is what has to arrive in the log.
	logs string
}

// functionCases returns the cases of one function, in the order of the report.
func functionCases(kind functions.Kind) []functionCase {
	all := append(answerCases(), inputCases(kind)...)
	if kind == functions.Command {
		return append(all, writeCases()...)
	}
	return append(all, functionCase{name: "write: is a trap or a refusal", in: call("write", stored("delete", "a")), want: answer{end: failed}})
}

// call is an input with the given records, or else with one.
func call(arg string, records ...functions.Record) functions.Input {
	if len(records) == 0 {
		records = append(records, stored("k", "v"))
	}
	return functions.Input{Arg: []byte(arg), Now: time.UnixMilli(1_790_000_000_123), Seed: 7, Records: records}
}

func stored(key, value string) functions.Record {
	return functions.Record{Key: key, Value: []byte(value)}
}

func absent(key string) functions.Record { return functions.Record{Key: key, IsAbsent: true} }

func expiring(key string, millis uint64) functions.Record {
	return functions.Record{Key: key, Value: []byte("v"), TTL: time.Duration(millis) * time.Millisecond}
}

// answerCases ask for each way to end a call.
func answerCases() []functionCase {
	reply := func(name, text string) functionCase {
		return functionCase{name: "reply: " + name, in: call("reply:" + text), want: answer{text: []byte(text)}}
	}
	refuse := func(name, arg, reason string) functionCase {
		return functionCase{name: "refuse: " + name, in: call(arg), want: answer{end: refused, text: []byte(reason)}}
	}
	return []functionCase{
		reply("text", "plum"), reply("nothing", ""), reply("every byte", string(everyByte())),
		refuse("text", "refuse:sold out", "sold out"), refuse("UTF-8", "refuse:käse 🧀", "käse 🧀"),
		refuse("unknown command", "dance", "unknown command"), refuse("an empty argument", "", "unknown command"),
		{name: "log", in: call("log:pears are out"), logs: "pears are out"},
		{name: "trap", in: call("trap"), want: answer{end: trapped}},
		reply("after a trap", "plum"),
	}
}

// inputCases have inputs of all kinds, which come back as text.
func inputCases(kind functions.Kind) []functionCase {
	echo := func(name string, in functions.Input) functionCase {
		return functionCase{name: "echo: " + name, in: in, want: answer{text: dumpCall(kind, in)}}
	}
	var many []functions.Record
	for n := range 64 {
		many = append(many, stored(strconv.Itoa(n*n), string(everyByte()[:n])))
	}
	numbers := call("echo")
	numbers.Now, numbers.Seed = time.UnixMilli(int64(abi.MaxExpires)), math.MaxUint64-1
	return []functionCase{
		echo("one key", call("echo")),
		echo("binary argument and value", call("echo:"+string(everyByte()), stored("käse", string(everyByte())))),
		echo("an absent key and an empty value", call("echo", absent("a"), stored("b", ""))),
		echo("keys that expire", call("echo", expiring("a", 1), expiring("b", 1<<32), expiring("c", abi.MaxTTL))),
		echo("a large time and seed", numbers),
		echo("64 keys with values of every alignment", call("echo", many...)),
		echo("an argument of 128 KiB", call("echo:"+pattern(128<<10))),
		echo("a value of almost a MiB", call("echo", stored("k", pattern(1<<20-1024)))),
		echo("a small frame after a large one", call("echo:after")),
	}
}

// pattern returns n bytes that differ from their neighbours.
func pattern(n int) string { return string(bytes.Repeat(everyByte()[:251], n/251+1)[:n]) }

// change is a record whose key is an instruction for the probe, and the write that it asks for.
type change struct {
	record functions.Record
	write  functions.Write
}

// writeCases ask for each action.
func writeCases() []functionCase {
	set := func(r functions.Record, value string) change {
		return change{r, functions.Write{Action: functions.Set, Value: []byte(value)}}
	}
	expire := func(millis uint64) change {
		w := functions.Write{Action: functions.SetWithTTL, Value: []byte("new"), TTL: time.Duration(millis) * time.Millisecond}
		return change{expiring(fmt.Sprintf("expire:%d:new", millis), 500), w}
	}
	remove := func(r functions.Record) change { return change{r, functions.Write{Action: functions.Delete}} }
	var many []change
	for n := range 64 {
		suffix := strconv.Itoa(n)
		many = append(many, set(stored("append:"+suffix, pattern(n)), pattern(n)+suffix))
	}
	return []functionCase{
		write("set", set(stored("set:new", "old"), "new")),
		write("set an absent key", set(absent("set:new"), "new")),
		write("set an empty value", set(stored("set:", "old"), "")),
		write("set a key that expires", set(expiring("set:new", 500), "new")),
		write("set with a time to live", expire(1), expire(1<<32+1), expire(abi.MaxTTL)),
		write("set with no expiry", expire(0)),
		write("delete", remove(expiring("delete", 500)), remove(absent("delete:again"))),
		write("keep some keys", change{record: expiring("keep", 500)}, set(absent("set:new"), "new"), change{record: absent("keep:too")}),
		write("64 new values", many...),
		write("a value of 128 KiB", set(stored("append:!", pattern(128<<10)), pattern(128<<10)+"!")),
	}
}

// write is a case that changes keys, and replies with the dump of the call as it is afterwards.
func write(name string, changes ...change) functionCase {
	var before, after []functions.Record
	var writes []functions.Write
	for _, c := range changes {
		r := c.record
		switch c.write.Action {
		case functions.Keep:
		case functions.Set:
			r = functions.Record{Key: r.Key, Value: c.write.Value, TTL: r.TTL}
		case functions.SetWithTTL:
			r = functions.Record{Key: r.Key, Value: c.write.Value, TTL: c.write.TTL}
		case functions.Delete:
			r = absent(r.Key)
		}
		before, after, writes = append(before, c.record), append(after, r), append(writes, c.write)
	}
	want := answer{text: dumpCall(functions.Command, call("write", after...)), writes: writes}
	return functionCase{name: "write: " + name, in: call("write", before...), want: want}
}

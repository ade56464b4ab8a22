package sdk

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/plugins/abi"
)

var (
	errNoFunction  = errors.New("the module has no function: call command.Handle or query.Handle in an init function")
	errQueryWrites = errors.New("a query changed a key, which only a command may do")
)

// Function is a command or a query. An error refuses the call: the caller sees its text, and
// nothing is written. A function may run more than once for one call, but only the last run has any
// effect.
type Function func(Call) (reply []byte, err error)

// Call is a function's input. Its slices are valid during the call.
type Call struct {
	// Arg is the caller's argument.
	Arg []byte
	// Records are the keys of the call, from 1 to 64, in the caller's order.
	Records []*Record
	// Now is the time in Unix milliseconds. It can step back between calls.
	Now uint64
	// Seed is random for each run.
	Seed uint64
}

// Record is one key of a call. A command changes it with Set, SetWithTTL or Delete, of which the
// last counts. These update the fields, but assigning to a field stores nothing.
type Record struct {
	Key, Value []byte
	// Absent means that the key does not exist, which is different from an empty value.
	Absent bool
	// TTLMillis is the time left until the key expires, or 0 if it never does.
	TTLMillis uint64

	write abi.Write
}

// Set stores a value, which the node copies when the command returns. An existing key keeps its
// expiry time, and a new one gets the table's time to live.
func (r *Record) Set(value []byte) {
	r.Value, r.Absent = value, false
	r.write = abi.Write{Action: abi.ActionSet, Value: value}
}

// SetWithTTL stores a value that expires after ttlMillis milliseconds, or never if that is 0. More
// than 100 years is a trap.
func (r *Record) SetWithTTL(value []byte, ttlMillis uint64) {
	r.Value, r.Absent, r.TTLMillis = value, false, ttlMillis
	r.write = abi.Write{Action: abi.ActionSetWithTTL, Value: value, TTL: ttlMillis}
}

// Delete removes the key.
func (r *Record) Delete() {
	r.Value, r.Absent, r.TTLMillis = nil, true, 0
	r.write = abi.Write{Action: abi.ActionDelete}
}

// NewCall makes a call for a test. It has no keys yet, its time is 0 and its seed 1.
func NewCall(arg string) Call { return Call{Arg: []byte(arg), Seed: 1} }

// WithKey returns c with one more key, which never expires. It is for tests.
func (c Call) WithKey(key, value string) Call {
	c.Records = append(slices.Clip(c.Records), &Record{Key: []byte(key), Value: []byte(value)})
	return c
}

// WithAbsentKey returns c with one more key, which does not exist. It is for tests.
func (c Call) WithAbsentKey(key string) Call {
	c.Records = append(slices.Clip(c.Records), &Record{Key: []byte(key), Absent: true})
	return c
}

// Result is the outcome of a function in a test.
type Result struct {
	Reply []byte
	// Refusal is the error that the function returned.
	Refusal error
	// Records are the keys after the call. They can be the Records of the next call.
	Records []*Record
}

// String formats the result: refuse "...", or the reply and then the changes, as in
//
//	reply "ok"; set "a" "1"; set "b" "2" ttl 500; delete "c"
func (r Result) String() string {
	if r.Refusal != nil {
		return "refuse " + strconv.Quote(r.Refusal.Error())
	}
	text := []byte("reply " + strconv.Quote(string(r.Reply)))
	for _, record := range r.Records {
		key, value := strconv.Quote(string(record.Key)), strconv.Quote(string(record.write.Value))
		switch record.write.Action {
		case abi.ActionKeep:
		case abi.ActionSet:
			text = append(text, "; set "+key+" "+value...)
		case abi.ActionSetWithTTL:
			text = append(text, "; set "+key+" "+value+" ttl "+strconv.FormatUint(record.write.TTL, 10)...)
		case abi.ActionDelete:
			text = append(text, "; delete "+key...)
		}
	}
	return string(text)
}

// RunCommand calls f the way a node does, for a test, and leaves c unchanged. It returns an error
// for an answer that a node would treat as a trap.
func RunCommand(f Function, c Call) (Result, error) {
	result := Result{Records: cloneRecords(c.Records)}
	c.Records = cloneRecords(c.Records)
	c.Arg = bytes.Clone(c.Arg)
	reply, writes, refusal := invoke(f, c)
	if refusal != nil {
		result.Refusal = refusal
		return result, nil //nolint:nilerr // a refusal is a result
	}
	for i, w := range writes {
		switch r := result.Records[i]; w.Action {
		case abi.ActionKeep:
		case abi.ActionSet:
			r.Set(w.Value)
		case abi.ActionSetWithTTL:
			r.SetWithTTL(w.Value, w.TTL)
		case abi.ActionDelete:
			r.Delete()
		}
		if w.TTL > abi.MaxTTL {
			return Result{}, abi.ErrTTL
		}
	}
	result.Reply = reply
	return result, nil
}

// RunQuery is RunCommand for a query, which must not change a key.
func RunQuery(f Function, c Call) (Result, error) {
	result, err := RunCommand(f, c)
	if slices.ContainsFunc(result.Records, func(r *Record) bool { return r.write.Action != abi.ActionKeep }) {
		return Result{}, errQueryWrites
	}
	return result, err
}

// cloneRecords copies records without their changes.
func cloneRecords(records []*Record) []*Record {
	clones := make([]*Record, len(records))
	for i, r := range records {
		clones[i] = &Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Absent: r.Absent, TTLMillis: r.TTLMillis}
	}
	return clones
}

// invoke calls f, and returns its reply and what it did to each of c's records.
func invoke(f Function, c Call) (reply []byte, writes []abi.Write, err error) {
	if f == nil {
		return nil, nil, errNoFunction
	}
	// The function may reorder its slice, for example by sorting it.
	records := slices.Clone(c.Records)
	if reply, err = f(c); err != nil {
		return nil, nil, err
	}
	writes = make([]abi.Write, len(records))
	for i, r := range records {
		writes[i] = r.write
	}
	return reply, writes, nil
}

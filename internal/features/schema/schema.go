// Package schema checks the values that clients write against the JSON Schema of a table.
//
// A value must first be JSON that the handler json-merge can read (document.go). The schema true asks for no
// more. Any other is evaluated by github.com/santhosh-tekuri/jsonschema, which has no limits of its own, so this
// package bounds the value's size and numbers, and counts the validator's steps (meter.go).
//
// Valid edits can merge into an invalid value, and a schema can change. A client must still be able to edit such
// a value. So a violation is tolerated if the value that the node shows has it too, with equal content at its
// place (violation.go).
//
// The package does no I/O, and reads no clock.
package schema

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxChecks bounds the concurrent checks against one schema. Each has its own compiled copy, which counts its steps.
	maxChecks = 4
	// largeBytes is the size from which values are checked one at a time, since a decoded value is many times larger.
	largeBytes = 256 << 10

	// These estimate the processor time of measuring a text, of decoding it, and of a step of the validator.
	timePerMeasuredByte                     = 5 * time.Nanosecond
	timePerDecodedByte, timePerDecodedValue = 10 * time.Nanosecond, 300 * time.Nanosecond
	timePerStep                             = time.Microsecond / 3
)

// Schema is a table's schema. It is compiled when it is first needed, and is safe for concurrent use.
type Schema struct {
	text string
	// idle has the validators that are not in use. Those that have not been compiled yet are nil.
	idle  chan *validator
	large sync.Mutex
}

// New returns the schema with a text, or nil if the text is empty.
func New(text string) *Schema {
	if text == "" {
		return nil
	}
	s := &Schema{text: text, idle: make(chan *validator, maxChecks)}
	for range maxChecks {
		s.idle <- nil
	}
	return s
}

// Verify returns kv.ErrBadOption unless a table can have the schema. An empty text and kv.NoSchema mean none.
func Verify(text string) error {
	if text == "" || text == kv.NoSchema {
		return nil
	}
	if _, err := compile(text); err != nil {
		return fmt.Errorf("%w: schema: %w", kv.ErrBadOption, err)
	}
	return nil
}

// Text returns the text that was given to New. It is empty for a nil schema.
func (s *Schema) Text() string {
	if s == nil {
		return ""
	}
	return s.text
}

// HasRules reports whether the schema, which may be nil, asks for more than JSON.
func (s *Schema) HasRules() bool { return s != nil && s.text != kv.AnyJSON }

// MemoryFor estimates the memory for checking a value, which is decoded for that. The schema may be nil.
func (s *Schema) MemoryFor(value []byte) int64 {
	const copies, bytesPerValue, bytesPerObject = 3, 56, 320
	if !s.HasRules() {
		return 0
	}
	numValues := min(bytes.Count(value, []byte(","))+bytes.Count(value, []byte("[")), maxValues)
	numObjects := min(bytes.Count(value, []byte("{")), maxValues)
	return int64(copies*len(value) + bytesPerValue*numValues + bytesPerObject*numObjects)
}

// Shown returns the value that readers get for a key, and whether there is one. It is called at most once, and
// only for a value that is not valid.
type Shown func() (value []byte, exists bool)

// Options adapt a check to a table, and to a client that is not trusted.
type Options struct {
	// MergeRules is the table's configuration of json-merge. The runs beside its prose are not checked.
	MergeRules string
	// NeedsUTF8 refuses other encodings, which browsers cannot read, unless the shown value has one too. It also
	// applies with a nil Schema. With any other, it likewise refuses the numbers that Python cannot read.
	NeedsUTF8 bool
	// Charge, unless it is nil, is told of the processor time of the check: before each text is read, and after it has
	// been evaluated. The time is computed from bytes and steps, so it includes no wait for other checks.
	Charge func(time.Duration)

	ignoresBounds bool
}

func (o Options) charge(n int, each time.Duration) {
	if o.Charge != nil {
		o.Charge(time.Duration(n) * each)
	}
}

func (o Options) withoutRuns(text []byte) []byte {
	if o.MergeRules == "" || !textruns.MayHave(text) {
		return text
	}
	return textruns.Parse(o.MergeRules).Strip(text)
}

// Check returns kv.ErrInvalidValue unless a client may write the value to the key.
func (s *Schema) Check(key string, value []byte, shown Shown) error {
	return s.CheckWith(key, value, shown, Options{})
}

// CheckWith is Check with options.
func (s *Schema) CheckWith(key string, value []byte, shown Shown, o Options) error {
	return s.checkWritten(key, s.scan(value), shown, o)
}

// CheckEdit is CheckWith and then CheckBase, in one scan. With a nil schema, it accepts any base.
func (s *Schema) CheckEdit(key string, value, base []byte, shown Shown, o Options) error {
	if s == nil {
		return s.CheckWith(key, value, shown, o)
	}
	scanned, areBothValid := scanEdit(value, base)
	if err := s.checkWritten(key, scanned, shown, o); err != nil || areBothValid {
		return err
	}
	return CheckBase(key, base, shown)
}

// scan skips the values of a table without a schema, which need not be JSON.
func (s *Schema) scan(value []byte) scannedText {
	if s == nil {
		return scannedText{text: value}
	}
	return scan(value)
}

func (s *Schema) checkWritten(key string, value scannedText, shown Shown, o Options) error {
	if err := s.check(value, shown, o); err != nil {
		return fmt.Errorf("%w for key %.64q: %w", kv.ErrInvalidValue, key, err)
	}
	return nil
}

// CheckMerged says what is wrong with the result of a merge, if anything. It ignores the bounds on numbers, which
// two honest sales of the last seat also exceed. The advice is left to the caller, since no client has this value.
func (s *Schema) CheckMerged(result []byte, shown Shown, o Options) error {
	o.ignoresBounds = true
	err := s.check(s.scan(result), shown, o)
	if advised, ok := errors.AsType[*advisedError](err); ok {
		return advised.cause
	}
	return err
}

// IsViolation reports whether a check has failed only because its value, which is readable JSON, breaks a rule.
func IsViolation(err error) bool { return errors.As(err, new(*violation)) }

// advisedError adds what the client of a value can do about it.
type advisedError struct {
	cause  error
	advice string
}

func (e *advisedError) Error() string { return e.cause.Error() + ": " + e.advice }
func (e *advisedError) Unwrap() error { return e.cause }

func (s *Schema) check(value scannedText, shown Shown, o Options) error {
	isMisencoded := o.NeedsUTF8 && !value.isUTF8()
	err := s.evaluate(value, nil, o)
	isUnparsable := o.NeedsUTF8 && s != nil && value.hasLongInteger()
	if isReadable := !isMisencoded && !isUnparsable; err == nil && isReadable {
		return nil
	}
	// shown may run a handler or wait for a member, so no validator is held meanwhile.
	switch old, exists := shown(); {
	case isMisencoded && utf8.Valid(old):
		return &advisedError{errors.New("the value is not UTF-8"), "convert it to that encoding"}
	case isUnparsable && !hasLongInteger(old):
		return &advisedError{fmt.Errorf("a number has more than %d digits", maxIntegerDigits), "store it as a string"}
	case !exists:
	case bytes.Equal(old, value.text):
		return nil
	case IsViolation(err):
		return s.evaluateAgainst(value, old, o)
	}
	return err
}

// evaluateAgainst is evaluate for a key that exists.
func (s *Schema) evaluateAgainst(value scannedText, shown []byte, o Options) error {
	data := o.withoutRuns(shown)
	err := s.evaluate(value, data, o)
	// A program that knows no runs sets a string to null. Its runs are now data, but they are unchanged.
	if hasRuns := len(data) < len(shown); err != nil && hasRuns && s.evaluate(value, shown, o) == nil {
		return nil
	}
	return err
}

// CheckBase returns kv.ErrInvalidValue unless the base that a client has sent is JSON, or is what the node shows.
// The exception lets a client repair a value that was stored before the table had a schema.
func CheckBase(key string, base []byte, shown Shown) error {
	_, err := measure(base)
	if err == nil {
		return nil
	}
	if old, exists := shown(); exists && bytes.Equal(old, base) {
		return nil
	}
	return fmt.Errorf("%w for key %.64q: the base %w: read the key again, and edit that value", kv.ErrInvalidValue, key, err)
}

// evaluate returns the first violation of a value that shown does not have. shown is nil if nothing is tolerated.
func (s *Schema) evaluate(value scannedText, shown []byte, o Options) error {
	if s == nil {
		return nil
	}
	o.charge(len(value.text)+len(shown), timePerMeasuredByte)
	if !value.isValid {
		return &advisedError{fmt.Errorf("the value %w", explainInvalid(value.text)), "send one whole JSON document"}
	}
	if !s.HasRules() {
		return nil
	}
	if len(value.text)+len(shown) > largeBytes {
		s.large.Lock()
		defer s.large.Unlock()
	}
	v := <-s.idle
	defer func() { s.idle <- v }()
	if v == nil {
		var err error
		if v, err = compile(s.text); err != nil {
			return fmt.Errorf("this release cannot use the table's schema, so replace it with 'kvnode table alter': %w", err)
		}
	}
	found, err := v.examine(o.withoutRuns(value.text), value.summary, o)
	if err != nil || len(found.violations) == 0 {
		return err
	}
	return v.explain(found.firstNew(v.examineShown(shown, o)))
}

package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
)

const (
	// maxDepth is the limit of json-merge on the nesting of arrays and objects.
	maxDepth = 100
	// maxValues bounds the memory of a decoded document. It counts members and elements at all levels.
	maxValues = 500_000
	// maxDigits bounds a number's significant digits and its decimal exponent. Every double fits. The validator
	// computes with exact fractions, so it would need a gigabyte for 1e999999999.
	maxDigits = 400

	byteOrderMark = "\ufeff"
)

// scannedText is a text with the result of its only scan. It is valid if json-merge can read it: RFC 8259 after an
// optional byte order mark, with at most maxDepth levels. Like json-merge, that allows strings which are not UTF-8.
type scannedText struct {
	text    []byte
	isValid bool
	summary jsonscan.Summary
}

func scan(text []byte) scannedText {
	summary, isValid := jsonscan.Scan(withoutByteOrderMark(text), maxDepth)
	return scannedText{text: text, isValid: isValid, summary: summary}
}

// scanEdit scans a value, and those parts of its base that differ from it.
func scanEdit(value, base []byte) (_ scannedText, areBothValid bool) {
	compared := jsonscan.Compare(withoutByteOrderMark(base), withoutByteOrderMark(value), maxDepth)
	return scannedText{text: value, isValid: compared.IsValid, summary: compared.Summary}, compared.AreBothValid
}

func withoutByteOrderMark(text []byte) []byte { return bytes.TrimPrefix(text, []byte(byteOrderMark)) }

func (t scannedText) isUTF8() bool {
	if t.isValid {
		return !t.summary.HasInvalidUTF8
	}
	return utf8.Valid(t.text)
}

func (t scannedText) hasLongInteger() bool {
	if t.isValid {
		return t.summary.MaxDigits > maxIntegerDigits
	}
	return hasLongInteger(t.text)
}

// measure returns an error unless a text is valid. The error's text lacks its subject.
func measure(text []byte) (jsonscan.Summary, error) {
	if t := scan(text); t.isValid {
		return t.summary, nil
	}
	return jsonscan.Summary{}, explainInvalid(text)
}

// explainInvalid says what is wrong with a text that is not valid. The error's text lacks its subject.
func explainInvalid(text []byte) error {
	start := len(text) - len(withoutByteOrderMark(text))
	for i, depth := start, 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = jsonscan.EndOfString(text, i) - 1
		case '[', '{':
			if depth++; depth > maxDepth {
				return fmt.Errorf("has more than %d levels, at byte %d", maxDepth, i)
			}
		case ']', '}':
			depth--
		}
	}
	err := json.Unmarshal(text[start:], new(struct{})) // it stops at the syntax, before it decodes anything
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("is not JSON, at byte %d (%w)", start+int(syntax.Offset), err)
	}
	return fmt.Errorf("is not JSON (%w)", err)
}

// document is decoded JSON whose numbers are canonical, so that equal values are deeply equal.
type document struct {
	root any
	// widest is the most digits that a number has when it is written without an exponent.
	widest int
	// outOfRange has the numbers beyond maxDigits. In root, 0 stands in for each.
	outOfRange []*violation
}

// maxOutOfRange bounds document.outOfRange.
const maxOutOfRange = 1000

var (
	errTooManyValues  = fmt.Errorf("it has more than %d members and elements, which is too many to check: split it into several keys", maxValues)
	errTooManyNumbers = fmt.Errorf("it has many numbers with more than %d digits, which cannot be checked: store them as strings", maxDigits)
)

// decode decodes a text that measure has accepted.
func decode(text []byte, size jsonscan.Summary) (*document, error) {
	if size.NumValues > maxValues {
		return nil, errTooManyValues
	}
	var d document
	decoder := json.NewDecoder(bytes.NewReader(withoutByteOrderMark(text)))
	decoder.UseNumber()
	if err := decoder.Decode(&d.root); err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	if d.root = d.canonical(d.root, make([]string, 0, size.Depth)); len(d.outOfRange) > maxOutOfRange {
		return nil, errTooManyNumbers
	}
	return &d, nil
}

// canonical rewrites the numbers in the value at a place.
func (d *document) canonical(value any, place []string) any {
	switch v := value.(type) {
	case map[string]any:
		for name, member := range v {
			v[name] = d.canonical(member, append(place, name))
		}
	case []any:
		for i := range v {
			v[i] = d.canonical(v[i], append(place, strconv.Itoa(i)))
		}
	case json.Number:
		number, width, isInRange := canonicalNumber(string(v))
		if !isInRange && len(d.outOfRange) <= maxOutOfRange {
			d.outOfRange = append(d.outOfRange, &violation{place: append([]string(nil), place...), number: v})
		}
		d.widest = max(d.widest, width)
		return number
	}
	return value
}

// canonicalNumber returns a number as its significant digits and an exponent, such as 15e-1 for 1.50.
func canonicalNumber(text string) (_ json.Number, width int, isInRange bool) {
	unsigned := strings.TrimPrefix(text, "-")
	sign, mantissa, power := text[:len(text)-len(unsigned)], unsigned, "0"
	if i := strings.IndexAny(unsigned, "eE"); i >= 0 {
		mantissa, power = unsigned[:i], unsigned[i+1:]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	padded := strings.TrimLeft(whole+fraction, "0")
	digits := strings.TrimRight(padded, "0")
	if digits == "" {
		return "0", 1, true
	}
	exponent, err := strconv.ParseInt(power, 10, 32)
	exponent += int64(len(padded) - len(digits) - len(fraction))
	distance := max(exponent, -exponent)
	if err != nil || max(int64(len(digits)), distance) > maxDigits {
		return "0", 1, false
	}
	if exponent != 0 {
		return json.Number(sign + digits + "e" + strconv.FormatInt(exponent, 10)), len(digits) + int(distance), true
	}
	return json.Number(sign + digits), len(digits), true
}

// valueAt returns the value at a place, and whether there is one.
func valueAt(value any, place []string) (_ any, exists bool) {
	for _, token := range place {
		switch v := value.(type) {
		case map[string]any:
			if value, exists = v[token]; !exists {
				return nil, false
			}
		case []any:
			i, err := strconv.Atoi(token)
			if err != nil || uint(i) >= uint(len(v)) {
				return nil, false
			}
			value = v[i]
		default:
			return nil, false
		}
	}
	return value, true
}

// pointer returns a place as a JSON Pointer (RFC 6901).
func pointer(place []string) string {
	var text strings.Builder
	for _, token := range place {
		text.WriteString("/" + strings.ReplaceAll(strings.ReplaceAll(token, "~", "~0"), "/", "~1"))
	}
	return text.String()
}

// maxIntegerDigits is the length beyond which Python's parser raises an error.
const maxIntegerDigits = 4300

// hasLongInteger reports whether a text, which need not be valid, has more than maxIntegerDigits in a row outside its strings.
func hasLongInteger(text []byte) bool {
	if len(text) <= maxIntegerDigits {
		return false
	}
	digits, isInString := 0, false
	for i := 0; i < len(text) && digits <= maxIntegerDigits; i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			isInString = !isInString
		case !isInString && c-'0' <= 9:
			digits++
		default:
			digits = 0
		}
	}
	return digits > maxIntegerDigits
}

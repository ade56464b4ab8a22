// Package rawjson reads and edits JSON as text, for the packages rules and writes. encoding/json alone would round
// numbers, drop unknown members, and take "PAID" for "paid".
//
// Every text here is valid JSON without white space around it, or empty for a value that is absent.
package rawjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Child is a member of an object, or an element of an array, whose Name is its index.
type Child struct {
	Name, Text string
	// label is a member's name as it was written, and a colon.
	label string
}

// Children returns what an object or array contains. Of a repeated name the last member counts, as in json-merge.
func Children(text string) []Child {
	if !IsObject(text) && !IsArray(text) {
		return nil
	}
	var children []Child
	indexes := map[string]int{}
	for rest := skipSeparators(text[1:]); len(rest) > 1; {
		var first, second string
		first, rest = cutValue(rest)
		if IsArray(text) {
			children = append(children, Child{Name: strconv.Itoa(len(children)), Text: first})
			continue
		}
		second, rest = cutValue(rest)
		name := unquote(first)
		if i, isRepeated := indexes[name]; isRepeated {
			children[i].Text = second
			continue
		}
		indexes[name] = len(children)
		children = append(children, Child{Name: name, Text: second, label: first + ":"})
	}
	return children
}

// ByName returns the texts of the Children.
func ByName(text string) map[string]string {
	texts := map[string]string{}
	for _, child := range Children(text) {
		texts[child.Name] = child.Text
	}
	return texts
}

// Pair is a child of two values, either of which may lack it.
type Pair struct{ Name, Before, After string }

// Pairs matches the children of two values by name.
func Pairs(before, after string) []Pair {
	var pairs []Pair
	indexes := map[string]int{}
	for i, child := range Children(before) {
		indexes[child.Name] = i
		pairs = append(pairs, Pair{Name: child.Name, Before: child.Text})
	}
	for _, child := range Children(after) {
		if i, ok := indexes[child.Name]; ok {
			pairs[i].After = child.Text
		} else {
			pairs = append(pairs, Pair{Name: child.Name, After: child.Text})
		}
	}
	return pairs
}

// IsValid is like json.Valid, whose recursion would exhaust the module's stack on a value such as 10,000 opening brackets.
func IsValid(text []byte) bool {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	_, err := d.ReadToken()
	for err == nil && d.StackDepth() > 0 {
		_, err = d.ReadToken()
	}
	if err != nil {
		return false
	}
	_, err = d.ReadToken()
	return errors.Is(err, io.EOF)
}

// IsObject reports whether text is an object.
func IsObject(text string) bool { return text != "" && text[0] == '{' }

// IsArray reports whether text is an array.
func IsArray(text string) bool { return text != "" && text[0] == '[' }

// AreSameContainer reports whether both are objects, or both are arrays.
func AreSameContainer(a, b string) bool {
	return IsObject(a) && IsObject(b) || IsArray(a) && IsArray(b)
}

// Equal compares by meaning, as json-merge does.
func Equal(a, b string) bool {
	if a == b {
		return true
	}
	if !AreSameContainer(a, b) {
		return a != "" && b != "" && normalize(a) == normalize(b)
	}
	for _, pair := range Pairs(a, b) {
		if !Equal(pair.Before, pair.After) {
			return false
		}
	}
	return true
}

// normalize gives all spellings of a scalar one text: 19.90 and 1.99e1 become 199e-1.
func normalize(text string) string {
	if text[0] == '"' {
		return `"` + unquote(text)
	}
	unsigned := strings.TrimPrefix(text, "-")
	if unsigned[0] < '0' || unsigned[0] > '9' {
		return text
	}
	mantissa, exponentText, hasExponent := strings.Cut(strings.ToLower(unsigned), "e")
	exponent, err := strconv.ParseInt(exponentText, 10, 32)
	if hasExponent && err != nil {
		return text
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimRight(whole+fraction, "0")
	if digits == "" {
		return "0"
	}
	exponent += int64(len(whole) - len(digits))
	sign := text[:len(text)-len(unsigned)]
	return sign + strings.TrimLeft(digits, "0") + "e" + strconv.FormatInt(exponent, 10)
}

func unquote(text string) string {
	if strings.IndexByte(text, '\\') < 0 {
		return text[1 : len(text)-1]
	}
	var s string
	if json.Unmarshal([]byte(text), &s) != nil || strings.ContainsRune(s, utf8.RuneError) {
		// "\ud800" and "\ud801" would both become U+FFFD. No decoded string starts with this byte.
		return "\xff" + text
	}
	return s
}

// cutValue splits the inside of a container after its first value and the separators that follow.
func cutValue(text string) (value, rest string) {
	end := valueLength(text)
	return text[:end], skipSeparators(text[end:])
}

// valueLength returns the length of the value or name with which a text begins.
func valueLength(text string) int {
	end, depth := 0, 0
	for ; depth > 0 || end < len(text) && !endsValue(text[end]); end++ {
		switch text[end] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case '"':
			for end++; text[end] != '"'; end++ {
				if text[end] == '\\' {
					end++
				}
			}
		}
	}
	return end
}

func endsValue(c byte) bool   { return isSeparator(c) || c == '}' || c == ']' }
func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == ':' }

func skipSeparators(text string) string {
	for isSeparator(text[0]) {
		text = text[1:]
	}
	return text
}

// join returns a container of the same kind as like.
func join(like string, children []Child) string {
	out := append(make([]byte, 0, len(like)), like[0])
	for i, child := range children {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(append(out, child.label...), child.Text...)
	}
	return string(append(out, like[len(like)-1]))
}

package sim

import (
	"bytes"
	"fmt"
	"strconv"
)

// document is a value of the three-way table. The zero value stands for an absent or deleted key. It is stored as JSON:
//
//	{"calls":"00000000000000a7","count":3,"prices":{"0":0,"1":2,"2":0},"times":{"0":257},"fields":{"1":1},"padding":""}
type document struct {
	// calls is a hash of the handler's calls. It shows whether two nodes have made the same ones in the same order.
	calls uint64
	// count is merged as x + y − base.
	count int64
	// prices are fields in which the newest change wins. Each has 1 + the index of the edit that has set it, or 0.
	prices [numPrices]int
	// contributions has an element for each edit of the key, by edit.index. Those at the end may be left out if they are zero.
	contributions []contribution
	// padding is the length of a string that makes the value long.
	padding int
}

// documentRules is the configuration with which json-merge merges documents.
const documentRules = `{"/calls":"newest", "/count":"sum", "/times/*":"sum", "/padding":"newest"}`

// contribution is what a document contains of one edit.
type contribution struct {
	// times is how often the document contains the edit. It is negative if the edit was subtracted too often.
	times int8
	// hasField is set if the document has the member of "fields" that the edit added.
	hasField bool
}

const (
	numPrices = 3
	// editsPerSum is the number of edits that share a member of "times", to keep documents short. Each has one byte of it.
	editsPerSum = 7
	// maxTimes is the most that a contribution can count.
	maxTimes = 127

	callsMember = `"calls":"`
)

func (d document) encode() []byte {
	b := make([]byte, 0, 128+8*len(d.contributions)+d.padding)
	b = fmt.Appendf(b, `{%s%016x","count":%d,"prices":{`, callsMember, d.calls, d.count)
	for i, price := range d.prices {
		b = appendMember(b, i, int64(price))
	}
	b = append(b, `},"times":{`...)
	for first := 0; first < len(d.contributions); first += editsPerSum {
		var sum int64
		for i := range editsPerSum {
			sum += int64(d.contribution(first+i).times) << (8 * i)
		}
		if sum != 0 {
			b = appendMember(b, first, sum)
		}
	}
	b = append(b, `},"fields":{`...)
	for i, part := range d.contributions {
		if part.hasField {
			b = appendMember(b, i, 1)
		}
	}
	b = append(b, `},"padding":"`...)
	b = append(b, bytes.Repeat([]byte{'x'}, d.padding)...)
	return append(b, `"}`...)
}

func appendMember(b []byte, name int, value int64) []byte {
	if b[len(b)-1] != '{' {
		b = append(b, ',')
	}
	b = strconv.AppendInt(append(b, '"'), int64(name), 10)
	return strconv.AppendInt(append(b, '"', ':'), value, 10)
}

// decodeDocument is the inverse of encode. It panics if b was not written by a client or by the handler. Package
// encoding/json would take most of a history's time.
func decodeDocument(b []byte) (d document) {
	if b = unwrap(b); len(b) == 0 {
		return d
	}
	d.calls, _ = strconv.ParseUint(string(textAfter(b, callsMember, '"')), 16, 64) // only ever compared
	d.count, _ = cutNumber(textAfter(b, `"count":`, ','))
	d.padding = len(textAfter(b, `"padding":"`, '"'))
	eachMember(b, `"prices":{`, func(i int, price int64) { d.prices[i] = int(price) })
	eachMember(b, `"times":{`, func(i int, sum int64) {
		for ; sum != 0; i++ {
			times := int8(sum)
			d.contributionToChange(i).times = times
			sum = (sum - int64(times)) >> 8
		}
	})
	eachMember(b, `"fields":{`, func(i int, _ int64) { d.contributionToChange(i).hasField = true })
	return d
}

// textAfter returns the part of b between the first occurrence of start and the next of end.
func textAfter(b []byte, start string, end byte) []byte {
	_, rest, _ := bytes.Cut(b, []byte(start))
	return rest[:bytes.IndexByte(rest, end)]
}

// eachMember visits the members that appendMember has written to an object.
func eachMember(b []byte, start string, visit func(name int, value int64)) {
	for rest := textAfter(b, start, '}'); len(rest) > 0; {
		var name, value int64
		name, rest = cutNumber(rest)
		value, rest = cutNumber(rest)
		visit(int(name), value)
	}
}

// cutNumber returns the first integer in b, and what follows it.
func cutNumber(b []byte) (n int64, rest []byte) {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	sign := int64(1)
	for ; !isDigit(b[0]); b = b[1:] {
		if b[0] == '-' {
			sign = -1
		}
	}
	for ; len(b) > 0 && isDigit(b[0]); b = b[1:] {
		n = 10*n + int64(b[0]-'0')
	}
	return sign * n, b
}

// withCalls returns a copy of an encoded document with another hash of calls.
func withCalls(b []byte, calls uint64) []byte {
	b = bytes.Clone(b)
	copy(textAfter(b, callsMember, '"'), fmt.Sprintf("%016x", calls))
	return b
}

func (d document) contribution(index int) contribution {
	if index < len(d.contributions) {
		return d.contributions[index]
	}
	return contribution{}
}

func (d *document) contributionToChange(index int) *contribution {
	if index >= len(d.contributions) {
		d.contributions = append(d.contributions, make([]contribution, index+1-len(d.contributions))...)
	}
	return &d.contributions[index]
}

// merge applies to d the change that y has made to base, and reports whether any edit is left. Unlike in json-merge, a
// delete removes exactly the edits that it has seen. No contribution goes below zero, since two deletes may both remove an edit.
func (d document) merge(y, base document) (out document, hasEdits bool) {
	out = document{count: d.count + y.count - base.count, padding: y.padding, contributions: make([]contribution, max(len(d.contributions), len(y.contributions)))}
	for i := range out.contributions {
		a, b, was := d.contribution(i), y.contribution(i), base.contribution(i)
		out.contributions[i].times = int8(min(max(int(a.times)+int(b.times)-int(was.times), 0), maxTimes))
		out.contributions[i].hasField = a.hasField && b.hasField || (a.hasField || b.hasField) && !was.hasField
		hasEdits = hasEdits || out.contributions[i].times > 0
	}
	return out, hasEdits
}

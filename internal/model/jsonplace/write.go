package jsonplace

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Set returns a document in which the place has a value, or is absent for nil. A new child comes last. It reports false if the
// document lacks what the place is in.
func (p Place) Set(document, value []byte) (_ []byte, ok bool) {
	if len(p) == 0 {
		return value, true
	}
	return p.change(document, func(siblings []child, at int) []child {
		switch {
		case at < 0 && value == nil:
			return siblings
		case at < 0:
			return append(siblings, child{p[len(p)-1].name, value})
		case value == nil:
			return slices.Delete(siblings, at, at+1)
		}
		siblings[at].value = value
		return siblings
	})
}

// Insert is Set for a value that has been removed. former is nil, or a document that has it. It returns behind the nearest
// sibling that preceded it there.
func (p Place) Insert(document, value, former []byte) (_ []byte, ok bool) {
	if len(p) == 0 {
		return value, true
	}
	last := p[len(p)-1]
	return p.change(document, func(siblings []child, _ int) []child {
		at := min(last.index, len(siblings))
		if !last.isIndex {
			at = last.positionAmong(siblings, childrenOf(p[:len(p)-1].In(former)))
		}
		return slices.Insert(siblings, at, child{last.name, value})
	})
}

// EmptyDocument returns the smallest document in which the place can be set. The place must have no index.
func (p Place) EmptyDocument() (document []byte) {
	for i, s := range p {
		container := []byte("{}")
		if !s.isMember() {
			container = []byte("[]")
		}
		if p[:i].endsWithID() {
			container, _ = Place{{name: p[i-1].name}}.Set([]byte("{}"), []byte(p[i-1].id)) // a member needs only an object
		}
		document, _ = p[:i].Set(document, container) // the previous round has added its parent
	}
	return document
}

func (s step) positionAmong(siblings, former []child) int {
	at := s.find(former)
	if at < 0 {
		return len(siblings)
	}
	for _, c := range slices.Backward(former[:at]) {
		predecessor := step{name: c.name}
		if !s.isMember() {
			predecessor = step{name: s.name, id: string(memberOf(c.value, s.name))}
		}
		if i := predecessor.find(siblings); i >= 0 {
			return i + 1
		}
	}
	return 0
}

// change replaces the children of the container that a place is in. edit gets the place's index among them, or -1.
func (p Place) change(container []byte, edit func(siblings []child, at int) []child) (_ []byte, ok bool) {
	children := childrenOf(container)
	at := p[0].find(children)
	switch {
	case !p[0].suits(container):
		return nil, false
	case len(p) == 1:
		return encode(kindOf(container), edit(children, at)), true
	case at < 0:
		return nil, false
	}
	if children[at].value, ok = p[1:].change(children[at].value, edit); !ok {
		return nil, false
	}
	return encode(kindOf(container), children), true
}

func encode(kind byte, children []child) []byte {
	out := bytes.NewBuffer([]byte{kind})
	names := json.NewEncoder(out)
	names.SetEscapeHTML(false)
	for i, c := range children {
		if i > 0 {
			out.WriteByte(',')
		}
		if kind == '{' {
			_ = names.Encode(c.name) //nolint:errchkjson // a string can always be encoded
			out.Truncate(out.Len() - len("\n"))
			out.WriteByte(':')
		}
		out.Write(c.value)
	}
	if kind == '{' {
		return append(out.Bytes(), '}')
	}
	return append(out.Bytes(), ']')
}

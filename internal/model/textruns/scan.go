package textruns

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
)

const (
	maxRuns = 1024
	// maxDepth is the limit of json-merge.
	maxDepth = 100
)

var oneRun = regexp.MustCompile(`^~?[0-9a-f]{8}\.(?:0|[1-9][0-9]{0,6})\.[1-9][0-9]{0,6}\.[0-9a-f]{8}$`)

// hasForm reports whether a JSON value has the form of runs.
func hasForm(value []byte) bool {
	if value[0] != '"' || bytes.Count(value, []byte(" ")) >= maxRuns {
		return false
	}
	for run := range bytes.SplitSeq(value[1:len(value)-1], []byte(" ")) {
		if !oneRun.Match(run) {
			return false
		}
	}
	return true
}

// member has offsets in a document.
type member struct {
	name                            string
	start, nameEnd, valueStart, end int
}

func (m member) value(document []byte) []byte { return document[m.valueStart:m.end] }

func (m member) canHaveRuns(document []byte) bool {
	return document[m.valueStart] == '"' && !strings.HasSuffix(m.name, "~")
}

// object is one in a document.
type object struct {
	document []byte
	path     []string
	members  []member
	// byName is made when it is first needed. It has nil for a repeated name.
	byName map[string]*member
}

func (o *object) has(name string) bool {
	if o.byName == nil {
		o.byName = make(map[string]*member, len(o.members))
		for i, m := range o.members {
			if _, isRepeated := o.byName[m.name]; isRepeated {
				o.byName[m.name] = nil
			} else {
				o.byName[m.name] = &o.members[i]
			}
		}
	}
	_, isFound := o.byName[name]
	return isFound
}

// only returns a member, unless it is absent or repeated.
func (o *object) only(name string) (_ member, isFound bool) {
	if !o.has(name) || o.byName[name] == nil {
		return member{}, false
	}
	return *o.byName[name], true
}

func decode(quoted []byte) string {
	var s string
	if !bytes.Contains(quoted, []byte(`\`)) || json.Unmarshal(quoted, &s) != nil {
		return string(quoted[1 : len(quoted)-1])
	}
	return s
}

// eachObject calls visit with the objects of a document, the inner ones first, unless that is not JSON. It reads each
// byte twice, however deep that is. visit must not keep its argument.
func (r Rules) eachObject(document []byte, visit func(*object)) {
	text := bytes.TrimPrefix(document, []byte("\ufeff"))
	if _, isValid := jsonscan.Scan(text, maxDepth); isValid {
		w := walker{text: document, at: len(document) - len(text), path: slices.Clone(r.prefix), visit: visit}
		w.skip(space)
		w.passValue()
	}
}

const space = " \t\r\n"

// walker moves through valid JSON.
type walker struct {
	text  []byte
	at    int
	path  []string
	visit func(*object)
	// members has those of all objects around the position.
	members []member
}

func (w *walker) skip(set string) {
	for w.at < len(w.text) && strings.IndexByte(set, w.text[w.at]) >= 0 {
		w.at++
	}
}

func (w *walker) passValue() {
	switch w.text[w.at] {
	case '"':
		w.at = jsonscan.EndOfString(w.text, w.at)
	case '{':
		w.passObject()
	case '[':
		w.at++
		for index := 0; w.hasChild(); index++ {
			w.passChild(strconv.Itoa(index))
		}
	default:
		w.skip("0123456789+-.Eaeflnrstu")
	}
}

// hasChild moves to the next child of a container, or past its end.
func (w *walker) hasChild() bool {
	w.skip(space + ",")
	isClosed := w.text[w.at] == '}' || w.text[w.at] == ']'
	if isClosed {
		w.at++
	}
	return !isClosed
}

func (w *walker) passChild(token string) {
	w.path = append(w.path, token)
	w.passValue()
	w.path = w.path[:len(w.path)-1]
}

func (w *walker) passObject() {
	first := len(w.members)
	w.at++
	for w.hasChild() {
		m := member{start: w.at, nameEnd: jsonscan.EndOfString(w.text, w.at)}
		m.name = decode(w.text[m.start:m.nameEnd])
		w.at = m.nameEnd
		w.skip(space + ":")
		m.valueStart = w.at
		w.passChild(m.name)
		m.end = w.at
		w.members = append(w.members, m)
	}
	w.visit(&object{document: w.text, path: w.path, members: w.members[first:]})
	w.members = w.members[:first]
}

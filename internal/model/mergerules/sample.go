package mergerules

import (
	"bytes"
	"cmp"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/spelling"
	"github.com/kvnode/kvnode/kv"
)

// The bounds of a sample. It ends with the value that reaches maxSampleBytes.
const (
	maxSampleKeys  = 1000
	maxSampleBytes = 4 << 20
	maxShapes      = 20_000
	maxDepth       = 100 // as in the handler
	// maxNameBytes bounds the names that are suggested.
	maxNameBytes = 64
)

// Sample has the paths that occur in some documents of a table. The zero Sample is that of an empty table.
type Sample struct {
	// NumDocuments counts the values that are JSON.
	NumDocuments int

	root      shape
	numShapes int
}

// shape is the union of all values at one path. The elements of an array count as one path.
type shape struct {
	members  map[string]*shape
	elements *shape
	length   int // of the longest array
	// isClosed says that the schema allows no other members.
	isClosed bool
}

// SampleQuery returns the scan whose entries [ReadSample] takes.
func SampleQuery() kv.Query { return kv.Query{AnyOrder: true, Limit: maxSampleKeys} }

// ReadSample reads entries until the sample is full. With an error it returns the empty sample.
func ReadSample(entries iter.Seq2[kv.Entry, error]) (Sample, error) {
	var s Sample
	size := 0
	for e, err := range entries {
		if err != nil {
			return Sample{}, err
		}
		if json.Valid(e.Value) {
			d := json.NewDecoder(bytes.NewReader(e.Value))
			d.UseNumber()
			if s.add(&s.root, d, 0) {
				s.NumDocuments++
			}
		}
		if size += len(e.Value); size >= maxSampleBytes || s.numShapes >= maxShapes {
			break
		}
	}
	return s, nil
}

// add adds the decoder's next value to a shape. It reports false if that is beyond the bounds.
func (s *Sample) add(to *shape, d *json.Decoder, depth int) bool {
	opening, _ := d.Token() // the document is valid
	if _, isContainer := opening.(json.Delim); !isContainer {
		return true
	}
	for i := 0; d.More(); i++ {
		var child *shape
		if opening == json.Delim('[') {
			child = s.elementOf(to, i)
		} else {
			token, _ := d.Token()
			name, _ := token.(string)
			child = s.memberOf(to, name)
		}
		isWithinBounds := depth < maxDepth && s.numShapes < maxShapes
		if !isWithinBounds || !s.add(child, d, depth+1) {
			return false
		}
	}
	_, _ = d.Token()
	return true
}

func (s *Sample) elementOf(array *shape, index int) *shape {
	if array.elements == nil {
		array.elements = &shape{}
		s.numShapes++
	}
	array.length = max(array.length, index+1)
	return array.elements
}

func (s *Sample) memberOf(object *shape, name string) *shape {
	if object.members == nil {
		object.members = map[string]*shape{}
	}
	if object.members[name] == nil {
		object.members[name] = &shape{}
		s.numShapes++
	}
	return object.members[name]
}

// shapes is what a path with wildcards matches.
type shapes []*shape

func (s *Sample) find(tokens []string) shapes { return shapes{&s.root}.below(tokens...) }

func (from shapes) below(tokens ...string) shapes {
	for _, token := range tokens {
		var next shapes
		for _, s := range from {
			next = s.appendMatches(next, token)
		}
		from = next
	}
	return from
}

func (s *shape) appendMatches(to shapes, token string) shapes {
	if token == wildcard {
		to = slices.AppendSeq(to, maps.Values(s.members))
	} else if member := cmp.Or(s.members[token], s.members[wildcard]); member != nil { // a schema can describe all members
		to = append(to, member)
	}
	if s.elements != nil && (token == wildcard || s.hasIndex(token)) {
		to = append(to, s.elements)
	}
	return to
}

func (s *shape) hasIndex(token string) bool {
	index, err := strconv.Atoi(token)
	return err == nil && index >= 0 && index < s.length
}

// names returns the sorted names of the members that are short enough to be suggested.
func (from shapes) names() (names []string) {
	for _, s := range from {
		names = slices.AppendSeq(names, maps.Keys(s.members))
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return len(name) > maxNameBytes })
}

// nearestName returns the member whose name is most like a token, or "". It prefers another ending to any other
// difference: "vote" stands for "votes" rather than for "note".
func (from shapes) nearestName(token string) string {
	names := from.names()
	withOtherEnding := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !strings.HasPrefix(name, token) && !strings.HasPrefix(token, name)
	})
	return cmp.Or(spelling.Nearest(withOtherEnding, token), spelling.Nearest(names, token))
}

// nearest returns the existing path that tokens were probably meant to be.
func (s *Sample) nearest(tokens []string) (_ []string, ok bool) {
	tokens = slices.DeleteFunc(slices.Clone(tokens), func(token string) bool { return token == "" }) // as in "/items/"
	if path, ok := s.correct(tokens); ok {
		return path, true
	}
	return s.root.search(tokens[len(tokens)-1])
}

// correct corrects the spelling of each token, and adds a wildcard that was left out, as in "/items/qty".
func (s *Sample) correct(tokens []string) (path []string, ok bool) {
	at := shapes{&s.root}
	for _, token := range tokens {
		steps := []string{token}
		if len(at.below(token)) == 0 {
			if name := at.nearestName(token); name != "" {
				steps = []string{name}
			} else if name = at.below(wildcard).nearestName(token); name != "" {
				steps = []string{wildcard, name}
			} else {
				return nil, false
			}
		}
		at, path = at.below(steps...), append(path, steps...)
	}
	return path, true
}

// search returns the shortest path that ends in a member with this name.
func (s *shape) search(name string) (best []string, ok bool) {
	if s.members[name] != nil && len(name) <= maxNameBytes {
		return []string{name}, true
	}
	consider := func(token string, child *shape) {
		if rest, found := child.search(name); found && (!ok || len(rest)+1 < len(best)) {
			best, ok = append([]string{token}, rest...), true
		}
	}
	if s.elements != nil {
		consider(wildcard, s.elements)
	}
	for _, member := range (shapes{s}).names() {
		consider(member, s.members[member])
	}
	return best, ok
}

package jsonstream

import (
	"errors"
	"io"
	"iter"
	"strconv"
)

var errString = errors.New("this string is not valid Unicode")

// Node is a value inside a text.
type Node struct {
	// Path has the names of the members and the indexes of the elements that lead to the value. It is valid until the next
	// value is read.
	Path []string
	// IsElement says that the value is in an array.
	IsElement bool
	Value
}

// Walk yields the values of a text that nests them in objects or arrays of any size. If enters returns true for the path of
// an object or array, Walk yields its children instead of it. The limit and the errors are the same as for [Values].
func Walk(r io.Reader, limit int, enters func(path []string) bool) iter.Seq2[Node, error] {
	return func(yield func(Node, error) bool) {
		w := &walker{scanner: newScanner(r, "", limit), enters: enters}
		for {
			n, err := w.next()
			if errors.Is(err, io.EOF) || !yield(n, err) || err != nil {
				return
			}
		}
	}
}

type walker struct {
	scanner *scanner
	enters  func(path []string) bool
	// open has the containers that have been entered, and path the current child of each.
	open []container
	path []string
}

type container struct {
	isArray     bool
	numChildren int
}

// next returns an unwrapped io.EOF after the last value.
func (w *walker) next() (Node, error) {
	s := w.scanner
	for {
		c, err := s.peek()
		switch {
		case errors.Is(err, io.EOF) && len(w.open) == 0:
			return Node{}, io.EOF
		case err != nil:
			return Node{}, s.explainError(err)
		case len(w.open) > 0 && (c == '}' || c == ']'):
			err = w.leave()
		default:
			var n Node
			if n, err = w.child(c); n.Raw != nil {
				return n, nil
			}
		}
		if err != nil {
			return Node{}, err
		}
	}
}

func (w *walker) leave() error {
	if _, err := w.scanner.json.ReadToken(); err != nil {
		return w.scanner.explainError(err)
	}
	w.open = w.open[:len(w.open)-1]
	w.path = w.path[:len(w.open)]
	return nil
}

// child reads the value whose text, or whose comma, begins with c. It returns no value if it has entered a container.
func (w *walker) child(c byte) (Node, error) {
	s := w.scanner
	isElement, err := w.advancePath(c)
	if err != nil {
		return Node{}, err
	}
	kind := s.json.PeekKind()
	isEntered := w.enters(w.path)
	if isContainer := kind == '{' || kind == '['; !isContainer || !isEntered {
		v, err := s.value()
		if err == nil && isEntered && !v.Raw.IsValid() {
			return Node{}, &Error{Line: v.Line, Err: errString}
		}
		return Node{Path: w.path, IsElement: isElement, Value: v}, err
	}
	if _, err := s.json.ReadToken(); err != nil {
		return Node{}, s.explainError(err)
	}
	w.open = append(w.open, container{isArray: kind == '['})
	w.path = append(w.path, "")
	return Node{}, nil
}

// advancePath moves to the next child of the innermost container, and reads its name if it has one.
func (w *walker) advancePath(c byte) (isElement bool, _ error) {
	s, last := w.scanner, len(w.open)-1
	if last < 0 {
		return false, nil
	}
	parent := &w.open[last]
	index := parent.numChildren
	parent.numChildren++
	lacksComma := index > 0 && c != ','
	switch {
	case lacksComma && parent.isArray:
		return false, s.errorAt(s.nextOffset(), errNoComma)
	case lacksComma:
		return false, s.errorAt(s.nextOffset(), errNoMemberComma)
	case parent.isArray:
		w.path[last] = strconv.Itoa(index)
		return true, nil
	}
	var err error
	w.path[last], _, err = s.name()
	return false, err
}

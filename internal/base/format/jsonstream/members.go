package jsonstream

import (
	"errors"
	"io"
	"iter"
	"strings"
	"unicode/utf8"
)

var (
	errNoObject      = errors.New("expected { to begin a JSON object")
	errNoMemberComma = errors.New("a comma is missing before this member of the object")
	errName          = errors.New("this name is not valid Unicode, or contains the replacement character U+FFFD")
)

// Member is a member of a JSON object.
type Member struct {
	Name string
	Value
}

// Members implements input.Members.
func Members(r io.Reader, limit int) iter.Seq2[Member, error] {
	return func(yield func(Member, error) bool) {
		s := newScanner(r, "", limit)
		for {
			m, err := s.nextMember()
			if errors.Is(err, io.EOF) || !yield(m, err) || err != nil {
				return
			}
		}
	}
}

// nextMember returns an unwrapped io.EOF after the last member. Here inArray means being inside an
// object.
func (s *scanner) nextMember() (Member, error) {
	for {
		switch c, err := s.peek(); {
		case errors.Is(err, io.EOF) && !s.inArray:
			return Member{}, io.EOF
		case err != nil:
			return Member{}, s.explainError(err)
		case !s.inArray && c == '{', s.inArray && c == '}':
			if err := s.bracket(); err != nil {
				return Member{}, s.explainError(err)
			}
		case !s.inArray && (c == '/' || c == '#' || c == '`'):
			return s.member() // fails with an explanation of the character
		case !s.inArray:
			return Member{}, s.errorAt(s.nextOffset(), errNoObject)
		case s.hasElement && c == '"':
			return Member{}, s.errorAt(s.nextOffset(), errNoMemberComma)
		default:
			return s.member()
		}
	}
}

func (s *scanner) member() (Member, error) {
	name, line, err := s.name()
	if err != nil {
		return Member{}, err
	}
	v, err := s.value()
	v.Line = line
	return Member{Name: name, Value: v}, err
}

func (s *scanner) name() (name string, line int, _ error) {
	token, err := s.json.ReadToken()
	if err != nil {
		return "", 0, s.explainError(err)
	}
	name = token.String()
	line = s.lines.at(s.json.InputOffset() - 1)
	if strings.ContainsRune(name, utf8.RuneError) { // the decoder substitutes it for a lone surrogate
		return "", 0, &Error{Line: line, Err: errName}
	}
	return name, line, nil
}

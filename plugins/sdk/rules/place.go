package rules

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/internal/rawjson"
)

// Place is a value that both sides have changed. Each of its versions is decoded when it is first used. If that
// fails, the rule ends there with an error.
type Place[T any] struct {
	// Pointer is the actual place, such as /lines/2/price.
	Pointer string
	// Conflict has the key, the table's handler configuration, and the bytes.
	Conflict sdk.Conflict

	older, newer, base, merged side[T]
	picked                     *side[T]
	overlaps                   []string
}

// Own makes a rule of a function, which returns the value for a place.
func Own[T any](rule func(*Place[T]) (T, error)) Raw {
	return func(c sdk.Conflict) sdk.Verdict {
		p := newPlace[T](c)
		text, isOffered, err := p.decide(rule)
		switch {
		case err != nil:
			return sdk.Fail(err.Error())
		case isOffered && len(p.overlaps) == 0:
			return sdk.Keep()
		}
		return sdk.Set([]byte(text)).WithOverlaps(p.overlaps...)
	}
}

func newPlace[T any](c sdk.Conflict) *Place[T] {
	p := &Place[T]{
		Pointer: string(c.Place.Pointer), Conflict: c,
		older:  side[T]{name: "older", raw: c.Versions[0].Value},
		newer:  side[T]{name: "newer", raw: c.Versions[1].Value},
		merged: side[T]{name: "merged", raw: c.Place.Merged},
	}
	if c.Base != nil {
		p.base = side[T]{name: "base", raw: c.Base.Value}
	}
	return p
}

// Older returns the value of the side that changed this place first.
func (p *Place[T]) Older() T { return p.older.get() }

// Newer returns the value of the side that changed this place last.
func (p *Place[T]) Newer() T { return p.newer.get() }

// Merged returns what json-merge offers, with the results of the rules for places within it. A rule that returns it
// unchanged keeps json-merge's overlap at this place, and any other result withdraws that.
func (p *Place[T]) Merged() T { return p.merged.get() }

// Base returns the value that both sides have changed, or false if both have added it.
func (p *Place[T]) Base() (T, bool) {
	if p.Conflict.Base == nil {
		return p.base.value, false
	}
	return p.base.get(), true
}

// PickOlder chooses that side's bytes, without decoding them. Use it as `return p.PickOlder()`.
func (p *Place[T]) PickOlder() (T, error) {
	p.picked = &p.older
	return p.picked.value, nil
}

// PickNewer is like PickOlder.
func (p *Place[T]) PickNewer() (T, error) {
	p.picked = &p.newer
	return p.picked.value, nil
}

// Overlap reports that a change was lost at a JSON Pointer within this place. "" is the place itself.
func (p *Place[T]) Overlap(pointer string) { p.overlaps = append(p.overlaps, pointer) }

func (p *Place[T]) decide(rule func(*Place[T]) (T, error)) (text string, isOffered bool, err error) {
	defer rawjson.Recover(&err)
	value, err := rule(p)
	if err != nil {
		return "", false, err
	}
	if p.picked != nil {
		return string(p.picked.raw), false, nil
	}
	result, err := rawjson.Encode(value)
	if err != nil {
		return "", false, fmt.Errorf("the rule returned a value that JSON cannot store: %w", err)
	}
	isOffered = result == p.merged.source.RoundTrip
	if !slices.ContainsFunc(p.sources(), func(s rawjson.Source) bool { return s.RoundTrip == result }) {
		// A value that the rule has made from both sides gets the unknown members as json-merge has merged them.
		_ = p.merged.decode() // if that fails, it gets those of a side
	}
	return rawjson.Restore(result, p.sources()), isOffered, nil
}

// sources are empty for the sides that have not been decoded.
func (p *Place[T]) sources() []rawjson.Source {
	return []rawjson.Source{p.merged.source, p.newer.source, p.older.source, p.base.source}
}

// side is one version of a place.
type side[T any] struct {
	name   string
	raw    []byte
	value  T
	source rawjson.Source
}

func (s *side[T]) get() T {
	if err := s.decode(); err != nil {
		rawjson.Abort(fmt.Errorf("decode the %s value: %w", s.name, err))
	}
	return s.value
}

func (s *side[T]) decode() error {
	if s.source.Text != "" {
		return nil
	}
	text := strings.TrimSpace(string(s.raw))
	value, err := rawjson.Decode[T](text)
	if err != nil {
		return err
	}
	roundTrip, err := rawjson.Encode(value) // now, because the rule may modify its slices and maps
	if err != nil {
		return err
	}
	s.value = value
	s.source = rawjson.Source{Text: text, RoundTrip: roundTrip}
	return nil
}

// Values has the JSON of a place, for a test. Base may be empty, and Merged defaults to Newer.
type Values struct{ Older, Newer, Base, Merged string }

// Run calls a rule for a test, and returns the JSON of its result. To give it a key or a configuration, or to see its
// overlaps, call the result of [Own] with a conflict from sdk.Conflict.WithPlace.
func Run[T any](rule func(*Place[T]) (T, error), v Values) (string, error) {
	for _, text := range []string{v.Older, v.Newer, v.Base, v.Merged} {
		if text != "" && !json.Valid([]byte(text)) {
			return "", fmt.Errorf("the value %q is not JSON", text)
		}
	}
	c := sdk.NewConflict("key", v.Older, v.Newer).AsNew().WithPlace("", "", cmp.Or(v.Merged, v.Newer))
	if v.Base != "" {
		c = c.WithBase(v.Base)
	}
	text, _, err := newPlace[T](c).decide(rule)
	return text, err
}

package rawjson

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// Encode is like json.Marshal, but leaves <, > and & as they are.
func Encode[T any](value T) (string, error) {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(&value)
	return strings.TrimSpace(out.String()), err
}

// Source is a value that a rule has read, or a part of one.
type Source struct {
	// Text is the original. It is empty for a member that only the type has.
	Text string
	// RoundTrip is Text after Decode and Encode. It is empty for a member that the type does not know.
	RoundTrip string
}

// Restore puts back into a rule's encoded result what decoding has lost. A part that equals a source's RoundTrip
// becomes that source's Text. An object that the rule has changed gets the unknown members of its first source.
func Restore(result string, sources []Source) string {
	var containers []Source
	for _, source := range sources {
		if source.RoundTrip == result {
			return source.Text
		}
		if AreSameContainer(result, source.Text) && AreSameContainer(result, source.RoundTrip) {
			containers = append(containers, source)
		}
	}
	switch {
	case len(containers) == 0:
		return result
	case IsObject(result):
		return restoreObject(result, containers)
	}
	return restoreArray(result, containers)
}

func restoreObject(result string, sources []Source) string {
	members, isKnown := map[string][]Source{}, map[string]bool{}
	for i, source := range sources {
		for _, pair := range Pairs(source.Text, source.RoundTrip) {
			members[pair.Name] = append(members[pair.Name], Source{Text: pair.Before, RoundTrip: pair.After})
			if i == 0 {
				isKnown[pair.Name] = pair.After != ""
			}
		}
	}
	out, indexes := Children(sources[0].Text), map[string]int{}
	for i, member := range out {
		indexes[member.Name] = i
		if isKnown[member.Name] {
			out[i].Text = "" // the rule has removed it, unless the result has it
		}
	}
	for _, member := range Children(result) {
		restored := Restore(member.Text, members[member.Name])
		if i, ok := indexes[member.Name]; ok {
			// If the rule has set a total to 0, it stays even though another source lacks it.
			out[i].Text = cmp.Or(restored, member.Text)
		} else {
			member.Text = restored
			out = append(out, member)
		}
	}
	return join(result, slices.DeleteFunc(out, func(member Child) bool { return member.Text == "" }))
}

// restoreArray finds each element's source, even if the rule has sorted or filtered the array: an equal element, or
// else the one with its ID, or else the one at its index.
func restoreArray(result string, sources []Source) string {
	first := elementsOf(sources[0])
	unused := slices.Clone(first)
	for _, source := range sources[1:] {
		unused = append(unused, elementsOf(source)...)
	}
	out := Children(result)
	matches := make([]Source, len(out))
	match(out, matches, unused, func(text string) string { return text })
	match(out, matches, unused, idOf)
	for i, source := range matches {
		// An element with an ID of its own is another thing, and must not get the old one's unknown members.
		isEditedInPlace := source.Text == "" && len(out) == len(first) && idOf(out[i].Text) == ""
		if isEditedInPlace {
			source = unused[i]
		}
		out[i].Text = Restore(out[i].Text, []Source{source})
	}
	return join(result, out)
}

// match gives each element without a match the first unused source that has its key, and clears that source.
func match(elements []Child, matches, unused []Source, keyOf func(text string) string) {
	byKey := map[string][]int{}
	for i, source := range unused {
		if key := keyOf(source.RoundTrip); key != "" {
			byKey[key] = append(byKey[key], i)
		}
	}
	for i, element := range elements {
		if matches[i].Text != "" {
			continue
		}
		key := keyOf(element.Text)
		if found := byKey[key]; len(found) > 0 {
			matches[i], unused[found[0]] = unused[found[0]], Source{}
			byKey[key] = found[1:]
		}
	}
}

// elementsOf returns nothing if the type has added, dropped or reordered elements, as a set does.
func elementsOf(array Source) []Source {
	texts, roundTrips := Children(array.Text), Children(array.RoundTrip)
	if len(texts) != len(roundTrips) {
		return nil
	}
	elements := make([]Source, len(texts))
	for i := range elements {
		elements[i] = Source{Text: texts[i].Text, RoundTrip: roundTrips[i].Text}
		if !corresponds(texts[i].Text, roundTrips[i].Text) {
			return nil
		}
	}
	return elements
}

// corresponds reports whether roundTrip can have come from text. It only has to tell different elements apart.
func corresponds(text, roundTrip string) bool {
	if AreSameContainer(text, roundTrip) {
		return true
	}
	a, errA := strconv.ParseFloat(text, 64)
	b, errB := strconv.ParseFloat(roundTrip, 64)
	isSameNumber := errA == nil && errB == nil && a == b
	return isSameNumber || text == "null" || Equal(text, roundTrip)
}

func idOf(text string) string {
	members := ByName(text)
	return cmp.Or(members["id"], members["_id"])
}

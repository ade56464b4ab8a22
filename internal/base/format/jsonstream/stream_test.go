package jsonstream_test

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/jsonstream"
)

// damage inserts, removes or replaces a few bytes, or cuts the text.
func damage(random *rand.Rand, text string) string {
	const marks = "{}[],:\"\\ \n1n-"
	for range 1 + random.IntN(3) {
		at, mark := random.IntN(len(text)), string(marks[random.IntN(len(marks))])
		text = text[:at] + []string{mark + text[at:], text[at+1:] + " ", mark + text[at+1:], mark}[random.IntN(4)]
	}
	return text
}

func TestDamagedTextsAreRefusedWithALineThatTheyHave(t *testing.T) {
	const whole = "{\"list\": [ {\"a\":1},\n{\"b\":[\"\\u00e9\", null]} ],\n\"n\": {\"c\":-1.5}}"
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		text := damage(random, whole)
		_, explained := jsonstream.Explain([]byte(text))
		require.Equal(t, json.Valid([]byte(text)), explained == nil, text)
		var ofValues, ofMembers, ofWalk error
		for _, err := range jsonstream.Values(iotest.OneByteReader(strings.NewReader(text)), "list", 1<<10) {
			ofValues = err
		}
		for _, err := range jsonstream.Members(iotest.HalfReader(strings.NewReader(text)), 1<<10) {
			ofMembers = err
		}
		for _, err := range jsonstream.Walk(strings.NewReader(text), 1<<10, func(path []string) bool { return len(path) < 2 }) {
			ofWalk = err
		}
		require.Equal(t, isSequence(text), ofValues == nil, "%s: %v", text, ofValues)
		require.Equal(t, isSequence(text), ofWalk == nil, "%s: %v", text, ofWalk)
		if !isSequence(text) {
			for _, err := range []error{ofValues, ofMembers, ofWalk} {
				var located *jsonstream.Error
				require.ErrorAs(t, err, &located, text)
				require.LessOrEqual(t, located.Line, 1+strings.Count(text, "\n"), text)
			}
		}
	}
}

func isSequence(text string) bool {
	d := json.NewDecoder(strings.NewReader(text))
	for d.Decode(new(any)) == nil {
		continue
	}
	return strings.TrimSpace(text[d.InputOffset():]) == ""
}

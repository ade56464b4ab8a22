package main

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

const sampleList = `
# a comment
disc, discs: disk
for good: permanently
allow disc: old/
`

func TestRetiredWordsAreFoundOutsideFixedNames(t *testing.T) {
	for _, c := range []struct {
		file, text string
		want       []string
	}{
		{"a.go", "\nfunc openDisc() {}", []string{`a.go:2: instead of "disc" write disk`}},
		{"a.go", `errors.New("the disc is full")`, []string{`a.go:1: instead of "disc" write disk`}},
		{"a.md", "It leaves for good.", []string{`a.md:1: instead of "for good" write permanently`}},
		{"a_test.go", "func TestLeavesForGood", []string{`a_test.go:1: instead of "for good" write permanently`}},
		{"two_discs.go", "", []string{`two_discs.go:1: instead of "discs" write disk`}},
		{"a.go", "discard(); waitFor(good)", nil},
		{"a.go", `c.OnDisc = "disc" // kvnode_disc_bytes, storage=disc`, nil},
		{"a.md", "JSON says `disc`.", nil},
		{"old/a.go", "disc", nil},
	} {
		findings, err := check(fstest.MapFS{c.file: {Data: []byte(c.text)}}, sampleList+"keep: OnDisc")
		require.NoError(t, err)
		require.Equal(t, c.want, findings, c.text)
	}
}

func TestListOfRetiredWordsIsWellFormed(t *testing.T) {
	r, err := parseRules(retiredList)
	require.NoError(t, err)
	for word := range r.allowed {
		require.Contains(t, r.instead, word)
	}
	_, err = parseRules("disc disk")
	require.ErrorContains(t, err, "no colon")
}

package main

import (
	"fmt"
	"strings"
)

// handler is an example of plugins/examples, and a conflict for it. The zero handler is none.
type handler struct {
	language, example string
	// older and newer are what the sides write, merged is what readers must see. A # stands for the
	// number of the key, so that no two conflicts are the same.
	older, newer, merged string
}

func unionInC() handler { return handler{"C", "union", "a#", "b#", "a#\nb#"} }

// handlers has one for each language. They do different work, so they do not rank the languages.
func handlers() []handler {
	return []handler{
		unionInC(),
		{"C++", "pncounter", "a# 3 0", "b# 0 1", "a# 3 0\nb# 0 1\n"},
		{"Rust", "addremove", "+ 1 a#", "+ 2 b#", "+ 1 a#\n+ 2 b#"},
		{"Zig", "growset", "a#", "b#", "a#\nb#"},
		{"WAT", "newest", "a#", "b#", "b#"},
		{"AssemblyScript", "origin", "eu\n#", "us\n#", "eu\n#"},
		{
			"Go", "cart", `{"lines":[{"sku":"a#","qty":1}]}`, `{"lines":[{"sku":"b#","qty":2}]}`,
			`{"lines":[{"sku":"a#","qty":1},{"sku":"b#","qty":2}]}`,
		},
		{"JavaScript", "profile", `{"city":"#"}`, `{"name":"#"}`, `{"city":"#","name":"#"}`},
	}
}

// numbered fills a pattern of a handler; "a#" becomes usualSize bytes.
func numbered(pattern string, key int) []byte {
	return []byte(strings.ReplaceAll(pattern, "#", fmt.Sprintf("%0*d", usualSize-1, key)))
}

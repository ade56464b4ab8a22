package check

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

// separators are the bytes that may split a text into words, in order of preference.
const separators = "\n,;| "

// corpus is the material for generated conflicts: the given cases, or else arbitrary default
// values.
type corpus struct {
	// conflicts are the given conflicts, fixtures first. sample is an even selection of at most
	// Config.Runs of them.
	conflicts, sample []plugins.Input
	keys              [][]byte
	values            [][]byte
	known             map[string]struct{}
	// configs are the distinct handler configurations for generated conflicts, which may include "".
	configs []string
	// expiries are the expiry times of the given versions.
	expiries []uint64
	// words holds the words of text values, by separator.
	words map[byte][]string
	// parts holds the parts of JSON values, by path. All elements of an array share one path.
	parts map[string][]any
}

func newCorpus(fixtures, recorded []fixture.Case, runs int) *corpus {
	c := emptyCorpus()
	for _, cases := range [][]fixture.Case{fixtures, recorded} {
		for _, one := range cases {
			c.add(one)
		}
	}
	for i := range min(runs, len(c.conflicts)) {
		c.sample = append(c.sample, c.conflicts[i*len(c.conflicts)/min(runs, len(c.conflicts))])
	}
	c.fillIfEmpty()
	if len(c.keys) == 0 {
		c.keys = [][]byte{[]byte("key"), []byte("another:key")}
	}
	return c
}

func emptyCorpus() *corpus {
	return &corpus{known: map[string]struct{}{}, words: map[byte][]string{}, parts: map[string][]any{}}
}

// fillIfEmpty adds arbitrary values to a corpus that has none.
func (c *corpus) fillIfEmpty() {
	if len(c.values) > 0 {
		return
	}
	for _, value := range []string{
		"apple\npear", "pear\nplum\ncherry", "soft,loud", "quick,loud", "3", "-17", "hello", "good bye",
		`{"name":"anna","n":1,"tags":["a","b"]}`, `{"name":"berta","n":2,"tags":["b","c"],"more":{"x":true}}`,
	} {
		c.learn([]byte(value))
	}
}

// add adds a given case.
func (c *corpus) add(one fixture.Case) {
	c.conflicts = append(c.conflicts, one.Input())
	c.keys = append(c.keys, one.Key)
	if !slices.Contains(c.configs, one.Config) {
		c.configs = append(c.configs, one.Config)
	}
	for _, v := range one.Versions {
		if !v.Deleted {
			c.learn(v.Value)
		}
		if v.Expires != 0 {
			c.expiries = append(c.expiries, v.Expires)
		}
	}
	if one.Base != nil && !one.Base.Deleted {
		c.learn(one.Base.Value)
	}
	if one.Want != nil && one.Want.Kind == plugins.Set {
		c.learn(one.Want.Value)
	}
}

// sharedConfig returns the only configuration, or nil if there are several.
func (c *corpus) sharedConfig() []byte {
	if len(c.configs) != 1 || c.configs[0] == "" {
		return nil
	}
	return []byte(c.configs[0])
}

// learn adds a value and its parts.
func (c *corpus) learn(value []byte) {
	if _, known := c.known[string(value)]; known {
		return
	}
	c.known[string(value)] = struct{}{}
	c.values = append(c.values, value)
	if document, ok := documentOf(value); ok {
		c.learnParts("", document)
		return
	}
	if s, ok := separatorOf(value); ok {
		c.words[s] = append(c.words[s], strings.Split(string(value), string(s))...)
	}
}

func (c *corpus) learnParts(place string, part any) {
	c.parts[place] = append(c.parts[place], part)
	switch part := part.(type) {
	case map[string]any:
		for _, name := range sortedNames(part) {
			c.learnParts(place+"/"+name, part[name])
		}
	case []any:
		for _, element := range part {
			c.learnParts(place+"/[]", element)
		}
	}
}

// documentOf decodes a JSON object or array.
func documentOf(value []byte) (any, bool) {
	trimmed := bytes.TrimSpace(value)
	if len(trimmed) == 0 || trimmed[0] != '{' && trimmed[0] != '[' || !json.Valid(trimmed) {
		return nil, false
	}
	d := json.NewDecoder(bytes.NewReader(trimmed))
	d.UseNumber()
	var v any
	err := d.Decode(&v)
	return v, err == nil
}

// separatorOf returns the separator that a text uses, if any.
func separatorOf(value []byte) (byte, bool) {
	for i := range len(separators) {
		if bytes.IndexByte(value, separators[i]) >= 0 {
			return separators[i], true
		}
	}
	return 0, false
}

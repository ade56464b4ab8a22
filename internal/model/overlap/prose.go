package overlap

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
)

// minProseBytes is the length from which a string may be a sentence, rather than a name or a state.
const minProseBytes = 24

// ProseAdvice names the rules that would have merged the strings at some overlaps.
type ProseAdvice struct {
	// Paths need the rule prose.
	Paths []string `json:"paths"`
	// Config is the table's configuration with these rules added.
	Config string `json:"handler_config"`
}

// AdviseProse returns advice if json-merge chose between long strings at some of a conflict's Details, and the
// table's active handler still has no rule that merges them. Otherwise it returns nil.
func AdviseProse(c kv.Conflict, details []kv.Overlap, active *kv.Handler) *ProseAdvice {
	if c.Plugin != mergerules.Handler || active == nil || active.Plugin != mergerules.Handler {
		return nil
	}
	rules := mergerules.Parse(active.Config)
	var paths []string
	d := &Describer{Config: c.Config}
	for _, o := range details {
		isPointer := o.Place == "" || o.Place[0] == '/'
		if !isPointer || !isProse(o) {
			continue
		}
		names := rules.At(mergerules.Tokens(o.Place))
		if slices.ContainsFunc(names, func(name string) bool { return name != "delete-wins" && name != "edit-wins" }) {
			continue
		}
		result := c.Value
		if call := callOf(c, o); call != nil {
			result = call.Value
		}
		// Only one path applies to a value, so the new one repeats the rules of any that it hides.
		if path := d.withWildcards(result, o.Place); !slices.Contains(paths, path) {
			paths, rules = append(paths, path), rules.With(path, append([]string{"prose"}, names...)...)
		}
	}
	if paths == nil {
		return nil
	}
	return &ProseAdvice{Paths: paths, Config: rules.String()}
}

// isProse reports whether all sides have a string at an overlap, and one is long and looks typed. An address or
// encoded data has no spaces, and is ASCII.
func isProse(o kv.Overlap) bool {
	isOther := func(x kv.Excerpt) bool { return !bytes.HasPrefix(x.Value, []byte(`"`)) }
	isTyped := func(x kv.Excerpt) bool {
		text := string(x.Value)
		hasWords := strings.Contains(text, " ") || strings.Contains(text, `\n`)
		isASCII := utf8.RuneCountInString(text) == len(text) && !strings.Contains(text, `\u`)
		return len(text)-len(`""`) >= minProseBytes && (hasWords || !isASCII)
	}
	return !slices.ContainsFunc(o.Sides, isOther) && slices.ContainsFunc(o.Sides, isTyped)
}

// withWildcards replaces the indexes of a place in a result with "*". A member may have a number for its name.
func (d *Describer) withWildcards(result []byte, place string) string {
	path := mergerules.Tokens(place)
	if !slices.ContainsFunc(path, isIndex) {
		return place
	}
	if d.scanned >= maxScannedBytes {
		result = nil
	}
	root := newRoot([][]byte{result, nil}, d)
	pattern := slices.Clone(path)
	for i, token := range path {
		parent := root.follow(mergerules.Pointer(path[:i]...))
		isMember := len(parent.path) == i && parent.isContainer(resultIndex, '{')
		if isIndex(token) && !isMember {
			pattern[i] = "*"
		}
	}
	return mergerules.Pointer(pattern...)
}

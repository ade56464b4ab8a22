package mergerules

import (
	"regexp"
	"slices"
	"strings"
)

// subscript matches what JSONPath and jq write in brackets: a quoted name, or an index, a slice, a wildcard,
// a filter or nothing.
const subscript = `\[(?:'([^']*)'|"([^"]*)"|(\d+)|[-\d:,*]*|\?[^\]]*)\]`

// translator reads paths in the syntax of other tools.
type translator struct{ subscript, step *regexp.Regexp }

func newTranslator() translator {
	return translator{subscript: regexp.MustCompile(subscript), step: regexp.MustCompile(subscript + `|([^./\[\]]+)`)}
}

// isForeign reports whether a path looks like JSONPath or a dotted path. "/$ref" and "/." do not.
func (t translator) isForeign(path string) bool {
	if path != "" && path[0] != '/' {
		return true
	}
	isDotted := func(token string) bool { return strings.Contains(strings.Trim(token, "."), ".") }
	return t.subscript.MatchString(path) || slices.ContainsFunc(Tokens(path), isDotted)
}

// translate returns the tokens that a foreign path stands for. It is not exact if the path has "..", which
// selects a member at any depth.
func (t translator) translate(path string) (tokens []string, isExact bool) {
	for i, step := range t.step.FindAllStringSubmatch(path, -1) {
		switch name := strings.Join(step[1:], ""); {
		case i == 0 && (step[0] == "$" || step[0] == "#"): // the root, in JSONPath and in a URI
		case name == "":
			tokens = append(tokens, wildcard)
		default:
			tokens = append(tokens, Tokens("/" + strings.ReplaceAll(name, "/", "~1"))[0])
		}
	}
	return tokens, !strings.Contains(path, "..")
}

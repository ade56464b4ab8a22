package node

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
)

const (
	// maxConfigBytes bounds a configuration file.
	maxConfigBytes = 64 << 10
	// maxConfigNesting limits the tokens that could open a list or a map, because the YAML parser's
	// memory is quadratic in the nesting depth.
	maxConfigNesting = 1000
)

// configFile is a YAML file that maps setting names to values or lists. Values are taken as literal
// text, as on a command line, so a node may be named 007 or no.
type configFile struct {
	path  string
	lines []string
	given map[string][]sourcedValue
}

// readConfigFile returns the values in a file, by setting. An empty path means that there is no
// file.
func readConfigFile(path string) (map[string][]sourcedValue, error) {
	f := &configFile{path: path, given: map[string][]sourcedValue{}}
	if path == "" {
		return f.given, nil
	}
	text, err := configText(path)
	if err != nil {
		return nil, fmt.Errorf("read the configuration: %w", err)
	}
	return f.given, f.parse(text)
}

// configText returns the text of a file in UTF-8, with LF line endings.
func configText(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	raw, err := io.ReadAll(io.LimitReader(file, maxConfigBytes+1))
	if err := errors.Join(err, file.Close()); err != nil {
		return "", err
	}
	if len(raw) > maxConfigBytes {
		return "", fmt.Errorf("%s has more than %d KiB: is it the right file?", path, maxConfigBytes>>10)
	}
	if raw, err = input.Text(raw); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(raw))
	if len(regexp.MustCompile(`[\[{]|[-?:]\s`).FindAllStringIndex(text, -1)) > maxConfigNesting {
		return "", fmt.Errorf("%s has more than %d keys, list items and brackets: is it the right file?", path, maxConfigNesting)
	}
	return text, nil
}

func (f *configFile) parse(text string) error {
	f.lines = strings.Split(text, "\n")
	if i := slices.IndexFunc(f.lines, func(line string) bool { return !utf8.ValidString(line) }); i >= 0 {
		return fmt.Errorf("%s:%d: this is not UTF-8: save the file as UTF-8", f.path, i+1)
	}
	tree, err := parser.ParseBytes([]byte(text), 0)
	if wrong, ok := errors.AsType[yaml.Error](err); ok && wrong.GetToken() != nil {
		at := f.at(wrong.GetToken())
		return at.errorf("%s%s", redactCredentials(wrong.GetMessage()), syntaxHint(f.lines[at.line-1]))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	for _, document := range tree.Docs {
		if err := f.parseDocument(document.Body); err != nil {
			return err
		}
	}
	return nil
}

const backslashHint = "a backslash starts an escape sequence inside double quotes, so put the path in single quotes"

// syntaxHint suggests a fix for common YAML syntax errors.
func syntaxHint(line string) string {
	for _, common := range [][2]string{
		{`\x{a0}`, "replace the no-break space in this line with an ordinary space"},
		{`: +"[^"]*\\`, backslashHint},
		{`^ *\t`, "indent with spaces, not with tabs"},
		{`^[\w-]+(:\S| *=)`, "write a colon and a space after the key"},
		{`: +-\s*(#|$)|\]:\d`, "put the value in quotes"},
	} {
		if regexp.MustCompile(common[0]).MatchString(line) {
			return ": " + common[1]
		}
	}
	return ""
}

func (f *configFile) parseDocument(body ast.Node) error {
	switch body := body.(type) {
	case nil, *ast.NullNode, *ast.DirectiveNode:
		return nil
	case *ast.MappingNode:
		if len(f.given) > 0 {
			return f.at(body.GetToken()).errorf("this is a second document: remove the '---' before it")
		}
		for _, pair := range body.Values {
			if err := f.parsePair(pair); err != nil {
				return err
			}
		}
		return nil
	default: // this may be a secret file given by mistake, so do not show the line
		return fmt.Errorf("%s:%d: write one setting per line, with a colon and a space, as in 'name: a'", f.path, f.at(body.GetToken()).line)
	}
}

func (f *configFile) parsePair(pair *ast.MappingValueNode) error {
	s, err := f.settingAt(pair.Key.GetToken())
	if err != nil {
		return err
	}
	if _, isRepeated := f.given[s.name]; isRepeated && s.aliases() != nil {
		return f.at(pair.Key.GetToken()).errorf("%s and %s are the same setting: keep one", s.name, s.aliases()[0])
	}
	f.given[s.name] = nil
	nodes := []ast.Node{pair.Value}
	if list, ok := pair.Value.(*ast.SequenceNode); ok && s.isList() {
		nodes = list.Values
	}
	for _, node := range nodes {
		if err := f.parseValue(s, node); err != nil {
			return err
		}
	}
	return nil
}

// settingAt returns the setting that a key names.
func (f *configFile) settingAt(key *token.Token) (setting, error) {
	var names []string
	for _, s := range defaultOptions().settings() {
		if s.name == key.Value || slices.Contains(s.aliases(), key.Value) {
			return s, nil
		}
		names = append(names, s.name)
	}
	hint := "the keys are the flags of 'kvnode start --help'"
	plain := strings.TrimPrefix(strings.ToLower(strings.TrimLeft(key.Value, "-")), "kvnode_")
	plain = strings.ReplaceAll(plain, "_", "-")
	if guess := cmp.Or(shell.Nearest(names, plain), shell.Nearest(names, plain+"-file")); guess != "" {
		hint = "did you mean " + guess + "?"
	}
	return setting{}, f.at(key).errorf("unknown setting %s: %s", shell.Quoted(redactCredentials(key.Value)), hint)
}

func (f *configFile) parseValue(s setting, node ast.Node) error {
	at, text := f.at(node.GetToken()), node.GetToken().Value
	switch node := node.(type) {
	case *ast.StringNode, *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
	case *ast.LiteralNode:
		text = strings.TrimSpace(node.Value.Value)
	case *ast.NullNode:
		text = ""
	default:
		return at.errorf("%s takes a plain value: put it in quotes if it begins with one of - [ { & * !", s.name)
	}
	texts := []string{text}
	switch {
	case s.isList():
		texts = strings.Fields(strings.ReplaceAll(text, ",", " "))
	case text == "": // A template that leaves "users" empty must not start an unprotected node.
		return at.errorf("%s has no value: give one, or remove the line", s.name)
	case !s.isPath():
	case strings.ContainsFunc(text, unicode.IsControl):
		return at.errorf("%s has a control character: %s", s.name, backslashHint)
	case strings.HasPrefix(text, "~/"):
		return at.errorf("%s starts with ~, which only a shell expands: write the full path", s.name)
	case !filepath.IsAbs(text):
		texts[0] = filepath.Join(filepath.Dir(f.path), text)
	}
	for _, text := range texts {
		v := sourcedValue{text: text, source: fromFile, at: at}
		if err := s.set(text); err != nil { // an error even if a flag overrides the value
			return v.locateError(s, err)
		}
		f.given[s.name] = append(f.given[s.name], v)
	}
	return nil
}

func (f *configFile) at(t *token.Token) filePosition {
	return filePosition{file: f, line: min(max(t.Position.Line, 1), len(f.lines)), column: max(t.Position.Column, 1)}
}

// filePosition is a position in a configuration file. Lines and columns start at 1.
type filePosition struct {
	file         *configFile
	line, column int
}

// errorf returns an error that shows the line, with a caret under the position. Anything in
// the line that looks like a secret is redacted.
func (p filePosition) errorf(format string, args ...any) error {
	line := strings.ReplaceAll(p.file.lines[p.line-1], "\t", " ")
	line = regexp.MustCompile(`(?i)((?:secret|pass|password|token|key)["']?\s*[:=]\s*)\S.*`).ReplaceAllString(line, "${1}"+redacted)
	key := regexp.MustCompile(`^[\w -]+: `).FindString(line)
	shown := []rune(key + redactCredentials(line[len(key):]))
	caret := min(p.column-1, len(shown))
	from := max(0, caret-shell.MaxCell)
	shown = shown[from:min(len(shown), caret+shell.MaxCell)]
	return &shell.FileError{Message: fmt.Sprintf("%s:%d:%d: %s\n%5d | %s\n      | %*s",
		p.file.path, p.line, p.column, fmt.Sprintf(format, args...), p.line, string(shown), caret-from+1, "^")}
}

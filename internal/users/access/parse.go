package access

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"github.com/kvnode/kvnode/internal/base/format/input"
)

// Parse parses a users file strictly. Errors give the line and column but never quote the line,
// which may hold a password that was entered by mistake. Parse does not require an admin; Open and
// Encode do.
func Parse(raw []byte) (*File, error) {
	if len(raw) > MaxFileBytes {
		return nil, errors.New("the file has more than 1 MiB, which is the limit")
	}
	text, err := input.Text(raw)
	if err != nil {
		return nil, err
	}
	text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\u00a0", " ").Replace(string(text)))
	tree, err := parser.ParseBytes(text, 0)
	if err != nil {
		return nil, syntaxError(err)
	}
	r := reader{seen: map[string]bool{}}
	f := r.file(tree)
	if r.err != nil {
		return nil, r.err
	}
	if err := f.checkIssuers(); err != nil {
		return nil, err
	}
	if comments := (yaml.CommentMap{}); yaml.UnmarshalWithOptions(text, new(any), yaml.CommentToMap(comments)) == nil {
		f.distributeComments(comments)
	}
	return f, nil
}

const quoteStars = `a pattern that begins with '*' needs quotes, as in ["*"]`

func syntaxError(err error) error {
	wrong, ok := errors.AsType[yaml.Error](err)
	if !ok || wrong.GetToken() == nil {
		return errors.New("the file is not YAML")
	}
	at, message := wrong.GetToken(), wrong.GetMessage()
	for t := at; t != nil; t = t.Prev {
		if t.Value == "*" && strings.TrimSpace(t.Origin) == "*" {
			at, message = t, quoteStars
		}
	}
	if next := at.Next; next != nil && strings.TrimSpace(next.Origin) == "*" {
		at, message = next, quoteStars
	}
	return fmt.Errorf("line %d, column %d: %s", at.Position.Line, at.Position.Column, message)
}

// reader walks the YAML syntax tree and keeps the first error. A decoder is not used because it
// would turn the pattern 1.10 into 1.1, and would lose the position of an invalid value.
type reader struct {
	err error
	// seen holds the names and token hashes read so far.
	seen map[string]bool
}

func (r *reader) file(tree *ast.File) *File {
	f, isRead := &File{}, false
	for _, doc := range tree.Docs {
		if doc.Body == nil || doc.Body.Type() == ast.DirectiveType {
			continue
		}
		if isRead {
			r.check(doc.Body, errors.New("a second document begins here: put all users into one list"))
		}
		isRead = true
		for _, field := range r.fields(doc.Body) {
			r.fileField(f, field)
		}
	}
	return f
}

func (r *reader) fileField(f *File, field *ast.MappingValueNode) {
	switch r.text(field.Key) {
	case "requests_per_second":
		f.RequestsPerSecond = r.number(field.Value)
	case "users":
		for _, entry := range r.list(field.Value) {
			f.Users = append(f.Users, r.user(entry))
		}
	case "issuers":
		for _, entry := range r.list(field.Value) {
			f.Issuers = append(f.Issuers, r.issuer(entry))
		}
	default:
		r.check(field.Key, errors.New("unknown field; known here: users, issuers, requests_per_second"))
	}
}

func (r *reader) user(entry ast.Node) *User {
	u := &User{comments: yaml.CommentMap{}}
	for _, field := range r.fields(entry) {
		switch value := field.Value; r.text(field.Key) {
		case "name":
			u.Name = r.text(value, CheckName, r.unique)
		case "password":
			u.Password = r.text(value, checkPasswordHash)
		case "tokens":
			u.Tokens = r.texts(value, checkTokenHash, r.unique)
		case "certificate":
			u.Certificate = r.boolean(value)
		case "read":
			u.Read = r.grants(value, Read)
		case "write":
			u.Write = r.grants(value, Write)
		case "admin":
			u.Admin = r.grants(value, Admin)
		case "metrics":
			u.Metrics = r.boolean(value)
		case "requests_per_second":
			u.RequestsPerSecond = r.number(value)
		default:
			r.check(field.Key, errors.New("unknown field; known here: name, password, tokens, certificate, read, write, admin, metrics, requests_per_second"))
		}
	}
	if u.Name == "" {
		r.check(entry, errors.New("this user has no name"))
	}
	return u
}

func (r *reader) grants(node ast.Node, role Role) []string {
	return r.texts(node, func(grant string) error { return CheckGrant(role, grant) })
}

func (r *reader) unique(text string) error {
	if r.seen[text] {
		return errors.New("this appears earlier in the file: a name or a token belongs to one user")
	}
	r.seen[text] = true
	return nil
}

func (r *reader) fields(node ast.Node) []*ast.MappingValueNode {
	if mapping, ok := node.(*ast.MappingNode); ok {
		return mapping.Values
	}
	r.want(node, "fields, as in 'users:' or 'name: anna'")
	return nil
}

func (r *reader) list(node ast.Node) []ast.Node {
	if sequence, ok := node.(*ast.SequenceNode); ok {
		return sequence.Values
	}
	if node.Type() != ast.NullType {
		r.want(node, "a list, in brackets or with '- ' before each item")
	}
	return nil
}

func (r *reader) texts(node ast.Node, checks ...func(string) error) (all []string) {
	for _, item := range r.list(node) {
		all = append(all, r.text(item, checks...))
	}
	return all
}

// text returns a scalar exactly as written, even if it looks like a number.
func (r *reader) text(node ast.Node, checks ...func(string) error) string {
	switch node.(type) {
	case *ast.StringNode, *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
	default:
		r.want(node, "a word, or text in quotes")
		return ""
	}
	text := node.GetToken().Value
	for _, check := range checks {
		r.check(node, check(text))
	}
	return text
}

func (r *reader) boolean(node ast.Node) bool {
	value, ok := node.(*ast.BoolNode)
	if !ok {
		r.want(node, "true or false")
	}
	return ok && value.Value
}

func (r *reader) number(node ast.Node) uint32 {
	n, err := strconv.ParseUint(node.GetToken().Value, 10, 31)
	if err != nil {
		r.want(node, "a whole number from 0 to two billion")
	}
	return uint32(n)
}

func (r *reader) want(node ast.Node, what string) {
	switch node.(type) {
	case *ast.AliasNode:
		r.check(node, errors.New(quoteStars))
	case *ast.AnchorNode, *ast.TagNode:
		r.check(node, errors.New("the file has no anchors and no tags: write the value out"))
	default:
		r.check(node, fmt.Errorf("want %s", what))
	}
}

func (r *reader) check(node ast.Node, err error) {
	if r.err == nil && err != nil {
		at := node.GetToken().Position
		r.err = fmt.Errorf("line %d, column %d: %w", at.Line, at.Column, err)
	}
}

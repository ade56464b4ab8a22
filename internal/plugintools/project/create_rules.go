package project

import (
	"fmt"
	"io/fs"

	"github.com/kvnode/kvnode/internal/base/private"
	"github.com/kvnode/kvnode/internal/base/reword"
)

type (
	privateProject struct{ Owner Project }
	projectMethods = private.Methods[privateProject]
)

// Only other packages use this field, through private.Of, which the linter cannot see.
var _ = Project{}.projectMethods

// CreateWithRules is like Create for the project's Dir, Name and Lang, but writes rules for json-merge and a check of writes.
func (m privateProject) CreateWithRules() (Project, []string, error) {
	p := m.Owner
	l, err := languageOf(p.Lang, p.Name)
	if err != nil {
		return Project{}, nil, err
	}
	if _, err := fs.Stat(templates, "templates/rules/"+p.Lang); err != nil {
		message := fmt.Sprintf("there is no project with rules in %s: use typescript, javascript, go or rust", l.title)
		return Project{}, nil, reword.As(message, ErrLanguage)
	}
	return create(p.Dir, p.Name, p.Lang, variantRules)
}

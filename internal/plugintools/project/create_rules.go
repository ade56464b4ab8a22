package project

import (
	"fmt"
	"io/fs"

	"github.com/kvnode/kvnode/internal/base/reword"
)

// CreateWithRules is like Create for the project's Dir, Name and Lang, but writes rules for json-merge and a check of writes.
func (p Project) CreateWithRules() (Project, []string, error) {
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

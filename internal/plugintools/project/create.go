package project

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/sdk"
)

//go:embed all:templates
var templates embed.FS

// sdkFolder is the project's copy of the SDK, laid out like plugins/sdk in this repository. For Go
// it holds the parts of the kvnode module that a plugin needs.
const sdkFolder = "kvnode"

// Create creates dir and writes a new handler project into it. It also returns the sorted relative
// paths of the author's files, which exclude the SDK. Errors: ErrName, ErrLanguage, ErrNotEmpty, or
// a file system error. After a failure, files already written remain.
func Create(dir, name, lang string) (Project, []string, error) {
	return create(dir, name, lang, variantHandler)
}

// CreateFunction is like Create, but the project has a command and a query instead of a handler.
func CreateFunction(dir, name, lang string) (Project, []string, error) {
	return create(dir, name, lang, variantFunction)
}

// The variants of a project. Each but the first names a folder of templates.
const (
	variantHandler  = ""
	variantFunction = "function"
	variantRules    = "rules"
)

// create writes a handler project, in which the variant's templates replace those of the same name.
func create(dir, name, lang, variant string) (Project, []string, error) {
	if err := checkName(name); err != nil {
		return Project{}, nil, err
	}
	l, err := languageOf(lang, name)
	if err != nil {
		return Project{}, nil, err
	}
	if variant != variantHandler {
		l.templates = append(l.templates, variant+"/common", variant+"/"+lang)
	}
	p := Project{Dir: dir, Name: name, Lang: lang, Source: l.source}
	files, err := p.files(l)
	if err != nil {
		return p, nil, err
	}
	files[manifestFile] = p.manifest(variant)
	if err := makeEmpty(dir); err != nil {
		return p, nil, err
	}
	var ownFiles []string
	for file, content := range files {
		if err := write(filepath.Join(dir, filepath.FromSlash(file)), content); err != nil {
			return p, nil, err
		}
		if !strings.HasPrefix(file, sdkFolder+"/") {
			ownFiles = append(ownFiles, file)
		}
	}
	slices.Sort(ownFiles)
	return p, ownFiles, nil
}

// makeEmpty creates the folder, or checks that an existing one is empty.
func makeEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return os.MkdirAll(dir, 0o755)
	case err != nil:
		return err
	case len(entries) > 0:
		return fmt.Errorf("%w: %s", ErrNotEmpty, dir)
	}
	return nil
}

// write writes one file, and makes scripts executable.
func write(file string, content []byte) error {
	mode := fs.FileMode(0o644)
	if path.Ext(file) == ".sh" {
		mode = 0o755
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, content, mode)
}

// files returns the contents of the project's files except kvnode.json, keyed by slash-separated path.
func (p Project) files(l language) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, folder := range append([]string{"common"}, l.templates...) {
		if err := p.expand(l, path.Join("templates", folder), files); err != nil {
			return nil, err
		}
	}
	return files, copySDK(l, files)
}

// templateData is the input of the templates. Most fields are described in the type language.
type templateData struct {
	Name, Title, What, Source, Module, Test, Guide, Needs, Breaks string
	Ignore                                                        []string
}

// expand adds the files of a folder of templates.
func (p Project) expand(l language, folder string, files map[string][]byte) error {
	content := templateData{p.Name, l.title, l.what, p.Source, p.module(), l.test, l.guide, l.needs, l.breaks, l.ignore}
	return fs.WalkDir(templates, folder, func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		raw, err := templates.ReadFile(file)
		if err != nil {
			return err
		}
		target := strings.ReplaceAll(strings.TrimPrefix(file, folder+"/"), "NAME", p.Name)
		target, isTemplate := strings.CutSuffix(target, ".tmpl")
		if !isTemplate {
			files[target] = raw
			return nil
		}
		t, err := template.New(file).Option("missingkey=error").Parse(string(raw))
		if err != nil {
			return err
		}
		var out bytes.Buffer
		err = t.Execute(&out, content)
		files[strings.Replace(target, "gitignore", ".gitignore", 1)] = out.Bytes()
		return err
	})
}

// copySDK adds the parts of the SDK that the language needs.
func copySDK(l language, files map[string][]byte) error {
	for _, part := range append([]string{"LICENSE", "build.sh"}, l.sdk...) {
		if err := copyFiles(sdk.Sources, part, sdkFolder, files); err != nil {
			return err
		}
	}
	if l.name != "go" {
		return nil
	}
	topFiles, _ := fs.Glob(sdk.Sources, "*.go") // only a bad pattern fails
	for _, part := range append(topFiles, "changes", "command", "config", "internal", "query", "rules", "shapes", "threeway", "writes") {
		if err := copyFiles(sdk.Sources, part, sdkFolder+"/plugins/sdk", files); err != nil {
			return err
		}
	}
	return copyFiles(abi.Sources, ".", sdkFolder+"/plugins/abi", files)
}

// copyFiles adds a file, or all files of a folder, below target.
func copyFiles(from fs.FS, part, target string, files map[string][]byte) error {
	return fs.WalkDir(from, part, func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		files[path.Join(target, file)], err = fs.ReadFile(from, file)
		return err
	})
}

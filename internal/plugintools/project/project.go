// Package project scaffolds and builds plugin projects. A new project is a folder with a working
// handler or functions, their tests and a copy of the SDK, so that nothing has to be downloaded. The
// SDK's script builds it with the language's own tools.
package project

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
)

// Design decisions.
//
// Why does a new handler get a copy of the SDK?
//
// So that it builds anywhere, even years later, without a network or seven package registries. The SDKs are small and
// stable. The copy comes from the kvnode binary, so it matches the host. Rejected: registry packages, which would
// need publishing and trusting for a few hundred lines; and putting the compilers, or their command lines, into
// kvnode.

// manifestFile is the file that makes a folder a project.
const manifestFile = pluginlimits.ManifestFile

// maxName is how long a name may be.
const maxName = 128

// Project is a folder with a plugin's source. All fields except Dir come from kvnode.json.
type Project struct {
	// Dir is the folder.
	Dir string `json:"-"`
	// Name is the name of the plugin and its module. An eventual table of the same name uses its
	// handler by default.
	Name string `json:"name"`
	// Lang is one of Languages.
	Lang string `json:"lang"`
	// Source is the file that is built, relative to Dir.
	Source string `json:"source"`
}

// Open reads the project in a folder. It returns an ErrManifest that says what is wrong.
func Open(dir string) (Project, error) {
	m, err := pluginlimits.ReadManifest(dir)
	p := Project{Dir: dir, Name: m.Name, Lang: m.Lang, Source: m.Source}
	if errors.Is(err, fs.ErrNotExist) {
		return p, fmt.Errorf("%w: %w", ErrManifest, err)
	}
	if err != nil { // a mistake in the file is no reason to create a new project
		return p, reword.As(err.Error(), ErrManifest, err)
	}
	if err := checkName(p.Name); err != nil {
		return p, fmt.Errorf("%w: %s: %w", ErrManifest, manifestFile, err)
	}
	if _, err := languageOf(p.Lang, p.Name); err != nil {
		return p, fmt.Errorf("%w: %s: %w", ErrManifest, manifestFile, err)
	}
	if !filepath.IsLocal(filepath.FromSlash(p.Source)) {
		return p, fmt.Errorf("%w: %s: the source %q is not in the project", ErrManifest, manifestFile, p.Source)
	}
	return p, nil
}

// Module is the path of the module that Build makes.
func (p Project) Module() string { return filepath.Join(p.Dir, p.module()) }

func (p Project) module() string { return p.Name + ".wasm" }

// checkName accepts the names that a node accepts, except that of the SDK's folder and package.
func checkName(name string) error {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	rest := strings.Trim(name, letters+"-_.")
	if name == "" || len(name) > maxName || rest != "" || !strings.Contains(letters, name[:1]) || name == sdkFolder {
		return fmt.Errorf("%w: %q", ErrName, name)
	}
	return nil
}

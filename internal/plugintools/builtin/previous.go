package builtin

import (
	"embed"
	"io/fs"
	"path"
	"strings"

	"github.com/kvnode/kvnode/plugins/examples"
)

// previous has a folder for each earlier release, with its modules and check reports, and with its commit
// in the file COMMIT. They are never rebuilt.
//
//go:embed previous/*/*/*
var previous embed.FS

// hashes has a line "NAME SHA-256" for every module that has been built in. Lines are only ever added, by
// go test ./internal/plugintools/builtin -rewrite.
//
//go:embed hashes.txt
var hashes string

// previousReleases lists the folders of previous, newest first.
func previousReleases() []string { return []string{"0.4.0", "0.3.0", "0.2.0", "0.1.0"} }

// Previous returns the handler as the release before h's has it, or false if that has none of this name.
// A node installs it while the oldest member of its cluster runs that release. It has no Example, and
// its Fuel is 0, because all released handlers have the default.
func (h Handler) Previous() (Handler, bool) {
	earlier := previousReleases()[h.releasesAgo:]
	if len(earlier) == 0 {
		return Handler{}, false
	}
	dir := path.Join("previous", earlier[0])
	report, err := previous.ReadFile(path.Join(dir, h.Name, h.Name+".check.json"))
	if err != nil {
		return Handler{}, false
	}
	return Handler{
		Name: h.Name, ThreeWay: h.ThreeWay,
		module: func() []byte { return mustReadPrevious(dir, h.Name) }, report: string(report), releasesAgo: h.releasesAgo + 1,
	}, true
}

func mustReadPrevious(dir, name string) []byte {
	folder, err := fs.Sub(previous, dir)
	var module []byte
	if err == nil {
		module, err = examples.Read(folder, name)
	}
	if err != nil {
		panic("builtin: a handler of an earlier release without its module: " + err.Error())
	}
	return module
}

// Hashes lists the SHA-256 of every module that has been built in under the handler's name, oldest first.
// Only these are replaced in an upgrade. The result is not nil.
func (h Handler) Hashes() []string {
	out := []string{}
	for line := range strings.Lines(hashes) {
		if name, sha, _ := strings.Cut(strings.TrimSpace(line), " "); name == h.Name {
			out = append(out, sha)
		}
	}
	return out
}

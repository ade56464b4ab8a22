package builtin

import (
	"embed"
	"io/fs"
	"path"
	"strings"

	"github.com/kvnode/kvnode/plugins/examples"
)

// previous has the modules and check reports of the last release, whose commit is in the file COMMIT. They are never
// rebuilt.
//
//go:embed previous/*/*
var previous embed.FS

// hashes has a line "NAME SHA-256" for every module that has been built in. Lines are only ever added, by
// go test ./internal/plugintools/builtin -rewrite.
//
//go:embed hashes.txt
var hashes string

// Previous returns the handler as the last release has it, or false if that has none of this name, or if h is from
// there. A node installs it while a member of its cluster runs that release. It has no Example, and its Fuel is 0,
// because all released handlers have the default.
func (h Handler) Previous() (Handler, bool) {
	report, err := previous.ReadFile(path.Join("previous", h.Name, h.Name+".check.json"))
	if isPrevious := h.report != ""; isPrevious || err != nil {
		return Handler{}, false
	}
	return Handler{Name: h.Name, ThreeWay: h.ThreeWay, module: func() []byte { return mustReadPrevious(h.Name) }, report: string(report)}, true
}

func mustReadPrevious(name string) []byte {
	folder, err := fs.Sub(previous, "previous")
	var module []byte
	if err == nil {
		module, err = examples.Read(folder, name)
	}
	if err != nil {
		panic("builtin: a handler of the last release without its module: " + err.Error())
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

package datadir

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/kvnode/kvnode/internal/base/durable"
)

// nameFile has the name under which the directory was last used, so that a node keeps it if its host is renamed.
const nameFile = "node.name"

// NodeName returns the name of the node that has last used a directory, or "" if that is unknown.
func NodeName(path string) string {
	if path == "" {
		return ""
	}
	text, _ := os.ReadFile(filepath.Join(path, nameFile)) // Open reports a directory that cannot be read
	return strings.TrimSpace(string(text))
}

// SaveName writes the file that NodeName reads, unless another process has the directory.
func (d *Dir) SaveName() {
	if d.storePath == "" || NodeName(d.cfg.Path) == d.cfg.Node {
		return
	}
	if err := durable.WriteFile(filepath.Join(d.cfg.Path, nameFile), []byte(d.cfg.Node+"\n")); err != nil {
		d.cfg.Logger.Warn("the node's name could not be saved: give --name at its next start", "node", d.cfg.Node, "error", err)
	}
}

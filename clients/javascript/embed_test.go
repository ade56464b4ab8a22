package javascript_test

import (
	"io/fs"
	"os"
	"path"
	"testing"

	"github.com/kvnode/kvnode/clients/javascript"
)

// A new folder needs a pattern of its own. Without it, the page of 'kvnode demo --app' would not load.
func TestEveryModuleIsEmbedded(t *testing.T) {
	err := fs.WalkDir(os.DirFS("."), "src", func(name string, _ fs.DirEntry, err error) error {
		switch name {
		case "src/offline/generated": // the demo generates it too
			return fs.SkipDir
		case "src/react", "src/testing": // a page cannot load them as they are
			return fs.SkipDir
		}
		if err == nil && path.Ext(name) == ".js" {
			_, err = fs.Stat(javascript.Files, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

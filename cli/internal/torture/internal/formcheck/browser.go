package formcheck

import (
	"context"
	_ "embed" // for the script
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/jshandlers"
	"github.com/kvnode/kvnode/cli/internal/torture/internal/editcheck"
	"github.com/kvnode/kvnode/clients/javascript"
)

// Sync asks the browser to deliver its writes, and to bring its copy up to date.
const Sync editcheck.Action = "sync"

// TakeReports asks the browser to dismiss the overlaps in its status. The answer's value has them as a list of kv.OverlapReport.
const TakeReports editcheck.Action = "take-reports"

//go:embed browser.mjs
var browserScript []byte

//go:embed forms.mjs
var formsScript []byte

// StartBrowser runs the browser's store, connected to the node at addr. It creates dir for the client's source and forms.mjs.
//
// The store runs in Node.js, unless command names another program. That gets the node's URL, the table and dir as
// further arguments. internal/dev/scripts/forms/browser.mjs is one that drives a real browser.
func StartBrowser(ctx context.Context, command, dir, addr string, log io.Writer) (*editcheck.Program, error) {
	if err := os.CopyFS(dir, javascript.Files); err != nil {
		return nil, fmt.Errorf("copy the JavaScript client: %w", err)
	}
	for name, content := range map[string][]byte{
		"package.json": []byte(`{"type":"module"}`), "browser.mjs": browserScript, "forms.mjs": formsScript,
		jshandlers.Path: jshandlers.Module(),
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			return nil, fmt.Errorf("copy the JavaScript client: %w", err)
		}
	}
	if command == "" {
		command = "node " + quoteForShell(filepath.Join(dir, "browser.mjs"))
	}
	return editcheck.StartProgram(ctx, fmt.Sprintf("%s http://%s %s %s", command, addr, Table, quoteForShell(dir)), log)
}

func quoteForShell(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

package table

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/kv"
)

// askedSchema returns the text that --schema gives or names, or "" without the flag.
func (sh *commands) askedSchema(c *cli.Context) (string, error) {
	given := strings.TrimSpace(c.String("schema"))
	isInline := strings.HasPrefix(given, "{") || slices.Contains([]string{kv.AnyJSON, "false", kv.NoSchema}, given)
	if isInline || !c.IsSet("schema") {
		return given, nil
	}
	if given == "" {
		return "", shell.Usagef("--schema is empty: give a file, a JSON Schema, true or %s", kv.NoSchema)
	}
	text, err := sh.readSchema(c, c.String("schema"))
	switch {
	case err != nil:
		return "", fmt.Errorf("read the schema: %w", err)
	case len(text) > kv.MaxSchemaBytes:
		return "", shell.Usagef("the schema has more than %d KiB: shorten it", kv.MaxSchemaBytes>>10)
	case len(text) == 0: // the node would take it for not given
		return "", shell.Usagef("the schema in %s is empty: write true into it to accept any JSON", shell.Quoted(given))
	}
	return string(text), nil
}

// readSchema reads a file or standard input as UTF-8, or enough of it to exceed the limit.
func (sh *commands) readSchema(c *cli.Context, name string) ([]byte, error) {
	var r io.Reader
	if name == "-" {
		r = shell.Interruptible(c.Context, sh.Stdin)
	} else {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer func() { _ = file.Close() }() // it was only read
		r = file
	}
	return io.ReadAll(io.LimitReader(input.NewReader(r), kv.MaxSchemaBytes+1))
}

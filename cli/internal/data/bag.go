package data

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// valuesOf returns the values of a key of a bag, or the one value of any other key.
func valuesOf(e kv.Entry) [][]byte {
	if len(e.Values) > 0 {
		return e.Values
	}
	return [][]byte{e.Value}
}

// showValues prints the values of a key of a bag in full, one per line. It quotes those that could
// not be read back from a line.
func (sh *commands) showValues(values [][]byte) error {
	out := bufio.NewWriter(sh.Stdout)
	for _, value := range values {
		line := string(value)
		if line == "" || line[0] == '"' || !shell.IsPlain(line) {
			line = strconv.Quote(line)
		}
		_, _ = fmt.Fprintln(out, line) // Flush returns the error
	}
	return shell.WrapOutputError(out.Flush())
}

// valueLines formats values as the indented lines that follow a change in a watch.
func valueLines(label string, values [][]byte) string {
	var lines strings.Builder
	for _, value := range values {
		lines.WriteString("\n  " + label + " " + previousText(kv.PreviousValue{Value: value}))
	}
	return lines.String()
}

// delValue implements 'del --value'.
func (sh *commands) delValue(c *cli.Context) error {
	if slices.ContainsFunc(SelectingFlags(), c.IsSet) {
		return shell.Usagef("--value removes one value of one key: name the key instead of a pattern")
	}
	args, err := shell.OperandsWithFlag(c, "TABLE KEY", "--value VALUE")
	if err != nil {
		return err
	}
	table, key := args[0], args[1]
	value, err := sh.readValue(c, c.String("value"))
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		options := kv.CallOptionsOf(ctx)
		options.OmitPrevious = true
		removal, err := client.Remove(kv.WithCallOptions(ctx, options), table, key, value, removeOptions(c)...)
		switch {
		case err != nil:
			return &shell.KeyError{Step: fmt.Sprintf("remove a value of %s from %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
		case sh.JSON:
			return sh.Show(c, httpwire.RemovalJSON{WrittenJSON: httpwire.NewWrittenJSON([]string{key}, removal.Written, false), Removed: removal.Removed}, nil)
		case !removal.Removed:
			sh.Notef("nothing was removed: %s does not have exactly this value", shell.Quoted(key))
		}
		return nil
	})
}

// removeOptions returns the options of 'del --value', which writeOptions has validated.
func removeOptions(c *cli.Context) []kv.WriteOption {
	opts := []kv.WriteOption{kv.WithAck(kv.AckLevel(c.String("ack")))}
	if token := tokenOf(c, "context") + tokenOf(c, "if-unchanged"); token != "" { // they mean the same in a strong table
		opts = append(opts, kv.IfUnchanged(token))
	}
	return opts
}

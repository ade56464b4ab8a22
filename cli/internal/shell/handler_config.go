package shell

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/plugins"
)

// The names of the flags that [WithHandlerConfigFlags] adds.
const (
	HandlerConfigName     = "handler-config"
	HandlerConfigFileName = "handler-config-file"
)

// WithHandlerConfigFlags appends the flags that give a handler configuration. Read them with
// [Shell.HandlerConfig].
func WithHandlerConfigFlags(flags ...cli.Flag) []cli.Flag {
	return append(flags,
		&cli.StringFlag{Name: HandlerConfigName, Usage: "configuration `TEXT` for the handler, at most 16 KiB"},
		&cli.StringFlag{Name: HandlerConfigFileName, Usage: "read the handler's configuration from `FILE`, or from stdin for '-'"},
	)
}

// HandlerConfig returns the handler configuration that the command line gives, and whether it gives
// one. It rejects an empty one, which could erase a table's configuration by accident.
func (sh *Shell) HandlerConfig(c *cli.Context) (config string, isSet bool, err error) {
	switch hasText, hasFile := c.IsSet(HandlerConfigName), c.IsSet(HandlerConfigFileName); {
	case hasText && hasFile:
		return "", false, Usagef("--%s and --%s exclude each other: give one of them", HandlerConfigName, HandlerConfigFileName)
	case hasText:
		config = c.String(HandlerConfigName)
	case hasFile:
		if config, err = sh.readHandlerConfig(c); err != nil {
			return "", false, err
		}
	default:
		return "", false, nil
	}
	switch {
	case config == "":
		return "", false, Usagef("the handler configuration is empty: give one, or omit the flag")
	case len(config) > plugins.MaxConfigBytes:
		return "", false, Usagef("the handler configuration has more than %d bytes: shorten it", plugins.MaxConfigBytes)
	case !utf8.ValidString(config):
		return "", false, Usagef("the handler configuration is not UTF-8 text: convert it")
	}
	return config, true, nil
}

// readHandlerConfig reads the configuration's file, or enough of it to exceed the limit. It converts
// the encoding and the line ends, so that the same text is the same configuration on every system.
func (sh *Shell) readHandlerConfig(c *cli.Context) (string, error) {
	var r io.Reader
	switch name := c.String(HandlerConfigFileName); name {
	case "-":
		r = Interruptible(c.Context, sh.Stdin)
	default:
		file, err := os.Open(name)
		if err != nil {
			return "", fmt.Errorf("read the handler configuration: %w", err)
		}
		defer func() { _ = file.Close() }() // it was only read
		r = file
	}
	config, err := io.ReadAll(io.LimitReader(input.NewReader(r), 2*plugins.MaxConfigBytes+1))
	if err != nil {
		return "", fmt.Errorf("read the handler configuration: %w", err)
	}
	return strings.ReplaceAll(string(config), "\r\n", "\n"), nil
}

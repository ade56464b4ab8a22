package data

// The flags of put and get for files: their media types, and their siblings.

import (
	"context"
	"fmt"
	"io"
	"mime"
	"path"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func contentTypeFlag() cli.Flag {
	return &cli.StringFlag{
		Name:  "content-type",
		Usage: "content tables only: store this `MEDIATYPE`, such as image/png, or 'auto' for the type that the extension of KEY suggests",
	}
}

// withContentType adds the option for --content-type to those of a put.
func withContentType(c *cli.Context, key string, opts []rest.WriteOption) ([]rest.WriteOption, error) {
	switch mediaType := c.String("content-type"); {
	case !c.IsSet("content-type"):
		return opts, nil
	case mediaType == "":
		return nil, shell.EmptyFlag("content-type")
	case mediaType != "auto":
		return append(opts, rest.WithContentType(mediaType)), nil
	}
	guess := mime.TypeByExtension(path.Ext(key))
	if guess == "" {
		return nil, shell.Usagef("the key %s has no extension that this machine knows: name the type, as in --content-type image/png", shell.Quoted(key))
	}
	return append(opts, rest.WithContentType(guess)), nil
}

func siblingFlag() cli.Flag {
	return &cli.StringFlag{Name: "sibling", Usage: "print the value of this `VERSION` of the key: its number or its dot, as --siblings shows them"}
}

// getSibling implements 'get --sibling'.
func (sh *commands) getSibling(c *cli.Context, table string, keys []string) error {
	if len(keys) > 1 || c.Bool("siblings") || c.Bool("number") || c.String("output") == "json" {
		return shell.Usagef("--sibling prints the bytes of one value: give one key, and omit --siblings, --number and --output json")
	}
	key := keys[0]
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		e, err := client.Get(ctx, table, key)
		if err != nil && len(e.Siblings) == 0 { // otherwise only the value that readers see is absent or unreadable
			return &shell.KeyError{Step: fmt.Sprintf("get %s from %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
		}
		sh.warnIfUnresolved(table, e)
		switch v, err := chooseSibling(e, c.String("sibling")); {
		case err != nil:
			step := fmt.Sprintf("get a sibling of %s from %s", shell.Quoted(key), shell.Quoted(table))
			return &shell.KeyError{Step: step, Table: table, Key: key, Hint: "list them with 'kvnode get TABLE KEY --siblings'", Err: err}
		case valueio.IsOmitted(v.Value, v.Content):
			return sh.download(c, table, key, v.Content.Size, func(ctx context.Context, client *rest.Client) (io.ReadSeekCloser, error) {
				return client.OpenSibling(ctx, table, key, v.Dot)
			})
		case len(e.Values) > 0:
			return sh.showValues(e.Values)
		default:
			return sh.showValue(v.Value)
		}
	})
}

// chooseSibling returns the version with a number, counted from 1, or with a dot.
func chooseSibling(e kv.Entry, given string) (kv.Version, error) {
	i := slices.IndexFunc(e.Siblings, func(v kv.Version) bool { return v.Dot == given })
	if n, err := strconv.Atoi(given); i < 0 && err == nil {
		i = n - 1
	}
	switch {
	case i < 0 || i >= len(e.Siblings):
		return kv.Version{}, fmt.Errorf("%w: the key has %s, and none is %s", kv.ErrNotFound, shell.Plural(len(e.Siblings), "version"), shell.Quoted(given))
	case e.Siblings[i].Deleted:
		return kv.Version{}, fmt.Errorf("%w: version %d is a delete", kv.ErrNotFound, i+1)
	}
	return e.Siblings[i], nil
}

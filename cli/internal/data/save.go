package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const baseFileName = "base-file"

var errWrongBaseFile = reword.As("bad context: --"+baseFileName+" does not hold the value that was read with --context: "+
	"write it with 'jq -j .value', and edit a copy", kv.ErrBadContext)

var errKeyDeleted = reword.As("not found: the key has been deleted since you read it, and stays deleted: "+
	"to bring it back, use 'kvnode conflict restore' if you are logged in, or else 'kvnode trash' or 'kvnode put'", kv.ErrNotFound)

func baseFileFlag() cli.Flag {
	return &cli.StringFlag{
		Name: baseFileName, TakesFile: true,
		Usage: "three-way tables only: `FILE` with the value that you read together with --context, and then edited into VALUE",
	}
}

// putSave implements put with --base-file.
func (sh *commands) putSave(c *cli.Context, table, key, arg string) error {
	seen, err := sh.seenInFlags(c, key, arg)
	if err != nil {
		return err
	}
	opts, err := editOptions(c)
	if err != nil {
		return err
	}
	value, err := sh.readValue(c, arg)
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		failed := &shell.KeyError{Step: fmt.Sprintf("save %s in %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key}
		seen.Value, failed.Err = checkedBase(ctx, client, table, seen)
		if failed.Err != nil {
			return failed
		}
		if seen.Exists() && bytes.Equal(value, seen.Value) && !c.IsSet("ttl") {
			sh.Notef("the value equals that in --%s, so nothing was written: that file must hold the value as it was read", baseFileName)
		}
		written, err := sh.save(ctx, client, table, seen, value, opts)
		// A node can check the base if it was a merged value. "jq -r .value > FILE" adds a newline to it.
		if base, hasNewline := cutNewline(seen.Value); hasNewline && errors.Is(err, kv.ErrBadContext) {
			seen.Value = base
			written, err = sh.save(ctx, client, table, seen, value, opts)
		}
		if err == nil {
			return sh.showWritten(c, "replaced", []string{key}, written)
		}
		failed.Err = err
		if unconfirmed, is := errors.AsType[*kv.UnconfirmedSaveError](err); is {
			failed.Hint = "run this command again with --idempotency-key " + shell.QuoteArg(unconfirmed.IdempotencyKey) + ", and it counts once"
		}
		return failed
	})
}

// checkedBase returns the base of a save. A node asks for the base only once it has forgotten the read, so a script that
// passes a wrong one would work until then. While the key is unchanged, the base can be compared with its value.
func checkedBase(ctx context.Context, client *rest.Client, table string, seen kv.Entry) ([]byte, error) {
	now, err := client.Get(ctx, table, seen.Key)
	trimmed, _ := cutNewline(seen.Value)
	switch {
	case errors.Is(err, rest.ErrUnreachable):
		return nil, err //nolint:wrapcheck // the caller names the step
	case err != nil, !seen.Exists(), now.Context != seen.Context:
		return seen.Value, nil //nolint:nilerr // the key may be absent, or the user may only write it
	case bytes.Equal(now.Value, seen.Value), bytes.Equal(now.Value, trimmed):
		return now.Value, nil
	}
	return nil, errWrongBaseFile
}

// seenInFlags returns the entry that --context and --base-file describe. The context says if the key was absent.
func (sh *commands) seenInFlags(c *cli.Context, key, arg string) (kv.Entry, error) {
	switch file := c.String(baseFileName); {
	case file == "":
		return kv.Entry{}, shell.EmptyFlag(baseFileName)
	case !c.IsSet("context"):
		return kv.Entry{}, shell.Usagef("--%s needs --context: 'kvnode get TABLE KEY --output json' prints both the value and its context; "+
			"for an edit whose read you do not have, give '--context %s'", baseFileName, caller.NoVersionContext)
	case file == "-" && arg == "-":
		return kv.Entry{}, shell.Usagef("the base and the value cannot both come from stdin: put one of them in a file")
	case c.IsSet("content-type"):
		return kv.Entry{}, shell.Usagef("--content-type is for content tables, and --%s for three-way tables: omit one", baseFileName)
	}
	base, err := sh.ReadFile(c.Context, c.String(baseFileName))
	if err != nil {
		return kv.Entry{}, fmt.Errorf("--%s: %w", baseFileName, err)
	}
	if len(base) > kv.MaxValueBytes {
		return kv.Entry{}, fmt.Errorf("--%s: %w", baseFileName, kv.ErrValueTooLarge)
	}
	if tokenOf(c, "context") == caller.AbsentContext {
		return kv.Entry{Key: key}, nil
	}
	return kv.Entry{Key: key, Value: base, Siblings: []kv.Version{{Value: base}}, Context: tokenOf(c, "context")}, nil
}

func cutNewline(text []byte) (_ []byte, found bool) {
	text, found = bytes.CutSuffix(text, []byte("\n"))
	return bytes.TrimSuffix(text, []byte("\r")), found
}

// save saves a value, tells the user about its overlaps or a failed merge, and returns the result in the form of a put's.
func (sh *commands) save(ctx context.Context, client *rest.Client, table string, seen kv.Entry, value []byte, opts []kv.WriteOption) (kv.Written, error) {
	var acked int
	saved, err := client.Save(ctx, table, seen, value, append(slices.Clip(opts), func(o *kv.WriteOptions) { o.Internal.Acked = &acked })...)
	if err != nil {
		return kv.Written{}, err //nolint:wrapcheck // the callers name the step
	}
	if saved.KeyDeleted {
		return kv.Written{}, errKeyDeleted
	}
	if saved.NumOverlaps > 0 {
		key := &shell.KeyError{Table: table, Key: seen.Key}
		sh.Notef("saved, but edits of this key overlap at %s: %s", shell.Quoted(strings.Join(saved.Overlaps, ", ")),
			key.ExpandHint("'kvnode conflict show TABLE KEY' shows what was discarded"))
	}
	if saved.Conflict != "" { // a typo in JSON, for example, leaves the key failed
		if now, err := client.Get(ctx, table, seen.Key); err == nil && now.State != kv.Unavailable {
			sh.warnIfUnresolved(table, now)
		}
	}
	return kv.Written{
		Contexts: []string{saved.Context}, Acked: acked, Pending: saved.Pending,
		Conflict: saved.Conflict, Overlaps: saved.Overlaps, NumOverlaps: saved.NumOverlaps,
	}, nil
}

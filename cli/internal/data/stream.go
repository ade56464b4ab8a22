package data

// Values of more than kv.MaxValueBytes, which only content tables have, are streamed.

import (
	"context"
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// putValue writes an argument, or stdin if that is "-", and passes the outcome to report.
func (sh *commands) putValue(c *cli.Context, table, key, arg string, opts []rest.WriteOption, report func(kv.Written, error) error) (err error) {
	var long io.Reader
	short := []byte(arg)
	if arg == "-" {
		if short, long, err = valueio.ReadHead(shell.Interruptible(c.Context, sh.Stdin), kv.MaxValueBytes); err != nil {
			return fmt.Errorf("stdin: %w", err)
		}
	}
	if long == nil {
		return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
			return report(client.Put(ctx, table, []kv.KV{{Key: key, Value: short}}, opts...))
		})
	}
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		size, _ := shell.SizeOf(sh.Stdin)
		bar := sh.NewByteCounter("uploading", size)
		written, err := client.PutFrom(ctx, table, key, &shell.CountingReader{Reader: long, Bar: bar}, opts...)
		bar.Stop()
		return report(written, err)
	})
}

// opener opens a value for download.
type opener func(context.Context, *rest.Client) (io.ReadSeekCloser, error)

// download copies a value to stdout. It shows its progress only if that is a file, because a
// program at the end of a pipe may write to the same terminal.
func (sh *commands) download(c *cli.Context, table, key string, size int64, open opener) error {
	if shell.IsTerminal(sh.Stdout) && size > kv.MaxValueBytes {
		return shell.Usagef("the value has %d bytes, too many for a terminal: redirect the output to a file", size)
	}
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		bar := shell.StartCounter(nil, 0, nil)
		if _, isFile := shell.SizeOf(sh.Stdout); isFile {
			bar = sh.NewByteCounter("downloading", size)
		}
		defer bar.Stop()
		from, err := open(ctx, client)
		if err == nil {
			err = sh.copyValue(&shell.CountingReader{Reader: from, Bar: bar})
			_ = from.Close() // it was only read
		}
		if err != nil {
			return &shell.KeyError{Step: fmt.Sprintf("get %s from %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
		}
		return nil
	})
}

// copyValue is showValue for a reader. Only a terminal needs the value in memory.
func (sh *commands) copyValue(from io.Reader) error {
	if !shell.IsTerminal(sh.Stdout) {
		_, err := io.Copy(sh.Stdout, from)
		return err
	}
	value, err := valueio.ReadAll(from)
	if err != nil {
		return err
	}
	return sh.showValue(value)
}

package data

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// checkErase refuses the flags of del that --erase cannot honor.
func checkErase(c *cli.Context) error {
	if !c.Bool("erase") {
		return nil
	}
	return refuseFlags(c, "cannot be used with --erase: delete without --erase first, and then run 'kvnode del TABLE KEY --erase'",
		"value", "context", "if-unchanged", shell.IdempotencyKeyName)
}

// deleteKeys deletes keys, or erases them.
func (sh *commands) deleteKeys(ctx context.Context, c *cli.Context, client *rest.Client, table string, keys []string, opts []rest.WriteOption) (kv.Written, error) {
	if !c.Bool("erase") {
		return client.Delete(ctx, table, keys, opts...)
	}
	written, err := client.Erase(ctx, table, keys, opts...)
	if err == nil {
		sh.WarnOfAbsent(shell.AbsentMembers(ctx, client), shell.ErasesLater)
	}
	return written, err
}

// erasesPrefix reports whether del is to erase everything below a prefix, including the keys that are already deleted.
func erasesPrefix(c *cli.Context) bool {
	return c.Bool("erase") && c.IsSet("prefix") && !c.IsSet("json-key")
}

// deleteSelected deletes or erases the keys that a pattern selects, and returns their number.
func (sh *commands) deleteSelected(ctx context.Context, c *cli.Context, client *rest.Client, table string, p kv.Pattern, opts []rest.WriteOption) (n int, err error) {
	if !c.Bool("erase") {
		return client.DeleteMatching(ctx, table, p, opts...)
	}
	if erasesPrefix(c) {
		n, err = client.ErasePrefix(ctx, table, c.String("prefix"), opts...)
	} else {
		n, err = eraseEach(ctx, client, table, p, opts)
	}
	if err == nil {
		sh.WarnOfAbsent(shell.AbsentMembers(ctx, client), shell.ErasesLater)
	}
	return n, err
}

// eraseEach erases the keys that a pattern selects by their names.
func eraseEach(ctx context.Context, client *rest.Client, table string, p kv.Pattern, opts []rest.WriteOption) (n int, _ error) {
	const batchKeys = 1000 // which fit into a request however long they are
	for q := (kv.Query{Pattern: p, AnyOrder: true, KeysOnly: true, Limit: kv.MaxBatch}); ; {
		var keys []string
		next, err := client.ScanEach(ctx, table, q, func(e kv.Entry) bool {
			keys = append(keys, e.Key)
			return true
		})
		if err != nil {
			return n, err
		}
		for batch := range slices.Chunk(keys, batchKeys) {
			if _, err := client.Erase(ctx, table, batch, opts...); err != nil {
				return n, err
			}
			n += len(batch)
		}
		if q.After = next; next == "" {
			return n, nil
		}
	}
}

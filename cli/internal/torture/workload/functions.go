package workload

import (
	"context"
	_ "embed" // for the plugin
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// The functions in plugin/functions.c do the same as the clients' other requests, so the same checks
// apply to both.
const (
	pluginName = "torture"
	// wildcard as the expected value matches any, and as the new value leaves the key unchanged.
	wildcard = "*"
)

//go:embed plugin/functions.wasm
var pluginModule string

// swap is one key of a compare-and-swap. The empty value stands for an absent key.
type swap struct{ key, expected, next string }

// callSwap changes all keys if they have the expected values, and otherwise returns kv.ErrConflict.
// It returns the version of the write.
func (r *recorder) callSwap(ctx context.Context, c caller, table string, swaps ...swap) (version uint64, _ error) {
	call := kv.FunctionCall{Plugin: pluginName}
	for _, s := range swaps {
		call.Keys, call.Arg = append(call.Keys, s.key), fmt.Appendf(call.Arg, "%s\n%s\n", s.expected, s.next)
	}
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{Report: func(v kv.VersionInfo) { version = v.Version }})
	switch _, err := c.api.CallCommand(ctx, table, call); {
	case errors.Is(err, kv.ErrRefused):
		return 0, kv.ErrConflict
	case err != nil:
		return 0, err
	}
	r.count(countCommands)
	return version, nil
}

// callIncrement adds 1 to a key, and returns the sum.
func (r *recorder) callIncrement(ctx context.Context, c caller, table, key string) (int64, error) {
	result, err := c.api.CallCommand(ctx, table, kv.FunctionCall{Plugin: pluginName, Keys: []string{key}})
	if err != nil {
		return 0, err
	}
	r.count(countCommands)
	sum, err := strconv.ParseInt(string(result.Reply), 10, 64)
	if err != nil {
		r.fail("an increment was answered with %.40q", result.Reply)
	}
	return sum, err
}

// callList returns the values of the keys, which are empty for absent ones.
func (r *recorder) callList(ctx context.Context, c caller, table string, keys ...string) ([]string, error) {
	values := make([]string, len(keys))
	switch result, err := c.api.CallQuery(ctx, table, kv.FunctionCall{Plugin: pluginName, Keys: keys}); {
	case errors.Is(err, kv.ErrNotFound):
	case err != nil:
		return nil, err
	default:
		copy(values, strings.Split(string(result.Reply), "\n"))
		r.count(countQueries)
	}
	return values, nil
}

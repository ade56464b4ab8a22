package functions

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// maxPluginRefBytes is more than the longest name with a number, or a SHA-256.
const maxPluginRefBytes = 256

// CheckCommand refuses a call of a command that no kind of table would accept. Errors:
// kv.ErrBadCall, kv.ErrBadKey.
func CheckCommand(c kv.FunctionCall, o kv.WriteOptions) error {
	if o != (kv.WriteOptions{Ack: o.Ack}) {
		return fmt.Errorf("%w: a command takes no condition and no time to live: let the function decide them", kv.ErrBadCall)
	}
	return checkCall(c)
}

// CheckQuery is CheckCommand for a query.
func CheckQuery(c kv.FunctionCall) error {
	if c.IfExists {
		return fmt.Errorf("%w: if_exists is for commands: leave it out", kv.ErrBadCall)
	}
	return checkCall(c)
}

// CheckTransform is CheckCommand for a transform.
func CheckTransform(t kv.Transform) error { return checkFunction(t.Plugin, t.Arg) }

func checkFunction(plugin string, arg []byte) error {
	switch {
	case plugin == "" || len(plugin) > maxPluginRefBytes:
		return fmt.Errorf("%w: name the plugin as NAME, NAME@NUMBER or a SHA-256, not %.40q", kv.ErrBadCall, plugin)
	case len(arg) > kv.MaxCallBytes:
		return fmt.Errorf("%w: the argument is larger than 1 MiB: store large data under a key, and name that", kv.ErrBadCall)
	}
	return nil
}

func checkCall(c kv.FunctionCall) error {
	if err := checkFunction(c.Plugin, c.Arg); err != nil {
		return err
	}
	if len(c.Keys) == 0 || len(c.Keys) > kv.MaxCallKeys {
		return fmt.Errorf("%w: it names %d keys: name 1 to %d", kv.ErrBadCall, len(c.Keys), kv.MaxCallKeys)
	}
	for i, key := range c.Keys {
		if err := tablerules.CheckKey(key); err != nil {
			return err
		}
		if slices.Contains(c.Keys[:i], key) {
			return fmt.Errorf("%w: the key %.64q is given twice: name each key once", kv.ErrBadCall, key)
		}
	}
	return nil
}

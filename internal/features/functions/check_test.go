package functions_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
)

func numberedKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}

func TestCallsAreAcceptedUpToTheirLimits(t *testing.T) {
	t.Parallel()
	one, longest := []string{"k"}, strings.Repeat("k", kv.MaxKeyBytes)
	for name, tc := range map[string]struct {
		call kv.FunctionCall
		want error
	}{
		"most keys":        {kv.FunctionCall{Plugin: "p", Keys: numberedKeys(kv.MaxCallKeys)}, nil},
		"longest key":      {kv.FunctionCall{Plugin: "p", Keys: []string{longest}}, nil},
		"largest argument": {kv.FunctionCall{Plugin: "p", Keys: one, Arg: make([]byte, kv.MaxCallBytes)}, nil},
		"no plugin":        {kv.FunctionCall{Keys: one}, kv.ErrBadCall},
		"long plugin":      {kv.FunctionCall{Plugin: longest, Keys: one}, kv.ErrBadCall},
		"no key":           {kv.FunctionCall{Plugin: "p"}, kv.ErrBadCall},
		"too many keys":    {kv.FunctionCall{Plugin: "p", Keys: numberedKeys(kv.MaxCallKeys + 1)}, kv.ErrBadCall},
		"repeated key":     {kv.FunctionCall{Plugin: "p", Keys: []string{"a", "b", "a"}}, kv.ErrBadCall},
		"empty key":        {kv.FunctionCall{Plugin: "p", Keys: []string{"a", ""}}, kv.ErrBadKey},
		"long key":         {kv.FunctionCall{Plugin: "p", Keys: []string{longest + "k"}}, kv.ErrBadKey},
		"large argument":   {kv.FunctionCall{Plugin: "p", Keys: one, Arg: make([]byte, kv.MaxCallBytes+1)}, kv.ErrBadCall},
	} {
		require.ErrorIs(t, functions.CheckCommand(tc.call, kv.WriteOptions{}), tc.want, name)
		require.ErrorIs(t, functions.CheckQuery(tc.call), tc.want, name)
	}
}

func TestOptionsThatACallWouldIgnoreAreRefused(t *testing.T) {
	t.Parallel()
	call := kv.FunctionCall{Plugin: "p", Keys: []string{"k"}, IfExists: true}
	require.NoError(t, functions.CheckCommand(call, kv.GatherOptions(kv.WithAck(kv.AckAll))))
	for _, option := range []kv.WriteOption{kv.WithContext("1"), kv.IfUnchanged(""), kv.IfAbsent(), kv.IfPresent(), kv.WithTTL(time.Hour)} {
		require.ErrorIs(t, functions.CheckCommand(call, kv.GatherOptions(option)), kv.ErrBadCall)
	}
	require.ErrorIs(t, functions.CheckQuery(call), kv.ErrBadCall)
}

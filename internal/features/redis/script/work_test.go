package script_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/script"
)

// slowStep is a statement that takes few instructions and much time. Its setup follows withMebibyte.
type slowStep struct{ setup, statement string }

func (s slowStep) repeated(times int) string {
	return fmt.Sprint(withMebibyte, s.setup, " local v for i = 1, ", times, " do ", s.statement, " end")
}

func slowSteps() map[string]slowStep {
	const (
		twin    = "local u = s:sub(1, -2) .. 'a'"
		digits  = "local u = '1' for i = 1, 18 do u = u .. u end"
		numbers = "t = {s:byte(1, 7000)}"
		fields  = "for i = 1, 7000 do t[-i] = 1 end"
	)
	return map[string]slowStep{
		"equality":         {twin, "v = s == u"},
		"order":            {twin, "v = s < u"},
		"lookup":           {"t[s] = 1", "v = t[s]"},
		"assignment":       {"", "t[s] = 1 t[s] = nil"},
		"length":           {"", "t[100000] = 1 t[100000] = nil v = #t"},
		"arguments":        {numbers + " local function f(...) return ... end", "f(unpack(t))"},
		"concatenation":    {"", "v = s .. 'a'"},
		"arithmetic":       {digits, "v = u + 1"},
		"tonumber":         {"", "tonumber(s)"},
		"error":            {"", "pcall(function() error(s) end)"},
		"next in array":    {"t[100000] = 1", "next(t)"},
		"next in fields":   {fields + " for i = 1, 6999 do t[-i] = nil end", "next(t)"},
		"string.byte":      {"", "s:byte(1, 7000)"},
		"string.upper":     {"", "s:upper()"},
		"string.reverse":   {"", "s:reverse()"},
		"string.sub":       {"", "s:sub(2)"},
		"format of quotes": {"", "string.format('%q', s)"},
		"format of floats": {numbers + " local u = '%f' for i = 1, 12 do u = u .. u end", "u:format(unpack(t))"},
		"table.concat":     {numbers, "table.concat(t)"},
		"table.insert":     {"t[100000] = 1", "table.insert(t, 1, 1) table.remove(t, 1)"},
		"table.maxn":       {fields, "table.maxn(t)"},
		"sort of numbers":  {numbers, "table.sort(t)"},
		"sort of strings":  {twin + " t = {s, u, s, u}", "table.sort(t)"},
		"redis.sha1hex":    {"", "redis.sha1hex(s)"},
		"long argument":    {"", "redis.call('echo', s)"},
		"many arguments":   {numbers, "redis.call('del', unpack(t))"},
	}
}

// Only 250,000 instructions would otherwise bound each of these, to between seconds and minutes.
func TestSlowStepsCountAsWorkAndAlwaysTheSame(t *testing.T) {
	testsize.SkipUnderRace(t)
	used := newRunner()
	for name, step := range slowSteps() {
		work := func(r *script.Runner, times int) int {
			require.Equal(t, "$-1\r\n", mustRun(t, r, step.repeated(times)), name)
			return r.LastWork()
		}
		thrice := work(used, 3)
		require.Equal(t, work(newRunner(), 3), thrice, name)
		require.Greater(t, (thrice-work(used, 1))/2, redis.MaxScriptWork/40_000, name)
	}
}

func TestWorkLimitAbortsTheRun(t *testing.T) {
	testsize.SkipUnderRace(t)
	steps := slowSteps()
	for _, name := range testsize.Pick([]string{"order"}, slices.Sorted(maps.Keys(steps))) {
		_, err := run(newRunner(), "pcall(function() "+steps[name].repeated(1e6)+" end)")
		require.ErrorAs(t, err, new(script.LimitError), name)
		require.ErrorContains(t, err, "400 million units of work", name)
	}
}

func TestOnlyALongRunEndsAtItsDeadline(t *testing.T) {
	past, step := time.Unix(1, 0), slowSteps()["concatenation"]
	require.NoError(t, newRunner().Run(new(resp.Writer), []byte(step.repeated(1)), nil, nil, past, command))
	require.ErrorIs(t, newRunner().Run(new(resp.Writer), []byte(step.repeated(100)), nil, nil, past, command), context.DeadlineExceeded)
}

func TestFastStepsOnLargeValuesAreLittleWork(t *testing.T) {
	r := newRunner()
	for name, step := range map[string]slowStep{
		"one string":         {"local u = s", "v = s == u"},
		"different lengths":  {"local u = s .. 'a'", "v = s == u"},
		"early difference":   {"local u = 'b' .. s:sub(2)", "v = s == u or s < u"},
		"empty table":        {"", "v = t[s]"},
		"length of a string": {"", "v = #s + s:len()"},
		"stack":              {"t = {s:byte(1, 7000)}", "t[#t] = nil"},
		"end of an array":    {"t[100000] = 1", "table.insert(t, 1) table.remove(t)"},
	} {
		require.Equal(t, "$-1\r\n", mustRun(t, r, step.repeated(5000)), name)
		require.Less(t, r.LastWork(), redis.MaxScriptWork/100, name)
	}
}

func TestRemovingElementsDuringATraversalSkipsNothing(t *testing.T) {
	const source = `local t, n = {1, 2, 3, 4, a = 5, b = 6}, 0
for k, v in pairs(t) do n = n + v t[k] = nil if k == 2 then t[3], t[4] = nil, nil end n = n + 0 * #t end return n`
	require.Equal(t, ":14\r\n", mustRun(t, newRunner(), source))
}

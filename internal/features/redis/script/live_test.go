package script_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// withMebibyte begins a script with the string s of 1 MiB, and the empty table t.
const withMebibyte = "local s, t = 'a', {} for i = 1, 20 do s = s .. s end "

func TestMemoryLimitCountsWhateverKeepsAStringAlive(t *testing.T) {
	testsize.SkipUnderRace(t)
	r := newRunner()
	for holder, body := range map[string]string{
		"one result":     "for i = 1, 70 do t[i] = s end table.concat(t)",
		"elements":       "for i = 1, 70 do t[i] = s .. i end",
		"fields":         "for i = 1, 70 do t['f' .. i] = s .. i end",
		"keys":           "for i = 1, 70 do t[s .. i] = true end",
		"removed keys":   "for i = 1, 70 do local k = s .. i t[k] = true t[k] = nil end",
		"tables as keys": "for i = 1, 70 do t = {[t] = s .. i} end",
		"ARGV":           "for i = 1, 70 do ARGV[i] = s .. i end",
		"upvalues":       "for i = 1, 70 do local v = s .. i t[i] = function() return v end end",
		"locals":         "local function f(i) local v = s .. i if i < 70 then f(i + 1) end end f(1)",
		"arguments":      "local function f(i, ...) if i < 70 then return f(i + 1, s .. i, ...) end end f(1)",
		"outer pcalls":   "local function f(i) local v = s .. s .. s if i < 24 then pcall(f, i + 1) end end f(1)",
	} {
		_, err := run(r, withMebibyte+body)
		require.ErrorContains(t, err, "64 MiB", holder)
	}
}

// Each body makes 70 MiB of garbage. The heap shows that what is refunded can really be collected.
func TestGarbageIsRefundedAndFreed(t *testing.T) {
	testsize.SkipUnderRace(t)
	r := newRunner()
	for garbage, body := range map[string]string{
		"shared strings":   "t[i] = s local v = s .. i",
		"cycles":           "local a = {s .. i} a.self = a",
		"substrings":       "t[i] = (s .. i):sub(-100)",
		"removed elements": "t[i] = {s .. i} table.remove(t[i])",
		"cleared fields":   "t[i] = {f = s .. i} t[i].f = nil",
		"failed calls":     "pcall(function() local u, v = i, s .. i t[i] = function() return u end error({}) end) assert(t[i]() == i)",
		"other upvalues":   "local u, v = i, s .. i local f = function() return v end t[i] = function() return u end",
		"replies":          "redis.call('echo', s)",
		"other arguments":  "redis.call('keep', s)",
	} {
		var before, during runtime.MemStats
		var out resp.Writer
		var kept [][]byte
		runtime.GC()
		runtime.ReadMemStats(&before)
		source := withMebibyte + "for i = 1, 70 do " + body + " end return redis.call('ping')"
		require.NoError(t, r.Run(&out, []byte(source), nil, nil, time.Time{}, func(args [][]byte) ([]byte, error) {
			if kept = append(kept, args[0]); string(args[0]) == "ping" {
				runtime.GC()
				runtime.ReadMemStats(&during)
			}
			return command(args)
		}), garbage)
		require.Equal(t, "+PONG\r\n", string(out.Bytes), garbage)
		require.Less(t, during.HeapAlloc, before.HeapAlloc+16<<20, garbage)
	}
}

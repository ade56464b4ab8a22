package script_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis/script"
)

func newRunner() *script.Runner { return script.NewRunner(nil) }

func words(text string) [][]byte { return bytes.Fields([]byte(text)) }

func command(args [][]byte) ([]byte, error) {
	var w resp.Writer
	switch name := string(args[0]); {
	case name == "ping":
		w.Status("PONG")
	case name == "fail":
		return nil, io.ErrClosedPipe
	case name == "nope":
		w.Error("ERR unknown command 'nope'")
	case len(args) == 1:
		w.Error("ERR wrong number of arguments for '" + name + "' command")
	case name == "echo":
		w.Bulk(args[1])
	case name == "mget":
		return []byte("*2\r\n$-1\r\n$-1\r\n"), nil
	default:
		w.Int(0)
	}
	return w.Bytes, nil
}

func run(r *script.Runner, source string) (string, error) {
	var out resp.Writer
	err := r.Run(&out, []byte(source), nil, nil, time.Time{}, command)
	return string(out.Bytes), err
}

func mustRun(t *testing.T, r *script.Runner, source string) string {
	t.Helper()
	reply, err := run(r, source)
	require.NoError(t, err)
	return reply
}

func allocatedBytes(f func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// Each paragraph of the file has a script, Redis 7.0's reply to EVAL script 1 key 10, and its reply
// in RESP3 if that differs. All run in one state, so a leak would change the later replies.
func TestRepliesMatchRedis(t *testing.T) {
	file, err := os.ReadFile("testdata/replies.txt")
	require.NoError(t, err)
	r := newRunner()
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(file)), "\n\n") {
		lines := strings.Split(paragraph, "\n")
		t.Run(lines[0], func(t *testing.T) {
			for i, want := range []string{lines[1], lines[len(lines)-1]} {
				out := resp.Writer{IsRESP3: i == 1}
				require.NoError(t, r.Run(&out, []byte(lines[0]), words("key"), words("10"), time.Time{}, command))
				require.Equal(t, want, strconv.Quote(string(out.Bytes)))
			}
		})
	}
}

func TestErrorsNameTheLine(t *testing.T) {
	for _, statement := range []string{"redis.call('nope')", "return redis.call('nope')", "return 1 .. {}", "return 1 + nil"} {
		require.Contains(t, mustRun(t, newRunner(), "\n\n"+statement), ", on @user_script:3.")
	}
	_, err := newRunner().Load([]byte("\nif"))
	require.EqualError(t, err, "ERR Error compiling script (new function): user_script:2: syntax error near '<eof>'")
}

func TestLimitsAbortTheRun(t *testing.T) {
	testsize.SkipUnderRace(t)
	r := newRunner()
	for limit, bodies := range map[string][]string{
		"64 KiB":       {strings.Repeat(" ", 64<<10)},
		"instructions": {"while true do end", "local function f() return f() end f()"},
		"64 MiB": {
			"while true do s = s .. s end",
			"for i = 1, 999 do t[i] = s end table.concat(t)",
			"for i = 1, 999 do t[i] = '' end table.concat(t, s)",
			"string.format('" + strings.Repeat("%s", 99) + "'" + strings.Repeat(", s", 99) + ")",
			"redis.call('echo'" + strings.Repeat(", s", 99) + ")",
			"for i = 1, 99 do t[i] = s:upper() end",
			"for i = 1, 99 do t[i] = s:sub(i) end",
			"for i = 1, 99 do t[i] = string.format('%s', s) end",
			"for i = 1, 99 do t[i] = redis.call('echo', s) end",
			"for i = 1, 99 do t[i] = {pcall(function() error(s) end)} end",
			"for i = 1, 99 do t[i] = {} t[i][131071] = 1 end",
			"for i = 1, 99 do t[i] = {[131071] = 1} end",
			"for i = 1, 99 do t[i] = {} table.insert(t[i], 131071, 1) end",
			"for i = 1, 99 do t[i] = redis.call('ping') t[i][131071] = 1 end",
			"t = {s:byte(1, 7000)} for i = 1, 999 do t = {next = t, unpack(t)} end",
		},
		"131072 elements": {"t[131072] = 1 table.insert(t, 1)", "t[131072] = 1 t[#t + 1] = 1"},
		"32 levels":       {"t[1] = t return t", "t.map = t return t"},
		"24 MiB": {
			"for i = 1, 24 do t[i] = s end return t",
			"t = s:sub(1, 99) for i = 1, 30 do t = {t, t} end return t",
		},
		"stack limit": {
			"local function f() f() end f()",
			"local function f() pcall(f) end f()",
			"local function f() table.sort({1, 2}, f) end f()",
			"local function f(...) f(...) end f(s:byte(1, 7000))",
		},
	} {
		for _, body := range testsize.Pick(bodies[:1], bodies) {
			t.Run(limit, func(t *testing.T) {
				var err error
				size := allocatedBytes(func() { _, err = run(r, withMebibyte+"return {pcall(function() "+body+" end)}") })
				require.ErrorAs(t, err, new(script.LimitError), body)
				require.ErrorContains(t, err, limit, body)
				require.Less(t, size, int64(512<<20), "including garbage")
				require.Equal(t, ":1\r\n", mustRun(t, r, "return pcall(type, 1)"))
			})
		}
	}
}

func TestOddSourceCompilesInBoundedMemory(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, c := range []struct{ start, open, middle, end, want string }{
		{"return ", "{", "", "}", "syntax levels"},
		{"", "do ", "", "end ", "syntax levels"},
		{"return ", "a+", "a", "", "syntax levels"},
		{"function a", ".a", "() end", "", "syntax levels"},
		{"return ", "(", "1", ")", ":1\r\n"},
		{"return ", "a..", "a", "", "Error compiling"},
		{"", "a,", "a=1", "", "Error compiling"},
		{"return {", "1,", "}", "", "too many items"},
		{"", "a=function()end ", "", "", "too many functions"},
		{"", "do end ", "", "", "$-1"},
		{"local a ", "a={}", "", "", "$-1"},
	} {
		t.Run(c.open, func(t *testing.T) {
			n := 65_000 / len(c.open+c.end)
			source := c.start + strings.Repeat(c.open, n) + c.middle + strings.Repeat(c.end, n)
			size := allocatedBytes(func() { require.Contains(t, mustRun(t, newRunner(), source), c.want) })
			require.Less(t, size, int64(128<<20))
		})
	}
}

func TestPcallCannotCatchGoErrors(t *testing.T) {
	_, err := run(newRunner(), "return pcall(redis.pcall, 'fail')")
	require.Same(t, io.ErrClosedPipe, err)
}

func TestCommandsMayRetainArguments(t *testing.T) {
	var kept [][]byte
	source := []byte("redis.call('a', 1) redis.call('b', 2)")
	require.NoError(t, newRunner().Run(new(resp.Writer), source, nil, nil, time.Time{}, func(args [][]byte) ([]byte, error) {
		kept = append(kept, args...)
		return command(args)
	}))
	require.Equal(t, words("a 1 b 2"), kept)
}

func TestConcurrentRunsDoNotShareASeed(t *testing.T) {
	r, replies := newRunner(), make([]string, 200)
	var group sync.WaitGroup
	for i := range replies {
		group.Go(func() { replies[i], _ = run(r, "math.randomseed(0x1234ABCD) return math.random(1e6)") })
	}
	group.Wait()
	for _, reply := range replies {
		require.Equal(t, ":396465\r\n", reply)
	}
}

func TestCacheEvictsLeastRecentlyUsedByCompiledSize(t *testing.T) {
	testsize.SkipUnderRace(t)
	r := newRunner()
	load := func(source string) []byte {
		sha, err := r.Load([]byte(source))
		require.NoError(t, err)
		return []byte(strings.ToUpper(sha))
	}
	used, unused := load("return 1"), load("return 2")
	for i := range 10 {
		load(fmt.Sprint(strings.Repeat("a=function()end ", 900), "return ", i))
		source, _ := r.Source(used)
		require.Equal(t, "return 1", string(source))
	}
	_, ok := r.Source(unused)
	require.False(t, ok)
	require.Zero(t, testing.AllocsPerRun(100, func() { r.Source(used) }))
	r.Flush()
	_, ok = r.Source(used)
	require.False(t, ok)
}

func BenchmarkLimiter(b *testing.B) {
	source := []byte(`local count = redis.call('incr', KEYS[1])
if count == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end
return {count, redis.call('pttl', KEYS[1])}`)
	r, keys, argv, reply := script.NewRunner(nil), words("limit:alice"), words("60000"), []byte(":500\r\n")
	call := func([][]byte) ([]byte, error) { return reply, nil }
	var out resp.Writer
	b.ReportAllocs()
	for b.Loop() {
		out.Bytes = out.Bytes[:0]
		if err := r.Run(&out, source, keys, argv, time.Time{}, call); err != nil {
			b.Fatal(err)
		}
	}
}

func TestAConstructorThatWouldBeMiscompiledIsRefused(t *testing.T) {
	for _, last := range []string{"name = 1", "unpack(ARGV)"} {
		_, err := script.NewRunner(nil).Load([]byte("return {" + strings.Repeat("1, ", 50) + last + "}"))
		require.ErrorContains(t, err, "multiple of 50")
	}
}

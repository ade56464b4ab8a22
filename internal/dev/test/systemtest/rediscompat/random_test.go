package rediscompat_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

var seeds = flag.Int("seeds", testsize.Pick(4, 60), "number of random sequences for each kind of table")

func TestRandomCommandsGetTheRepliesOfRedis(t *testing.T) {
	t.Parallel()
	forEachConsistency(t, func(t *testing.T, consistency kv.Consistency) {
		t.Helper()
		reference, node := startRedis(t), startNode(t, consistency)
		for seed := range *seeds {
			t.Run(strconv.Itoa(seed), func(t *testing.T) {
				protocol, longestPipeline := 2+seed%2, []int{1, 20}[seed/2%2]
				steps := newGenerator(seed).steps(longestPipeline)
				requireSameReplies(t, steps, reference.play(t, protocol, steps), node.play(t, protocol, steps))
			})
		}
	})
}

func TestRandomFloatsAreRoundedAsInRedis(t *testing.T) {
	t.Parallel()
	forEachConsistency(t, func(t *testing.T, consistency kv.Consistency) {
		t.Helper()
		g, steps := newGenerator(0), make([]step, testsize.Pick(10, 200))
		for i := range steps {
			steps[i].commands = [][]string{g.expand("DEL key key"), g.expand("SET key float")}
			for range 100 {
				steps[i].commands = append(steps[i].commands, g.expand("INCRBYFLOAT key float\nHINCRBYFLOAT key field float"))
			}
		}
		requireSameReplies(t, steps, startRedis(t).play(t, 2, steps), startNode(t, consistency).play(t, 2, steps))
	})
}

func requireSameReplies(t *testing.T, steps []step, want, got []string) {
	t.Helper()
	var history []string
	for _, s := range steps {
		for _, args := range s.commands {
			i := len(history)
			if history = append(history, fmt.Sprintf("%q => %s", args, want[i])); !matches(want[i], got[i]) {
				t.Fatalf("Redis:\n%s\nbut the node's last reply is %s", strings.Join(history, "\n"), got[i])
			}
		}
	}
}

// In a template, a word in lower case is a placeholder, | separates alternatives, a comma joins
// arguments, and ? makes a word optional.
const (
	// scriptTemplates have replies that need no normalization, so scripts can return them.
	scriptTemplates = `GET|STRLEN|GETDEL|TYPE|PERSIST key
		SET key value ?NX|XX ?GET ?KEEPTTL|EX,s|PX,ms|EXAT,at|PXAT,msat
		SET key number ?NX|XX|GET|KEEPTTL|EX,s ?NX|XX|PERSIST|EX,s|PX,ms
		SETNX|GETSET|APPEND key value
		SETEX,key,s|PSETEX,key,ms value
		GETEX key ?PERSIST|EX,s|PX,ms|EXAT,at|PXAT,msat
		MGET|EXISTS|DEL|UNLINK key ?key ?key
		MSET|MSETNX key value ?key,value
		GETRANGE key number number
		INCR|DECR key
		INCRBY|DECRBY key number
		INCRBYFLOAT key float
		RENAME|RENAMENX key key
		EXPIRE,key,s|PEXPIRE,key,ms|EXPIREAT,key,at|PEXPIREAT,key,msat ?NX|XX|GT|LT ?XX|GT
		HSET|HMSET key field value ?field,value ?field,number
		HSETNX key field value
		HINCRBY key field number
		HINCRBYFLOAT key field float
		HGET|HEXISTS|HSTRLEN key field
		HMGET|HDEL key field ?field ?field
		HLEN|SCARD key
		SADD key field ?field ?field
		SREM|SMISMEMBER key field ?field ?field
		SISMEMBER key field
		SMOVE key key field
		SUNIONSTORE|SINTERSTORE|SDIFFSTORE key key ?key ?key
		SINTERCARD 1,key|2,key,key|3,key,key,key ?LIMIT,number
		PING|ECHO|PUBLISH,CHANNEL|SPUBLISH,CHANNEL value`
	transactionTemplates = scriptTemplates + `
		TTL|PTTL|EXPIRETIME|PEXPIRETIME key
		HGETALL|HKEYS|HVALS|SMEMBERS key
		SUNION|SINTER|SDIFF key ?key ?key
		SPOP|SRANDMEMBER key 0|100
		HRANDFIELD key 0|100 ?WITHVALUES
		HSCAN|SSCAN key 0 COUNT 1000 ?MATCH,pattern`
	tableTemplates = `KEYS pattern
		SCAN 0 COUNT 1000 ?MATCH,pattern ?TYPE,STRING|TYPE,HASH|TYPE,SET
		DBSIZE|EXEC|DISCARD|UNWATCH`
)

// generator makes commands whose replies do not depend on timing.
type generator struct {
	*rand.Rand

	// hours are the unused expiry times. Each is used once, or GT and LT would compare close ones.
	hours []int
}

func newGenerator(seed int) *generator {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	return &generator{r, r.Perm(2000)}
}

func (g *generator) steps(longestPipeline int) (steps []step) {
	var commands [][]string
	for len(commands) < 400 {
		switch g.IntN(16) {
		case 0:
			commands = append(commands, g.transaction()...)
		case 1:
			commands = append(commands, g.expand(tableTemplates))
		default:
			commands = append(commands, g.command())
		}
	}
	for len(commands) > 0 {
		n := min(1+g.IntN(longestPipeline), len(commands))
		steps, commands = append(steps, step{commands: commands[:n]}), commands[n:]
	}
	return steps
}

// transaction leaves out SADD after WATCH, which here is a write even if it adds nothing.
func (g *generator) transaction() (commands [][]string) {
	if between := g.command(); g.IntN(2) == 0 && !slices.Contains(between, "SADD") {
		commands = append(commands, g.expand("WATCH key ?key ?key"), between)
	}
	commands = append(commands, []string{"MULTI"})
	for range g.IntN(8) {
		commands = append(commands, g.command())
	}
	return append(commands, g.expand("EXEC|EXEC|EXEC|DISCARD"))
}

func (g *generator) command() []string {
	switch g.IntN(10) {
	case 0:
		return g.damage(g.expand(scriptTemplates))
	case 1:
		script := g.pick("return redis.call(unpack(ARGV))", "return redis.pcall(unpack(ARGV))", "local r = redis.pcall(unpack(ARGV)) return {type(r), r, #ARGV}")
		return append([]string{"EVAL", script, "0"}, g.expand(scriptTemplates)...)
	}
	return g.expand(transactionTemplates)
}

// damage drops the last argument, adds one, or replaces one.
func (g *generator) damage(args []string) []string {
	switch wrong := g.pick("wrong", "1.5", "-1", "nx", "ex", "keepttl"); g.IntN(3) {
	case 0:
		return args[:len(args)-1]
	case 1:
		return append(args, wrong)
	default:
		args[g.IntN(len(args))] = wrong
		return args
	}
}

// expand makes a command from one of several templates.
func (g *generator) expand(templates string) (args []string) {
	for word := range strings.FieldsSeq(g.pick(strings.Split(templates, "\n")...)) {
		word, isOptional := strings.CutPrefix(word, "?")
		if isOptional && g.IntN(2) == 0 {
			continue
		}
		for part := range strings.SplitSeq(g.pick(strings.Split(word, "|")...), ",") {
			args = append(args, g.argument(args, part))
		}
	}
	return args
}

func (g *generator) argument(before []string, word string) string {
	const year2096 = 4_000_000_000
	switch word {
	case "key":
		return g.key(before[0])
	case "field":
		return g.pick("a", "b", "ab", "1", "", "-]")
	case "value":
		return g.pick("", "text", "\x00\xff\r\n", strings.Repeat("long", 40), "0", "7", g.argument(nil, "number"))
	case "number":
		edge := g.pick("9223372036854775807", "-9223372036854775808", "4611686018427387904", "-4611686018427387904", "9223372036854775808", "01", "+1", "-0", " 1")
		return g.pick("0", "1", "-1", "3", "-3", "100", "-100", edge, edge)
	case "float":
		digits := fmt.Sprintf("%s%d.%de%d", g.pick("", "-"), g.IntN(2000), g.Uint64()>>g.IntN(64), g.IntN(44)-22)
		return g.pick(digits, digits, digits, "0.1", "-1.5", "0x.8p1", "inf", g.argument(nil, "number"))
	case "pattern":
		var pattern strings.Builder
		for range g.IntN(6) {
			pattern.WriteString(g.pick("*", "*", "*", "?", "a", "b", "[", "[", "]", "^", "-", `\`))
		}
		return pattern.String()
	case "s":
		return g.expiry(0, 1)
	case "ms":
		return g.expiry(0, 1000)
	case "at":
		return g.expiry(year2096, 1)
	case "msat":
		return g.expiry(year2096, 1000)
	}
	return word
}

// key prefers one key for hashes and two for sets, or most of their commands would get WRONGTYPE.
func (g *generator) key(command string) string {
	isForSets := command[0] == 'S' && !strings.HasPrefix(command, "SET") && command != "STRLEN"
	switch {
	case g.IntN(8) == 0 || slices.Contains([]string{"DEL", "UNLINK", "WATCH", "EXPIRE", "TTL"}, command):
		return g.pick("a", "ab", "b\x00\r\n", "hash", "set")
	case command[0] == 'H':
		return "hash"
	case isForSets:
		return g.pick("set", "set2")
	}
	return g.pick("a", "ab", "b\x00\r\n")
}

func (g *generator) expiry(originSeconds, perSecond int64) string {
	if g.IntN(8) == 0 {
		return g.pick("0", "-1", "soon", "-9223372036854775808")
	}
	hours := int64(g.hours[0] + 1)
	g.hours = g.hours[1:]
	return strconv.FormatInt((originSeconds+hours*3600)*perSecond, 10)
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

package redis_test

// Seeded histories of one key on four nodes, through the real commands and the stored form.
//
// The nodes exchange siblings as the engine does, restart often, and are split for long periods. The
// oracle knows nothing of lines, writers or generations. It has the list of what clients did, and for each
// operation which others its node had seen. From these it derives what every read must return.

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

const numNodes = 4

var numHistories = flag.Uint64("histories", 0, "the number of histories of each kind") //nolint:gochecknoglobals // a test flag

// seen counts the operations of each node that something has seen.
type seen [numNodes]int

func (s seen) join(other seen) seen {
	for i := range s {
		s[i] = max(s[i], other[i])
	}
	return s
}

func (s seen) has(o *operation) bool { return s[o.node] > o.index }

// operation is one command that has changed the key.
type operation struct {
	node, index int
	stamp       clock.Timestamp
	past        seen
	// An operation adds an amount or a member, removes a member, or deletes the key.
	amount         int
	added, removed string
	isDelete       bool
	// lives has the operations that created the key, as far as its node had not seen them deleted.
	lives []*operation
}

type sibling struct {
	value.Stored

	seen seen
}

// node implements redis.Keyspace.
type node struct {
	redis.Empty

	author   value.Author
	seen     seen
	siblings []sibling
}

func (n *node) merged() value.Value {
	var values []value.Value
	for _, s := range n.siblings {
		values = append(values, value.Decode(s.Stored))
	}
	return value.Merge(values)
}

func (n *node) Load(string) (redis.Row, error)         { return redis.Row{Value: n.merged()}, nil }
func (n *node) Author(string, *redis.Row) value.Author { return n.author }
func (n *node) Deletion() value.Deletion               { return n.author.Deletion }

func (n *node) pull(from *node) {
	all := slices.Concat(n.siblings, from.siblings)
	n.siblings, n.seen = nil, n.seen.join(from.seen)
	for i, s := range all {
		isReplaced := func(other sibling) bool { return other.seen != s.seen && other.seen.join(s.seen) == other.seen }
		isRepeated := func(other sibling) bool { return other.seen == s.seen }
		if !slices.ContainsFunc(all, isReplaced) && !slices.ContainsFunc(all[:i], isRepeated) {
			n.siblings = append(n.siblings, s)
		}
	}
}

// workload returns a command for a node. count is a new number each time.
type workload func(h *history, node, count int) string

type history struct {
	t     *testing.T
	rand  *rand.Rand
	nodes [numNodes]node
	logs  [numNodes][]*operation
	// Nodes exchange siblings only within their side.
	sides          [numNodes]int
	now            clock.Timestamp
	count, drained int
	// isRarelyDeleted lets lines and writers accumulate.
	isRarelyDeleted bool
	// largest is the largest stored size, and numShrunk counts the writes that have discarded metadata.
	largest, numShrunk int
}

func newHistory(t *testing.T, seed uint64, deletion value.Deletion) *history {
	t.Helper()
	h := &history{t: t, rand: rand.New(rand.NewPCG(seed, 0)), now: 1000, isRarelyDeleted: seed%2 == 0}
	for i := range h.nodes {
		h.nodes[i].author = value.Author{Origin: h.rand.Uint64(), Deletion: deletion}
	}
	return h
}

// firstUnseen returns the time of the earliest operation that s lacks.
func (h *history) firstUnseen(s seen) clock.Timestamp {
	first := h.now
	for i, log := range h.logs {
		if s[i] < len(log) {
			first = min(first, log[s[i]].stamp)
		}
	}
	return first
}

// horizonOf returns the latest time that the definition of value.Author.Horizon allows.
func (h *history) horizonOf(n *node) clock.Timestamp {
	horizon := h.now
	for i, log := range h.logs {
		if horizon = min(horizon, h.firstUnseen(h.nodes[i].seen)); n.seen[i] < len(log) {
			horizon = min(horizon, h.firstUnseen(log[n.seen[i]].past))
		}
	}
	return horizon
}

// run runs commands as one batch, and records what their replies say that they did.
func (h *history) run(i int, commands ...string) {
	n, b, r, tx := &h.nodes[i], redis.Batch{Writes: true}, redis.Result{}, redis.Tx{}
	h.now += clock.Timestamp(1 + 10*h.rand.IntN(2)) // often the very next timestamp
	n.author.Stamp, n.author.Horizon = h.now, h.horizonOf(n)
	for _, command := range commands {
		b.Commands = resp.AppendCommand(resp.AppendCommand(b.Commands, "EXISTS", "k"), strings.Fields(command)...)
	}
	require.NoError(h.t, tx.Run(n, &b, &r))
	for _, command := range commands {
		existed, size := resp.ParseReply(r.Replies)
		reply, more := resp.ParseReply(r.Replies[size:])
		r.Replies = r.Replies[size+more:]
		h.record(i, strings.Fields(command), existed.Number == 1, reply)
	}
	for _, row := range tx.Writes {
		stored := row.Encode()
		if stored.Stamp = h.now; row.Exists() && len(stored.Bytes)+100 < len(new(n.merged()).Encode().Bytes) {
			h.numShrunk++
		}
		n.siblings, h.largest = []sibling{{stored, n.seen}}, max(h.largest, len(stored.Bytes))
	}
}

func (h *history) record(i int, args []string, existed bool, reply resp.Reply) {
	add := func(o operation, isCreation bool) {
		n := &h.nodes[i]
		o.node, o.index, o.stamp, o.past = i, len(h.logs[i]), h.now, n.seen
		if o.lives = []*operation{&o}; !isCreation {
			o.lives = h.lives(n.seen)
		}
		h.logs[i] = append(h.logs[i], &o)
		n.seen[i]++
	}
	last := args[len(args)-1]
	amount, _ := strconv.Atoi(last)
	if drained, err := strconv.Atoi(string(reply.Bytes)); err == nil && strings.HasPrefix(args[0], "GET") {
		h.drained += drained
	}
	switch verb := args[0]; {
	case strings.Contains(verb, "INCRBY"), verb == "HSETNX" && reply.Number == 1:
		add(operation{amount: amount}, !existed)
	case verb == "SADD":
		add(operation{added: last}, !existed)
	case verb == "SREM" && reply.Number == 1:
		add(operation{removed: last}, false)
	case verb == "SET", verb == "GETSET":
		add(operation{isDelete: true}, false)
		add(operation{}, true)
	case existed && (verb == "DEL" || verb == "GETDEL"):
		add(operation{isDelete: true}, false)
	case existed && verb == "EXPIRE":
		add(operation{removed: "nothing"}, false)
	}
}

func (h *history) operations(s seen) (all []*operation) {
	for i, log := range h.logs {
		all = append(all, log[:s[i]]...)
	}
	return all
}

// deletedIn returns what the deletes among some operations have seen.
func deletedIn(all []*operation) (deleted seen) {
	for _, o := range all {
		if o.isDelete {
			deleted = deleted.join(o.past)
		}
	}
	return deleted
}

func (h *history) lives(s seen) []*operation {
	all := h.operations(s)
	deleted := deletedIn(all)
	return slices.DeleteFunc(all, func(o *operation) bool { return len(o.lives) != 1 || o.lives[0] != o || deleted.has(o) })
}

// expectation is what a read must return. Both ends differ only if a key was created on several sides,
// and a delete has seen some of these.
type expectation struct {
	least, most   int
	surely, maybe map[string]bool
}

func (h *history) expected(s seen, deletion value.Deletion) expectation {
	e, all := expectation{surely: map[string]bool{}, maybe: map[string]bool{}}, h.operations(s)
	deleted, removed := deletedIn(all), map[string]seen{}
	for _, o := range all {
		removed[o.removed] = removed[o.removed].join(o.past)
	}
	for _, o := range all {
		mayRemain := !deleted.has(o) && (o.added == "" || !removed[o.added].has(o))
		remains := mayRemain
		if deletion == value.EndGenerations {
			remains = remains && !slices.ContainsFunc(o.lives, deleted.has)
			mayRemain = mayRemain && slices.ContainsFunc(o.lives, func(c *operation) bool { return !deleted.has(c) })
		}
		if remains {
			e.least, e.surely[o.added] = e.least+o.amount, true
		}
		if mayRemain {
			e.most, e.maybe[o.added] = e.most+o.amount, true
		}
	}
	return e
}

func (h *history) check(v value.Value, s seen, where string) {
	e := h.expected(s, h.nodes[0].author.Deletion)
	count, _ := v.Number()
	if v.Kind == value.Hash {
		count, _ = new(v.Field([]byte("n"))).Number()
	}
	if int(count) < e.least || int(count) > e.most || v.Kind == value.Counter && e.least > 0 && !v.Exists() {
		h.t.Fatalf("%s: the count is %d, not %d to %d", where, count, e.least, e.most)
	}
	delete(e.surely, "")
	for name := range v.Fields() {
		if delete(e.surely, string(name)); v.Kind == value.Set && !e.maybe[string(name)] {
			h.t.Fatalf("%s: %s has come back", where, name)
		}
	}
	require.Empty(h.t, e.surely, "%s: members are lost", where)
}

// checkProperties merges the values of three nodes in different ways, and stores each result.
func (h *history) checkProperties() {
	merge := func(values ...value.Value) value.Value {
		out := value.Merge(slices.DeleteFunc(values, func(v value.Value) bool { return v.Kind == value.Absent }))
		if out.Kind == value.Absent {
			return out
		}
		return value.Decode(out.Encode())
	}
	show := func(v value.Value) string {
		text, _ := v.Display()
		return fmt.Sprint(v.Exists(), string(text))
	}
	order := h.rand.Perm(numNodes)
	x, y, z := &h.nodes[order[0]], &h.nodes[order[1]], &h.nodes[order[2]]
	a, b, c := x.merged(), y.merged(), z.merged()
	want := merge(a, b, c)
	h.check(want, x.seen.join(y.seen).join(z.seen), "a merge of three nodes")
	require.Equal(h.t, want.Encode(), new(merge(c, a, b, a)).Encode())
	for _, got := range []value.Value{merge(merge(a, b), c), merge(a, merge(b, c)), merge(merge(a, c), merge(b, c)), merge(want, a), merge(want, want)} {
		require.Equal(h.t, show(want), show(got))
	}
}

// play runs a number of steps, in which only the nodes in restarting restart.
func (h *history) play(steps int, work workload, restarting ...int) {
	for range steps {
		i := h.rand.IntN(numNodes)
		if slices.Contains(restarting, i) && h.rand.IntN(3) > 0 {
			h.nodes[i].author.Origin = h.rand.Uint64()
		}
		var commands []string
		for range 1 + h.rand.IntN(6)/4*2 {
			h.count++
			commands = append(commands, work(h, i, h.count))
		}
		h.run(i, commands...)
		for range h.rand.IntN(6) {
			if to, from := h.rand.IntN(numNodes), h.rand.IntN(numNodes); h.sides[to] == h.sides[from] {
				h.nodes[to].pull(&h.nodes[from])
			}
		}
		if i = h.rand.IntN(numNodes); h.rand.IntN(3) == 0 {
			h.check(h.nodes[i].merged(), h.nodes[i].seen, fmt.Sprint("node ", i))
		}
		if h.rand.IntN(20) == 0 {
			h.checkProperties()
		}
	}
}

func (h *history) heal() {
	h.sides = [numNodes]int{}
	for i := range 2 * numNodes {
		h.nodes[(i+1)%numNodes].pull(&h.nodes[i%numNodes])
	}
	h.check(h.nodes[0].merged(), h.nodes[0].seen, "after the heal")
}

// playSplits alternates between connected periods and splits with up to 100 restarts on one side.
func (h *history) playSplits(work workload) {
	for range 2 {
		h.play(h.rand.IntN(120), work, 1, 2, 3)
		for i := range h.sides {
			h.sides[i] = h.rand.IntN(3)
		}
		h.sides[0], h.sides[1], h.sides[2] = 0, 1, 1
		h.play(h.rand.IntN(300), work, 1, 2)
		if h.sides = [numNodes]int{}; h.rand.IntN(2) == 0 {
			h.heal()
		}
	}
	h.heal()
}

func (h *history) oneOf(commands ...string) string { return commands[h.rand.IntN(len(commands))] }

func (h *history) deletesNow() bool {
	return h.rand.IntN(6) == 0 && (!h.isRarelyDeleted || h.rand.IntN(15) == 0)
}

func counting(h *history, _, count int) string {
	if h.deletesNow() {
		return h.oneOf("DEL k", "GETDEL k", "SET k 0", "GETSET k 0")
	}
	return fmt.Sprint("INCRBY k ", count)
}

// countingFloats has whole amounts, for the oracle's sake. They are stored as decimals all the same.
func countingFloats(h *history, node, count int) string {
	return strings.Replace(counting(h, node, count), "INCRBY", h.oneOf("INCRBY", "INCRBYFLOAT", "INCRBYFLOAT"), 1)
}

func countingInAField(h *history, _, count int) string {
	return h.oneOf("HSETNX k n 0", fmt.Sprint("HINCRBY k n ", count))
}

func collecting(h *history, _, count int) string {
	if h.deletesNow() {
		return "DEL k"
	}
	member := fmt.Sprint("m", h.rand.IntN(4)*h.rand.IntN(2)*(count/40))
	return h.oneOf("SADD k "+member, "SADD k "+member, "SREM k "+member, "SREM k "+member, "SREM k m0", "EXPIRE k 100000")
}

func TestHistoriesWithRestartsDuringSplitsKeepWhatClientsDid(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, work := range map[string]workload{"counter": counting, "floats": countingFloats, "field": countingInAField, "set": collecting} {
		numShrunk := 0
		for _, deletion := range []value.Deletion{value.EndGenerations, value.RemoveSeen} {
			for i := range cmp.Or(*numHistories, testsize.Pick[uint64](1, 10)) {
				seed := 7 + i
				t.Run(fmt.Sprint(name, "/deletion=", deletion, "/seed=", seed), func(t *testing.T) {
					h := newHistory(t, seed, deletion)
					h.playSplits(work)
					numShrunk += h.numShrunk
				})
			}
		}
		require.Positive(t, numShrunk, "no %s has discarded metadata", name)
	}
}

func TestIncrementsEqualTheRemainderPlusWhatOneSiteDrained(t *testing.T) {
	testsize.SkipUnderRace(t)
	for seed := range testsize.Pick[uint64](2, 16) {
		h, total := newHistory(t, seed, value.RemoveSeen), 0
		h.playSplits(func(h *history, node, count int) string {
			if node == int(seed/2%2) && h.deletesNow() {
				return h.oneOf("GETDEL k", "GETSET k 0")
			}
			total += count
			return fmt.Sprint("INCRBY k ", count)
		})
		remainder, _ := new(h.nodes[0].merged()).Number()
		require.Equal(t, total, h.drained+int(remainder), "seed %d", seed)
	}
}

func TestValuesStaySmallWhileAllMembersAreConnected(t *testing.T) {
	testsize.SkipUnderRace(t)
	drainingAField := func(h *history, _, _ int) string {
		return h.oneOf("HINCRBY k n 0", "HINCRBY k n 0", "DEL k", "HDEL k n")
	}
	overwriting := func(*history, int, int) string { return "SADD k m" }
	for name, work := range map[string]workload{"counter": counting, "field": drainingAField, "set": overwriting} {
		for seed := range uint64(4) {
			h := newHistory(t, seed, value.EndGenerations+value.Deletion(seed/2))
			for h.count < testsize.Pick(300, 1500) {
				i := h.rand.IntN(numNodes)
				if h.count++; i > 1 {
					h.nodes[i].author.Origin = h.rand.Uint64()
				}
				h.run(i, work(h, i, 0))
				h.nodes[h.rand.IntN(numNodes)].pull(&h.nodes[i])
				h.nodes[i].pull(&h.nodes[h.rand.IntN(numNodes)])
			}
			require.Less(t, h.largest, 6000, "%s, seed %d", name, seed)
		}
	}
}

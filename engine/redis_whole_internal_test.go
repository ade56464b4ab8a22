package engine

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

func runWholeScenario(t *testing.T, scenario func(w *simWorld, home, other *simNode)) {
	t.Helper()
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		w.isWhole = true
		w.activateWhole()
		scenario(w, home, other)
	})
}

// apart runs commands, which semicolons separate, at two nodes during a network split. The second are newer.
func (w *simWorld) apart(a, b *simNode, atA, atB string) {
	w.cutOff(func(n *simNode) bool { return n == b })
	a.do(strings.Split(atA, ";")...)
	b.do(strings.Split(atB, ";")...)
	w.heal()
}

func (n *simNode) get(key string) (entry kv.Entry) {
	n.w.asClient(n, func(c *simClient) { entry = n.engine.read(c.newCall(), n.core.shared.store.tables[simTable], key) })
	return entry
}

func (n *simNode) shown(key string) string {
	entry := n.get(key)
	return strings.TrimSpace(fmt.Sprintf("%s %s", entry.Type, entry.Value))
}

// call runs a verb as a client of the node.
func (n *simNode) call(verb func(ctx context.Context, e *Engine) error) (err error) {
	n.w.asClient(n, func(c *simClient) { err = verb(c.newCall(), n.engine) })
	return err
}

func TestHandlerGetsWholeValuesInEveryKindOfConflict(t *testing.T) {
	// call has the types in the key, the versions and the base. Without a verdict the handler deletes the key.
	kinds := []struct{ before, one, other, call, verdict, want string }{
		{"SET k o", "SET k a", "SET k b", "|a|b|o", "ab", "string ab"},
		{"", "SET k a", "SET k a", "|a|a|", "aa", "string aa"},
		{"SET k o", "APPEND k a", "APPEND k b", "|oa|ob|o", "oab", "string oab"},
		{"SET k o", "SET k a", "DEL k", "|a||o", "a", "string a"},
		{"SET k 1", "SET k 5", "INCR k", "string,counter,string|5|2|1", "6", "counter 6"},
		{"INCR k", "INCR k", "INCR k", "counter,counter,counter|2|2|1", "3", "counter 3"},
		{"", "INCRBY k 3", "INCRBY k 4", "counter,counter|3|4|", "4", "counter 4"},
		{"INCR k", "INCR k", "DECR k", "counter,counter,counter|2|0|1", "many", "string many"},
		{"INCR k", "DEL k", "INCR k", "none,counter,counter||2|1", "1", "counter 1"},
		{"INCRBY k 5", "SET k 0", "INCR k", "string,counter,counter|0|6|5", "0", "string 0"},
		{"HSET k f o", "HSET k f a", "HSET k f b", `hash,hash,hash|{"f":"a"}|{"f":"b"}|{"f":"o"}`, `{"f":"ab"}`, `hash {"f":"ab"}`},
		{"HSET k f o", "HSET k g a", "HSET k h b", `hash,hash,hash|{"f":"o","g":"a"}|{"f":"o","h":"b"}|{"f":"o"}`, `{"h": "b", "g": 1}`, `hash {"g":"1","h":"b"}`},
		{"HSET k f o g o", "HDEL k f", "HSET k f b", `hash,hash,hash|{"g":"o"}|{"f":"b","g":"o"}|{"f":"o","g":"o"}`, `{"g":"o"}`, `hash {"g":"o"}`},
		{"HSET k n 1", "HINCRBY k n 1", "HINCRBY k n 2", `hash,hash,hash|{"n":"2"}|{"n":"3"}|{"n":"1"}`, `{"n":"9"}`, `hash {"n":"9"}`},
		{"", "HSET k f a", "HSET k g b", `hash,hash|{"f":"a"}|{"g":"b"}|`, `{}`, ""},
		{"HSET k f o", "DEL k", "HSET k g b", `none,hash,hash||{"f":"o","g":"b"}|{"f":"o"}`, `{"f":"o","g":"b"}`, `hash {"f":"o","g":"b"}`},
		{"HSET k f o", "HSET k g a", "HDEL k f", `hash,none,hash|{"f":"o","g":"a"}||{"f":"o"}`, "", ""},
		{"SADD k o", "SADD k a", "SADD k b", `set,set,set|["a","o"]|["b","o"]|["o"]`, `["o","c"]`, `set ["c","o"]`},
		{"SADD k o p", "SREM k o", "SADD k b", `set,set,set|["p"]|["b","o","p"]|["o","p"]`, `["o"]`, `set ["o"]`},
		{"SADD k o", "SADD k a", "DEL k", `set,none,set|["a","o"]||["o"]`, `["a"]`, `set ["a"]`},
		{"", "HSET k f a", "SADD k b", `hash,set|{"f":"a"}|["b"]|`, `{"b":"x"}`, `hash {"b":"x"}`},
		{"", "SADD k a", "INCR k", `set,counter|["a"]|1|`, `["a","1"]`, `set ["1","a"]`},
		{"", `SET k {"f":"a"}`, "HSET k f b", `string,hash|{"f":"a"}|{"f":"b"}|`, `{"f":"a"}`, `string {"f":"a"}`},
		{"HSET k f o", "SET k a", "SET k b", `string,string,hash|a|b|{"f":"o"}`, `{"f":"o"}`, `string {"f":"o"}`},
		{"", "SADD k \xff", "SADD k \xfe", `set,set|["\udcff"]|["\udcfe"]|`, `["\udcff","\udcfe"]`, "set [\"\ufffd\",\"\ufffd\"]"},
		{"INCRBYFLOAT k 1.5", "INCRBYFLOAT k 0.25", "INCRBYFLOAT k -2", "counter,counter,counter|1.75|-0.5|1.5", "-0.125", "counter -0.125"},
		// A side that has not changed the value yields without a call.
		{"SET k o", "SET k a", "EXPIRE k 1000", "", "", "string a"},
		{"HSET k f o", "DEL k", "EXPIRE k 1000", "", "", ""},
		{"SET k o", "EXPIRE k 1000", "EXPIRE k 2000", "", "", "string o"},
		{"SADD k o", "DEL k", "DEL k", "", "", ""},
	}
	runWholeScenario(t, func(w *simWorld, home, other *simNode) {
		calls, verdicts := map[string]string{}, map[string]Verdict{}
		w.handler = func(key, older, newer, base string) Verdict {
			key, types, _ := strings.Cut(key, "\x00")
			calls[key] = strings.Join([]string{types, older, newer, base}, "|")
			return verdicts[key]
		}
		before, one, another := []string{}, []string{}, []string{}
		for i, k := range kinds {
			key := fmt.Sprint("k", i)
			of := func(command string) string { return strings.Replace(command, " k", " "+key, 1) }
			before, one, another = append(before, of(orDefault(k.before, "GET k"))), append(one, of(k.one)), append(another, of(k.other))
			if verdicts[key] = valueVerdict(k.verdict); k.verdict == "" {
				verdicts[key] = Verdict{Kind: kv.VerdictDelete}
			}
		}
		home.do(before...)
		w.apart(home, other, strings.Join(one, ";"), strings.Join(another, ";"))
		check := func(when string) {
			for i, k := range kinds {
				key := fmt.Sprint("k", i)
				require.Equal(w.t, k.want, other.shown(key), "%s %+v", when, k)
				require.Equal(w.t, k.call, calls[key], "%s %+v", when, k)
			}
		}
		check("open")
		var numSettled int
		require.NoError(w.t, other.call(func(ctx context.Context, e *Engine) error {
			s, err := e.Settle(ctx, simTable)
			numSettled = s.Settled
			return err
		}))
		require.GreaterOrEqual(w.t, numSettled, len(kinds)-1) // the cleanup may have removed the two deletes
		check("settled")
		require.Equal(w.t, "\xfe \xff", home.do("SMEMBERS k24"))
	})
}

// keepTogether takes the fields city and zip from the same side, and merges the others.
func keepTogether(key, older, newer, base string) Verdict {
	merged, winner, was := fieldsIn(string(mergeExactly(key, older, newer, base).Value)), fieldsIn(newer), fieldsIn(base)
	if winner["city"] == was["city"] && winner["zip"] == was["zip"] {
		winner = fieldsIn(older)
	}
	return valueVerdict(fmt.Sprintf(`{"city":%q,"zip":%q,"orders":%q}`, winner["city"], winner["zip"], merged["orders"]))
}

func TestTwoFieldsStayTogetherThroughSuccessiveConflicts(t *testing.T) {
	runWholeScenario(t, func(w *simWorld, home, other *simNode) {
		const order = ";HINCRBY ann orders 1"
		w.handler = keepTogether
		home.do("HSET ann city Bonn zip z53111 orders 0")
		w.apart(home, other, "HSET ann city Kiel zip z24103"+order, "HSET ann zip z53113"+order)
		require.Equal(w.t, "Bonn z53113 2", home.do("HMGET ann city zip orders"))

		// Both sides build on the verdict, which no version has.
		w.apart(home, other, "HSET ann zip z53115"+order+order, "HSET ann city Ulm zip z89073"+order)
		require.Equal(w.t, "Ulm z89073 5", other.do("HMGET ann city zip orders"))

		// A third side returns after the verdict on the others has been stored.
		late := w.nodes[1]
		w.cutOff(func(n *simNode) bool { return n == late })
		w.cutOff(func(n *simNode) bool { return n == other })
		for _, n := range []*simNode{late, home, other} {
			n.do("HINCRBY ann orders 1")
		}
		clear(w.cutUntil)
		w.cutOff(func(n *simNode) bool { return n == late })
		require.Equal(w.t, "8", home.do("HINCRBY ann orders 1"))
		w.heal()
		require.Equal(w.t, "Ulm z89073 9", late.do("HMGET ann city zip orders"))
	})
}

func TestEveryWayToWriteBuildsOnTheVerdict(t *testing.T) {
	runWholeScenario(t, func(w *simWorld, home, other *simNode) {
		const both = "SET incr 3;SET put 3;SET set 3;SET expire 3;HSET settle n 3"
		w.apart(home, other, both, both)
		w.cutOff(func(n *simNode) bool { return n == other })
		require.NoError(w.t, home.call(func(ctx context.Context, e *Engine) error {
			counted, err := e.Incr(ctx, simTable, "incr", 1)
			require.NoError(w.t, err)
			require.EqualValues(w.t, 7, counted.Number)
			_, err = e.Put(ctx, simTable, []kv.KV{{Key: "put", Value: []byte("7")}})
			require.NoError(w.t, err)
			_, err = e.Expire(ctx, simTable, "expire", time.Hour)
			require.NoError(w.t, err)
			_, err = e.Settle(ctx, simTable, "settle")
			return err
		}))
		home.do("SET set 7", "HINCRBY settle n 1")
		other.do("INCR incr", "INCR put", "INCR set", "INCR expire", "HINCRBY settle n 1")
		other.do("INCR incr", "INCR put", "INCR set", "INCR expire", "HINCRBY settle n 1")
		w.heal()
		require.Equal(w.t, "9 9 9 8 9", other.do("MGET incr put set expire", "HGET settle n"))
	})
}

func TestSiteIncrementOfSiblingsAsksTheHandlerOfWholeValues(t *testing.T) {
	testsize.SkipUnderRace(t)
	runSitesWith(t, simProfile{isLossless: true, isWhole: true}, 1, 1, func(w *simWorld) {
		w.handler = func(_, _, _, _ string) Verdict { return valueVerdict("100") }
		w.apart(w.nodes[0], w.nodes[1], "INCR n", "INCR n")
		require.Len(w.t, w.nodes[0].core.shared.listed(kv.JournalOptions{}), 1)
		require.NoError(w.t, w.nodes[0].call(func(ctx context.Context, e *Engine) error {
			_, err := e.Incr(ctx, simTable, "n", 1)
			return err
		}))
		require.Equal(w.t, "101", w.nodes[0].do("GET n"))
	})
}

func TestVerdictThatFitsNoTypeLeavesTheKeyToAPerson(t *testing.T) {
	runWholeScenario(t, func(w *simWorld, home, other *simNode) {
		w.handler = func(_, _, _, _ string) Verdict { return valueVerdict(`{"f":["nested"]}`) }
		w.apart(home, other, "HSET h f a;HSET gone f a", "HSET h g b;HSET gone g b")
		entry := home.get("h")
		require.Equal(w.t, kv.Failed, entry.State)
		require.Contains(w.t, entry.Reason, "a hash is a JSON object of strings")
		require.Equal(w.t, "g b", home.do("HGETALL h"), "the newest value, and no mixture")
		require.Contains(w.t, home.do("HSET h x y"), "CONFLICT")
		require.Equal(w.t, "1 1", other.do("DEL gone", "HSET gone x y"))

		resolve := func(text string) error {
			return other.call(func(ctx context.Context, e *Engine) error {
				_, err := e.Resolve(ctx, entry.Conflict, kv.Resolution{Value: []byte(text)})
				return err
			})
		}
		require.ErrorIs(w.t, resolve("text"), kv.ErrBadResolution)
		require.NoError(w.t, resolve(`{"f":"c"}`))
		require.Equal(w.t, "1 f c x y", home.do("HSET h x y", "HGETALL h"))

		discarded := home.core.shared.listed(kv.JournalOptions{Overlaps: true})
		require.Len(w.t, discarded, 1, "by DEL, and not by the resolution")
		require.Equal(w.t, "gone", discarded[0].Key)
		require.True(w.t, discarded[0].Discarded)
		require.Len(w.t, discarded[0].Versions, 2)
	})
}

func TestVerdictLivesAsLongAsItsSidesAndLeavesOutAnExpiredSibling(t *testing.T) {
	runWholeScenario(t, func(w *simWorld, home, other *simNode) {
		home.do("HSET session n 1", "INCRBY window 50", "PEXPIRE window 8000")
		w.cutOff(func(n *simNode) bool { return n == other })
		w.cutOff(func(n *simNode) bool { return n == home })
		home.do("HINCRBY session n 5", "EXPIRE session 20", "INCR window")
		other.do("DEL session")
		w.run(2500 * time.Millisecond)
		other.do("INCR window")
		w.nodes[1].do("INCR window")
		w.heal()
		require.Equal(w.t, "5 2", other.do("HGET session n", "GET window"))
		require.InDelta(w.t, 10, sumOfReplies(other.do("TTL session")), 9)
		w.await("the expired siblings are gone", func() bool { return home.storedBytes("session") == 0 })
	})
}

func TestExpiredSiblingTakesNoPartInAVerdictBeforeItIsRemoved(t *testing.T) {
	live := replica.Version{Stamp: clock.TimestampOf(time.UnixMilli(20)), Value: []byte("live")}
	expired := replica.Version{Stamp: clock.TimestampOf(time.UnixMilli(5)), Value: []byte("expired"), Ends: replica.InstantOf(10)}
	redisTable := &table{traits: kinds.TypedValues}
	require.Equal(t, []replica.Version{live, live}, redisTable.contending([]replica.Version{expired, live, live}))
}

func TestConflictWithoutABaseKeepsItsMergeWhenATableGetsWholeValues(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		home.do("HSET h f o")
		w.apart(home, other, "HSET h a 1", "HSET h b 1")
		w.activateWhole()
		require.Equal(w.t, "1 a 1 b 1 c 1 f o", other.do("HSET h c 1", "HGETALL h"))
	})
}

func TestWriteWaitsForTheRecordsOfItsSiblings(t *testing.T) {
	runWholeScenario(t, func(w *simWorld, home, other *simNode) {
		home.do("HSET h padding " + strings.Repeat("x", 4000))
		w.apart(home, other, "HINCRBY h n 1", "HINCRBY h n 1")
		table := home.core.shared.store.tables[simTable]
		table.partition("h").update(func(r *replica.Replica) {
			r.Edits().KeyBytes = 1 // Receive then makes the records lose their values
			r.Edits().Receive("h", nil, nil, []merge.Version{r.Get("h")[0].ForMerge(), r.Get("h")[1].ForMerge()})
			r.Edits().KeyBytes = 0
			_, err := r.PlanMerge("h", r.Get("h"))
			require.ErrorIs(w.t, err, merge.ErrIncomplete)
		})
		table.views.clear()
		require.Equal(w.t, "3", home.do("HINCRBY h n 1"))
	})
}

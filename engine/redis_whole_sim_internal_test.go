package engine

// Redis tables whose handler gets whole values, on the cluster of redis_sim_internal_test.go.

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// simHandlerFunc is a handler. It gets "" for a delete, and for the base of a new key.
type simHandlerFunc func(key, older, newer, base string) Verdict

// simMerger is a resolver whose modules all run the world's handler.
type simMerger struct {
	anyModule

	w *simWorld
}

func (m simMerger) Load(context.Context, []byte, kv.Limits) (LoadedHandler, error) { return m, nil }

func (m simMerger) Judge(_ context.Context, key string, versions []replica.Version, base *replica.Version) (Verdict, error) {
	if base == nil || len(versions) != 2 {
		return Verdict{Kind: kv.VerdictError, Reason: "not two versions and a base"}, nil
	}
	m.w.counts["handler call"]++
	return m.w.handler(key, string(versions[0].Value), string(versions[1].Value), string(base.Value)), nil
}

func (m simMerger) JudgeNew(ctx context.Context, key string, versions []replica.Version) (Verdict, error) {
	return m.Judge(ctx, key, versions, &replica.Version{})
}

func valueVerdict(text string) Verdict { return Verdict{Kind: kv.VerdictValue, Value: []byte(text)} }

// mergeExactly adds up the changes of numbers, and applies those of fields and members. The newer text wins.
func mergeExactly(key, older, newer, base string) Verdict {
	_, types, _ := strings.Cut(key, "\x00")
	isSet := strings.Contains(types, "set")
	if !isSet && !strings.Contains(types, "hash") {
		if merged := mergeScalars(older, newer, base); merged != "" {
			return valueVerdict(merged)
		}
		return Verdict{Kind: kv.VerdictDelete}
	}
	x, y, was, merged := fieldsIn(older), fieldsIn(newer), fieldsIn(base), map[string]string{}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(x)), slices.Collect(maps.Keys(y))) {
		if field := mergeScalars(x[name], y[name], was[name]); field != "" {
			merged[name] = field
		}
	}
	text, _ := json.Marshal(merged)
	if isSet {
		text, _ = json.Marshal(slices.AppendSeq([]string{}, maps.Keys(merged)))
	}
	return valueVerdict(string(text))
}

func mergeScalars(older, newer, base string) string {
	isText := func(s string) bool {
		_, err := strconv.Atoi(s)
		return err != nil && s != ""
	}
	switch {
	case newer == base:
		return older
	case older == base, slices.ContainsFunc([]string{older, newer, base}, isText):
		return newer
	}
	return strconv.Itoa(sumOfReplies(older, newer) - sumOfReplies(base))
}

// fieldsIn reads a hash, a set or nothing.
func fieldsIn(text string) map[string]string {
	fields, members := map[string]string{}, []string{}
	if json.Unmarshal([]byte(text), &members) != nil {
		_ = json.Unmarshal([]byte(text), &fields)
	}
	for _, member := range members {
		fields[member] = "member"
	}
	return fields
}

func (w *simWorld) activateWhole() {
	w.asClient(w.nodes[0], func(c *simClient) {
		_, err := c.n.engine.InstallPlugin(c.newCall(), "merger", []byte("module"), kv.Limits{})
		require.NoError(w.t, err)
		_, err = c.n.engine.ActivateAs(c.newCall(), simTable, "merger", kv.MergeWhole)
		require.NoError(w.t, err)
	})
	w.await("all have the handler", w.isConverged)
}

// tally counts by reading and writing a field, so that the built-in merge would lose increments.
func (c *simClient) tally() {
	n := sumOfReplies(c.read("WATCH tally", "HGET tally n")[1])
	_, applied := c.write(c.result.Watches, fmt.Sprint("HSET tally n ", n+1))
	c.w.tallied = c.w.tallied.plus(applied)
}

func TestRedisHistoriesWithAHandlerOfWholeValues(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 12, simProfile{
		isWhole:  true,
		faults:   []func(*simWorld){(*simWorld).join, (*simWorld).split, (*simWorld).split, (*simWorld).pauseLong, (*simWorld).restart},
		expected: []string{"join", "network split", "long pause", "restart", "lost frame", "siblings", "handler call"},
	})
}

func TestRedisHistoriesOfWholeValuesWithCrashes(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 6, simProfile{
		isWhole:  true,
		faults:   []func(*simWorld){(*simWorld).join, (*simWorld).crash, (*simWorld).crash, (*simWorld).restart},
		expected: []string{"join", "crash", "restart", "lost frame", "in doubt"},
	})
}

func TestRedisHistoriesOfWholeValuesWithOneWayCuts(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	p := splitProfile()
	p.isWhole, p.expected = true, append(p.expected, "handler call")
	runRedisHistories(t, 12, p)
}

func TestSitesCountEveryChangeOnceWithAHandlerOfWholeValues(t *testing.T) {
	testsize.SkipUnderRace(t)
	for seed := range testsize.Pick(1, 3) {
		runSitesWith(t, simProfile{isLossless: true, isWhole: true}, seed, 2, func(w *simWorld) {
			l := drainLedger{members: map[string]int{}}
			for round := range testsize.Pick(4, 12) {
				w.atAllNodes(func(c *simClient) {
					for range 6 {
						l.work(c)
						c.do("INCR slow", slowScript) // the other site's versions arrive before the commit
					}
				})
				switch round % 4 {
				case 1:
					w.cutOff((*simNode).isInEurope)
				case 2:
					w.heal()
				}
			}
			w.heal()
			w.asClient(w.nodes[0], l.drain)
			require.Equal(w.t, l.increments, l.drained, "seed %d", seed)
			require.Equal(w.t, strconv.Itoa(testsize.Pick(4, 12)*6*len(w.nodes)), w.nodes[1].do("GET slow"))
			for member, left := range l.members {
				require.Zero(w.t, left, "seed %d: %s", seed, member)
			}
		})
	}
}

// Each site increments at the moment of the expiry, while it still stores the old value.
func TestSitesStartAnExpiredCounterFromZero(t *testing.T) {
	testsize.SkipUnderRace(t)
	runSitesWith(t, simProfile{isLossless: true, isWhole: true}, 1, 1, func(w *simWorld) {
		w.nodes[0].do("SET n 100 PX 2050")
		w.heal()
		w.atAllNodes(func(c *simClient) {
			for c.do("INCR warm", "EXISTS n")[1] == "1" {
				c.sleep(5 * time.Millisecond)
			}
			w.counts["stored"] += min(c.n.storedBytes("n"), 1)
			c.do("INCR n")
		})
		w.heal()
		require.Equal(w.t, 2, w.counts["stored"])
		require.Equal(w.t, "2", w.nodes[0].do("GET n"))
	})
}

func TestBatchThatCommitsBesideAnotherSitesVersionKeepsIt(t *testing.T) {
	testsize.SkipUnderRace(t)
	runSitesWith(t, simProfile{isLossless: true, isWhole: true}, 1, 1, func(w *simWorld) {
		eu, us := w.nodes[0], w.nodes[1]
		eu.do("HSET sole n 10", "HSET siblings n 10")
		w.apart(eu, us, "HINCRBY siblings n 1", "HINCRBY siblings n 1")
		const numScripts = 8 // so the other site's versions arrive between the reads and the commit
		increments := []string{"HINCRBY sole n 1", "HINCRBY siblings n 1"}
		w.atAllNodes(func(c *simClient) {
			if c.n == us {
				c.do(increments...)
				return
			}
			replies := c.do(append(increments, slices.Repeat([]string{slowScript}, numScripts)...)...)
			require.Equal(w.t, []string{"11", "13"}, replies[:2], "the batch runs once")
			require.Len(w.t, eu.core.shared.store.tables[simTable].siblings("sole"), 2)
		})
		w.heal()
		require.Equal(w.t, "12 14", us.do("HGET sole n", "HGET siblings n"))
	})
}

func TestExecFailsIfTheWatchedKeyHasGotItsVerdictSince(t *testing.T) {
	testsize.SkipUnderRace(t)
	runSitesWith(t, simProfile{isLossless: true, isWhole: true}, 1, 1, func(w *simWorld) {
		eu, us := w.nodes[0], w.nodes[1]
		eu.do("HSET tally n 10")
		w.apart(eu, us, "HSET tally n 15", "HSET tally n 15")
		w.asClient(eu, func(c *simClient) {
			_, err := c.n.engine.Disable(c.newCall(), simTable)
			require.NoError(w.t, err)
			require.Equal(w.t, "15", c.read("WATCH tally", "HGET tally n")[1])
			_, err = c.n.engine.Rollback(c.newCall(), simTable)
			require.NoError(w.t, err)
			c.write(c.result.Watches, "HSET tally n 16")
		})
		require.Equal(w.t, "20", eu.do("HGET tally n"))
	})
}

// atAllNodes runs a client at each node, all at once.
func (w *simWorld) atAllNodes(do func(*simClient)) {
	for _, n := range w.nodes {
		w.numWorking++
		n.spawn(func(task *simTask) {
			do(&simClient{simTask: task})
			w.numWorking--
		})
	}
	w.await("the clients are done", func() bool { return w.numWorking == 0 })
}

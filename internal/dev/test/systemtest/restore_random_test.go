package systemtest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// votedCard gets votes that are distinct powers of four, so its sum shows how often each has counted.
type votedCard struct {
	ID    string `json:"id"`
	Votes int64  `json:"votes"`
}

// lanesOfOneCard has the card in at most one lane.
type lanesOfOneCard map[string][]votedCard

func lanesOf(e kv.Entry) (lanes lanesOfOneCard, at string) {
	must(0, json.Unmarshal(e.Value, &lanes))
	for name, cards := range lanes {
		if len(cards) > 0 {
			at = name
		}
	}
	return lanes, at
}

// cardUsers edit a card from reads of any age, and restore what they are told of.
type cardUsers struct {
	*sharedDocs

	key    string
	random *rand.Rand
	reads  map[*rest.Client]kv.Entry
	// cast is the sum of all votes, and next the next one.
	cast, next  int64
	steps       []string
	numRestored int
}

func (v *cardUsers) edit(c *rest.Client, change func(lanes lanesOfOneCard, at string)) {
	if lanes, at := lanesOf(v.reads[c]); at != "" {
		change(lanes, at)
		v.pastMoment() // a report identifies an edit by its millisecond
		v.reads[c] = must(c.Save(v.t.Context(), "photos", v.reads[c], must(json.Marshal(lanes))))
	}
}

func (v *cardUsers) restoreAll(c *rest.Client) {
	for _, r := range must(c.OverlapReports(v.t.Context(), kv.Person{})) {
		if r.Key != v.key {
			continue
		}
		changed, err := c.RestoreEdit(v.t.Context(), r)
		require.True(v.t, err == nil || errors.Is(err, kv.ErrConflict), "%v: %q", err, v.steps)
		if changed {
			v.numRestored++
		}
	}
}

func (v *cardUsers) step() {
	who := v.random.IntN(3)
	c, action := []*rest.Client{v.anna, v.ben, v.eve}[who], []string{"read", "read", "vote", "vote", "move", "remove", "restore"}[v.random.IntN(7)]
	switch action {
	case "read":
		v.reads[c] = v.get(v.key)
	case "vote":
		v.edit(c, func(lanes lanesOfOneCard, at string) {
			lanes[at][0].Votes += v.next
			v.cast += v.next
			v.next *= 4
		})
	case "move":
		v.edit(c, func(lanes lanesOfOneCard, _ string) { lanes["todo"], lanes["done"] = lanes["done"], lanes["todo"] })
	case "remove":
		v.edit(c, func(lanes lanesOfOneCard, at string) { lanes[at] = []votedCard{} })
	case "restore":
		v.restoreAll(c)
	}
	v.steps = append(v.steps, fmt.Sprintf("%d %s: %s", who, action, v.get(v.key).Value))
}

// votes also requires that the card is there at most once, and has no vote twice.
func (v *cardUsers) votes() (votes int64, isPresent bool) {
	lanes, _ := lanesOf(v.get(v.key))
	cards := slices.Concat(lanes["todo"], lanes["done"])
	if len(cards) == 0 {
		return 0, false
	}
	require.Len(v.t, cards, 1, v.steps)
	require.Zero(v.t, cards[0].Votes&^v.cast, "%q", v.steps)
	return cards[0].Votes, true
}

func TestRandomRestoresCountNoVoteTwice(t *testing.T) {
	t.Parallel()
	for _, history := range []kv.TTL{"", "1d"} {
		d, numRestored := openCards(t, history), 0
		for seed := range uint64(25) {
			v := &cardUsers{sharedDocs: d, random: rand.New(rand.NewPCG(seed, 1)), next: 1, steps: []string{fmt.Sprint(history, " seed ", seed)}}
			v.key = d.create(fmt.Sprint("seed", seed), `{"todo":[{"id":"c","votes":0}],"done":[]}`)
			first := d.get(v.key)
			v.reads = map[*rest.Client]kv.Entry{d.anna: first, d.ben: first, d.eve: first}
			for range 24 {
				v.step()
				v.votes()
			}
			for _, c := range []*rest.Client{d.anna, d.ben, d.eve} {
				v.restoreAll(c)
			}
			if votes, isPresent := v.votes(); isPresent && history != "" {
				require.Equal(t, v.cast, votes, "with a history, each vote returns: %q", v.steps)
			}
			numRestored += v.numRestored
		}
		require.Greater(t, numRestored, 10, history)
	}
}

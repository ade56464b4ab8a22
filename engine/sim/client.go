package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// token is what a client remembers of a read, so that it can base a later write on it. text is the
// causal context that the node returned, and seen is the set of writes that the node knew,
// according to the oracle.
type token struct {
	story *story
	text  string
	seen  ghost.Set
	// lapsed holds the writes in seen that the context omits because the node considered them lost.
	lapsed ghost.Set
	// over holds the writes in seen that the context omits because the node had retired their
	// actor.
	over ghost.Set
	// members is the node's member list at the time of the read. It is recorded only if over is not empty.
	members []string
	// isRevived is set if the reader's node was lagging and showed a version of an actor that
	// others have retired.
	isRevived bool
	// lacksStartMark is set if the reader's node did not know the erasure from the start.
	lacksStartMark bool
}

// lapsedAt returns the writes that the client has seen, but that a write with this token does not
// replace on node n, because the context omits them. All lost writes are among them. So is a write
// of a retired actor that n still holds, if the node that served the read had forgotten n and so
// retired the actor without it.
func (t *token) lapsedAt(n *node, held engine.Held) ghost.Set {
	lapsed := t.lapsed
	for _, i := range t.over.Events() {
		if e := t.story.Events[i]; isHeld(e, held) && !held.Over(e.Dot) && !slices.Contains(t.members, n.name) {
			lapsed = lapsed.With(i)
			n.w.counts[CountUnnamed]++
		}
	}
	return lapsed
}

// clients makes random calls on random nodes until the history ends.
type clients struct {
	w      *world
	tokens []token
	values int
	over   bool
	// updaters, if not nil, makes all calls in place of the usual reads and writes.
	updaters *updaters
}

// bulk is the length of long values in bytes. Two of them do not fit into one frame or chunk.
const bulk = 140 << 10

// maxTokens limits the reads that are remembered.
const maxTokens = 24

func (c *clients) start() {
	c.w.after(c.w.about(c.w.profile.calls), func() {
		if c.over {
			return
		}
		if up := c.reachable(); len(up) > 0 {
			c.call(pick(c.w, up))
		}
		c.start()
	})
}

// reachable returns the nodes that a client may try, usually only those that are ready.
func (c *clients) reachable() []*node {
	up := c.w.up()
	if c.w.chance(0.1) {
		return up
	}
	return slices.DeleteFunc(up, func(n *node) bool { return !n.isReady })
}

// call makes one random call. Clients continue whatever the outcome, which is checked elsewhere.
func (c *clients) call(n *node) {
	c.w.stepWatchers()
	if c.updaters != nil {
		c.updaters.call(n)
		return
	}
	table, key := c.table(), []string{pick(c.w, keys())}
	x := c.w.rand.Float64()
	for _, choice := range []struct {
		weight float64
		do     func()
	}{
		{0.19, func() { c.write(n, write{table: table, keys: key, value: c.value()}) }},
		{0.22, func() { c.write(n, c.withToken(n, write{table: table, keys: key, value: c.value()})) }},
		{0.09, func() {
			c.write(n, c.withToken(n, write{table: table, keys: key, value: c.value(), ifUnchanged: true}))
		}},
		{0.06, func() { c.write(n, write{table: table, keys: key, isDelete: true}) }},
		{0.06, func() {
			c.write(n, c.withToken(n, write{table: table, keys: key, isDelete: true, ifUnchanged: c.w.chance(0.3)}))
		}},
		{0.05, func() {
			c.write(n, write{table: table, keys: c.someKeys(), value: c.value(), isDelete: c.w.chance(0.3)})
		}},
		{0.01, func() {
			isClear := !c.w.options.Restores // the keys of a restore must stay, or they could not be counted
			c.write(n, write{table: table, keys: slices.Sorted(slices.Values(keys())), isDelete: true, isClear: isClear})
		}},
		{0.15, func() { c.read(n, table, key[0]) }},
		{0.03, func() { n.match(table) }},
		{0.03, func() { c.watch(n, table) }},
		{0.11, func() { c.alter(n, table) }},
	} {
		if x -= choice.weight; x < 0 {
			choice.do()
			return
		}
	}
}

// table picks a random table, the local one less often.
func (c *clients) table() string {
	all := []string{"carts", "lists"}
	if c.w.profile.locals && c.w.chance(0.2) {
		return local
	}
	return pick(c.w, all)
}

// someKeys picks two or more keys in random order.
func (c *clients) someKeys() []string {
	all := keys()
	c.w.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:2+c.w.rand.IntN(len(all)-1)]
}

// alter makes one random call that changes the catalogue.
func (c *clients) alter(n *node, table string) {
	v := c.w.profile
	switch x := c.w.rand.Float64(); {
	case x < 0.5:
		_ = n.create(table, c.options(table))
	case x < 0.58:
		if v.drops {
			_ = n.drop(table)
		}
	case !v.handlers:
	case x < 0.75:
		_ = n.install(table, c.module())
	case x < 0.82:
		n.activateOlder(table)
	case x < 0.85:
		n.rollBackHandler(table)
	case x < 0.87:
		n.disable(table)
	case x < 0.92:
		n.changeShadow(table)
	case x < 0.94:
		n.remove(table)
	default:
		_ = n.activate(table, table)
	}
}

// watch polls the node's watches, and starts another if there are few.
func (c *clients) watch(n *node, table string) {
	n.pollWatches()
	if len(n.watches) < maxWatches {
		n.watch(table)
	}
}

func (c *clients) value() string {
	if c.w.chance(0.05) {
		return string(c.w.wrap([]byte("same")))
	}
	c.values++
	v := fmt.Sprintf("v%d", c.values)
	if c.w.profile.bulky && c.w.chance(0.3) {
		v += strings.Repeat("-", bulk)
	}
	return string(c.w.wrap([]byte(v)))
}

func (c *clients) options(table string) kv.TableOptions {
	unresolved := []kv.Policy{kv.Keep, kv.Keep, kv.LWW, kv.RestartNode}
	if !c.w.profile.traps {
		unresolved = unresolved[:3]
	}
	var order kv.Order
	if table == "lists" && c.w.options.Seed%8 == 0 {
		order = kv.HomeOrder
	}
	return kv.TableOptions{
		Order:      order,
		Type:       pick(c.w, []kv.TableType{kv.Set, kv.Set, kv.OrderedSet}),
		Ack:        pick(c.w, []kv.AckLevel{kv.AckAll, kv.AckAll, kv.AckOne, kv.AckQuorum}),
		Unresolved: pick(c.w, unresolved),
		Deletes:    pick(c.w, []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes}),
		Local:      isLocal(table),
		Storage:    c.w.storage(),
	}
}

func (c *clients) module() string {
	modules := []string{"union", "latest", "remove", "keep", "delete", "fail", "poison", "poison", "trap"}
	switch {
	case c.w.profile.alwaysTrap:
		modules = []string{"trap", "poison"}
	case !c.w.profile.traps:
		modules = modules[:6]
	}
	return pick(c.w, modules) + fmt.Sprintf(" %d", c.w.rand.IntN(3))
}

// withToken bases the write on a random earlier read, if there is one.
func (c *clients) withToken(n *node, w write) write {
	if len(c.tokens) == 0 {
		return w
	}
	t := pick(c.w, c.tokensFor(n))
	if isLocal(t.story.ID.table) && t.story.ID.at != n.memoryID() {
		return w // a local table's token is valid only on its own node
	}
	w.table, w.keys, w.token = t.story.ID.table, []string{t.story.ID.key}, &t
	w.byTag = w.ifUnchanged && c.values%2 == 0
	return w
}

// read reads a key and remembers the token.
func (c *clients) read(n *node, table, key string) {
	entry, story, err := n.read(table, key)
	if err != nil || story == nil {
		return
	}
	if len(c.tokens) == maxTokens {
		c.tokens = c.tokens[1:]
	}
	t := token{story: story, text: entry.Context, seen: n.known[story.ID], isRevived: n.showsRevived(table, story)}
	t.lacksStartMark = n.lacksStartMark(table, key)
	if t.lapsed, t.over = n.omittedFromContext(story); len(t.over.Events()) > 0 {
		for _, m := range n.members() {
			t.members = append(t.members, m.Name)
		}
	}
	c.tokens = append(c.tokens, t)
}

// write makes a write at a random acknowledgement level.
func (c *clients) write(n *node, w write) {
	w.level = pick(c.w, []kv.AckLevel{"", "", "", kv.AckAll, kv.AckQuorum, kv.AckOne, kv.AckLocal})
	w.level = c.w.maybeRemote(w.table, w.level)
	_ = n.write(w) // write checks the outcome itself
}

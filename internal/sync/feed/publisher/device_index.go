package publisher

import (
	"strings"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

// deviceIndex finds the devices that get something of a batch, in time that does not depend on the number of
// the others. It is keyed by the name of a table. Publisher.mu guards it.
type deviceIndex map[string]*tableDevices

// tableDevices holds the devices to which one table has been announced.
type tableDevices struct {
	// byPrefix has those that read the whole table under the empty prefix.
	byPrefix map[string]map[*connection]struct{}
	// lengths counts the prefixes of each length.
	lengths map[int]int
}

// set replaces the keys that a device gets of each table. With none, it removes the device.
func (x deviceIndex) set(c *connection, readable map[string]access.Keys) {
	for table, keys := range c.device.readable {
		for _, prefix := range feed.PrefixesOf(keys) {
			x.remove(c, table, prefix)
		}
	}
	c.device.readable = readable
	for table, keys := range readable {
		for _, prefix := range feed.PrefixesOf(keys) {
			x.add(c, table, prefix)
		}
	}
}

func (x deviceIndex) add(c *connection, table, prefix string) {
	t := x[table]
	if t == nil {
		t = &tableDevices{byPrefix: map[string]map[*connection]struct{}{}, lengths: map[int]int{}}
		x[table] = t
	}
	if t.byPrefix[prefix] == nil {
		t.byPrefix[prefix] = map[*connection]struct{}{}
		t.lengths[len(prefix)]++
	}
	t.byPrefix[prefix][c] = struct{}{}
}

func (x deviceIndex) remove(c *connection, table, prefix string) {
	t := x[table]
	if delete(t.byPrefix[prefix], c); len(t.byPrefix[prefix]) > 0 {
		return
	}
	delete(t.byPrefix, prefix)
	if t.lengths[len(prefix)]--; t.lengths[len(prefix)] == 0 {
		delete(t.lengths, len(prefix))
	}
	if len(t.byPrefix) == 0 {
		delete(x, table)
	}
}

// each visits the devices that get something of a batch, some of them repeatedly.
func (x deviceIndex) each(b *batch, visit func(*connection)) {
	for i := range b.sections {
		s := &b.sections[i]
		if t := x[s.table.name]; t != nil && s.changes > 0 {
			t.eachWith("", visit)
			t.eachOf(s.forDevices.spans, visit)
		}
	}
}

func (t *tableDevices) eachOf(spans []span, visit func(*connection)) {
	for length := range t.lengths {
		last := "" // the keys are sorted, so those with one prefix are neighbors
		for _, s := range spans {
			if length > 0 && length <= len(s.key) && (last == "" || !strings.HasPrefix(s.key, last)) {
				last = s.key[:length]
				t.eachWith(last, visit)
			}
		}
	}
}

func (t *tableDevices) eachWith(prefix string, visit func(*connection)) {
	for c := range t.byPrefix[prefix] {
		visit(c)
	}
}

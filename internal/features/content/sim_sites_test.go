package content_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// Histories with sites. In half of them the sites are fixed, and a value that was acknowledged at the
// level remote must have copies in two sites at all times. In the others machines change their sites,
// and some do not know about sites for a while. In all of them, the chunks must end up spread.

func TestSimulationSpreadsChunksOverSites(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	numRemote := 0
	for seed := range *seeds / 2 {
		w := newWorld(seed, new(content.Counters))
		w.addSites(seed%2 == 0)
		if err := w.play(t.Context()); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(w.trace, "\n"))
		}
		if slices.ContainsFunc(w.writes, func(put *write) bool { return put.isRemote }) {
			numRemote++
		}
	}
	require.Greater(t, numRemote, *seeds/20)
}

func (w *world) addSites(areFixed bool) {
	w.hasSites, w.hasFixedSites = true, areFixed
	w.levels = []kv.AckLevel{kv.AckRemote, kv.AckRemote, kv.AckLocal}
	w.tables[0].Copies = 2
	for len(w.machines) < 4 {
		w.machines = append(w.machines, newMachine(len(w.machines), 4))
		w.start(w.machines[len(w.machines)-1])
	}
	for _, m := range w.machines {
		fresh := newMachine(m.index, 4)
		m.forgot, m.placements, m.site = fresh.forgot, fresh.placements, pick(w, "", "", "eu", "eu", "us")
	}
}

func (w *world) eventsWithFixedSites() []event {
	return []event{w.put, w.put, w.collect, w.collect, w.resume, w.resume, w.remove, w.replicate, w.repair, w.split, w.restart}
}

func (w *world) changeSite(_ context.Context, m *machine) {
	m.site = pick(w, "", "eu", "us")
	w.note(m, "restarts in site "+m.site)
	w.crash(m)
}

// ignoreSites makes a machine believe that some member is too old for sites, or ends that.
func (w *world) ignoreSites(_ context.Context, m *machine) {
	m.ignoresSites = !m.ignoresSites
	w.note(m, fmt.Sprint("ignores sites: ", m.ignoresSites))
}

// siteOf returns the site that a machine believes another to be in.
func (m *machine) siteOf(other *machine) string {
	if m.ignoresSites {
		return ""
	}
	return other.site
}

func (w *world) numSites(has func(*machine) bool) int {
	sites := map[string]bool{}
	for _, m := range w.machines {
		if has(m) {
			sites[m.site] = true
		}
	}
	return len(sites)
}

func (w *world) numSitesWith(data []byte) int {
	return w.numSites(func(m *machine) bool {
		stored, _ := m.files.Read(ref.Sum(data))
		return bytes.Equal(stored, data)
	})
}

// checkRemoteValues considers the puts that no write has replaced.
func (w *world) checkRemoteValues() error {
	all := writeSet(1)<<len(w.writes) - 1
	for put := range w.current(all, all) {
		if w.hasFixedSites && put.isRemote && w.numSitesWith(w.dataOf(put)) < 2 {
			return fmt.Errorf("a value of %s that was acknowledged as remote is in one site", put.table.Name)
		}
	}
	return nil
}

func (w *world) checkSpread() error {
	seen, numSites := w.machines[0].seen, w.numSites(func(*machine) bool { return true })
	for put := range w.current(seen, seen) {
		if n := w.numSitesWith(w.dataOf(put)); n > 0 && n < min(put.table.Copies, numSites) {
			return fmt.Errorf("a chunk of %s is in %d of %d sites", put.table.Name, n, numSites)
		}
	}
	return nil
}

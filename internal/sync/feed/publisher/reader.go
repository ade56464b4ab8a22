package publisher

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

const (
	// clusterInterval is how often the members are looked at.
	clusterInterval = time.Second
	// Estimates of the memory that a batch needs besides its encoded sections.
	batchBytes, bytesPerSection, bytesPerToken, bytesPerTable = 256, 64, 16, 256
)

// batch is the result of one step. It is immutable, and shared by all connections.
type batch struct {
	state
	sections []section
	// lost names the tables of which changes are missing before this batch.
	lost  []string
	bytes int
	// isFull says that reading stopped at the size limit, so the next step should follow at once.
	isFull bool
	// completeBefore is state.complete before this batch.
	completeBefore uint64
}

// state describes the core after a batch.
type state struct {
	directory *directory
	// tokens holds the latest token of each of the directory's tables.
	tokens  []string
	time    time.Time
	strong  *feed.StrongState
	cluster *feed.Cluster
	// complete is the latest step such that every log has been read to its end in it or later.
	complete uint64
}

// directory lists the local tables, and those that some connection has selected. It is replaced only
// if it changes.
type directory struct {
	// tables is sorted by name.
	tables []feed.Table
	// pending names strong tables that exist, but of which the core has no replica yet.
	pending []string
}

// section is an encoded Live section.
type section struct {
	table identity
	// encoded has references in place of large entries if all connections accepted those when the step began.
	encoded []byte
	changes uint64 // the number of its entries
	// patched is the same section with patches, or nil if it has none.
	patched []byte
	// forDevices is nil unless a device was connected when the step began.
	forDevices *deviceSection
	// withSiblingHashes takes the section's place for the devices that want those. It is nil if the section suits them.
	withSiblingHashes *section
}

func newSection(t feed.Table, encoded []byte, changes uint64, patches []patchedEntry) section {
	return section{table: identityOf(t), encoded: encoded, changes: changes, patched: withPatches(encoded, patches)}
}

type byteRange struct{ from, to int }

// identity distinguishes a table from earlier and later ones of the same name.
type identity struct {
	name     string
	id       uint64
	isStrong bool
}

func identityOf(t feed.Table) identity {
	return identity{t.Name, t.ID, kinds.Has(t.Options, kinds.Linearizable)}
}

func (b *batch) hasChanges() bool { return len(b.sections) > 0 || len(b.lost) > 0 }

func (b *batch) add(s section) {
	b.sections = append(b.sections, s)
	for form := &s; form != nil; form = form.withSiblingHashes {
		b.bytes += cap(form.encoded) + cap(form.patched) + bytesPerSection
	}
}

func (d *directory) find(name string) (index int, ok bool) {
	return slices.BinarySearchFunc(d.tables, name, func(t feed.Table, name string) int { return strings.Compare(t.Name, name) })
}

// reader turns the source's change logs into batches. It never waits for other nodes.
type reader struct {
	source     feed.Source
	selector   *selector
	eventual   eventualReader
	strong     strongReader
	compressor *feed.Compressor
	sent       *sentValues

	last      state
	clusterAt time.Time
	// tables and tokens are scratch space.
	tables []feed.Table
	tokens []string
}

func newReader(cfg Config, compressor *feed.Compressor, sent *sentValues) *reader {
	return &reader{
		source: cfg.Source, compressor: compressor, sent: sent, selector: newSelector(nil), last: state{directory: &directory{}},
		eventual: eventualReader{source: cfg.Source, limit: cfg.chunkBytes(), logs: map[string]*tableLog{}, sent: sent},
		strong:   strongReader{source: cfg.Source, limit: cfg.chunkBytes(), sent: sent},
	}
}

func (r *reader) close() {
	r.eventual.close()
	r.strong.close()
	r.sent.supersede(r.last.directory.has)
}

// read takes one step.
func (r *reader) read(ctx context.Context, step uint64) (*batch, error) {
	b := &batch{bytes: batchBytes, completeBefore: r.last.complete}
	r.sent.noteStep(step, r.last.complete, r.eventual.audience.ofPatches > 0)
	r.eventual.time = r.last.time
	r.strong.read(step, r.selector, b)
	// A strong table hides an eventual one of the same name.
	isWanted := func(t feed.Table) bool {
		return (kinds.Has(t.Options, kinds.Unreplicated) || r.selector.has(t.Name)) && !r.strong.names[t.Name]
	}
	if err := r.eventual.list(step, isWanted, b); err != nil {
		return nil, err
	}
	complete := r.eventual.read(ctx, step, b)
	if r.eventual.audience.ofSpans > 0 {
		b.prepareForDevices(r.compressor)
	}
	before := r.last.directory
	r.updateDirectory(b)
	r.supersedeMissed(before, r.last.directory, b.lost)
	r.updateCluster()
	r.last.time, r.last.strong, r.last.complete = r.source.Now(), r.strong.state, min(complete, r.strong.complete)
	b.state = r.last
	return b, nil
}

// updateDirectory replaces the directory and the tokens if they have changed.
func (r *reader) updateDirectory(b *batch) {
	r.tables, r.tokens = append(append(r.tables[:0], r.eventual.tables...), r.strong.tables...), r.tokens[:0]
	slices.SortFunc(r.tables, func(a, b feed.Table) int { return strings.Compare(a.Name, b.Name) })
	if d := r.last.directory; !slices.EqualFunc(d.tables, r.tables, feed.Table.Equal) || !slices.Equal(d.pending, r.strong.pending) {
		r.last.directory = &directory{tables: slices.Clone(r.tables), pending: r.strong.pending}
		b.bytes += len(r.tables) * bytesPerTable
	}
	for _, t := range r.tables {
		r.tokens = append(r.tokens, r.eventual.token(t.Name))
	}
	if !slices.Equal(r.last.tokens, r.tokens) {
		r.last.tokens = slices.Clone(r.tokens)
		b.bytes += len(r.tokens) * bytesPerToken
	}
}

func (r *reader) updateCluster() {
	old := r.last.cluster
	if old != nil && time.Since(r.clusterAt) < clusterInterval {
		return
	}
	r.clusterAt = time.Now()
	if c := r.source.Cluster(); old == nil || !slices.Equal(c.Cores, old.Cores) || !c.Lineage.Equal(old.Lineage) {
		r.last.cluster = &c
	}
}

package continuous_test

// A follower between a model of a node and a store in memory. Package systemtest has the tests with real nodes.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
	"github.com/kvnode/kvnode/kv"
)

const day = 24 * time.Hour

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type world struct {
	t     *testing.T
	node  *node
	store *store
	cfg   continuous.Config
	// restored is the head of the last restore, and gaps is what that has lacked.
	restored *archive.Head
	gaps     []continuous.Gap
	// lostTables and lostOptions are those of the last restoreOthers.
	lostTables, lostOptions []string
}

func inBubble(t *testing.T, play func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, store: &store{files: map[string]file{}}}
		w.node = &node{lineage: archive.Lineage{Origins: []uint64{1}}, values: map[string]string{}, chunks: map[ref.Hash]string{}}
		w.cfg = continuous.Config{
			Destination: continuous.Destination{Store: w.store}, Node: w.node, Log: slog.New(slog.DiscardHandler),
			Interval: 10 * time.Second, FullEvery: day, Keep: 2 * day,
		}
		play(w)
	})
}

func (w *world) follower() *continuous.Follower {
	f := continuous.NewFollower(w.cfg)
	w.t.Cleanup(f.Close)
	return f
}

func (*world) sleep(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (w *world) edit(f *continuous.Follower, key, value string) {
	w.node.set(key, value)
	require.NoError(w.t, f.Round(w.t.Context()))
	w.sleep(w.cfg.Interval)
}

func (w *world) idle(f *continuous.Follower, d time.Duration) {
	for range d / time.Hour {
		require.NoError(w.t, f.Round(w.t.Context()))
		w.sleep(time.Hour)
	}
}

func (w *world) periods() []continuous.Period {
	return must(w.cfg.Destination.List(w.t.Context())).Periods
}

func (w *world) restore(at time.Time) (map[string]string, error) {
	return w.restoreSelection(continuous.Selection{At: at})
}

func (w *world) restoreSelection(selection continuous.Selection) (map[string]string, error) {
	state, err := w.cfg.Destination.Read(w.t.Context(), selection, w.node)
	if err != nil {
		return nil, err
	}
	w.gaps = state.Gaps
	defer state.Close()
	var backup bytes.Buffer
	if err := state.WriteArchive(w.t.Context(), &backup); err != nil {
		return nil, err
	}
	values, chunks := map[string]string{}, map[ref.Hash]string{}
	for r, err := range archive.Read(&backup) {
		require.NoError(w.t, err)
		w.restored = cmp.Or(r.Head, w.restored)
		if r.Chunk != nil {
			chunks[ref.Sum(r.Chunk.Data)] = string(r.Chunk.Data)
		}
		if e := r.ContentEntry; e != nil {
			require.NotContains(w.t, values, string(e.Key))
			values[string(e.Key)] = chunks[e.Versions[0].Chunked.Hash]
		}
	}
	return values, nil
}

// node has one content table, each of whose values is one chunk.
type node struct {
	lineage archive.Lineage
	isEmpty bool
	// isOld makes it answer with all tables, as release 0.4.0 does.
	isOld bool
	// duringFull changes the node for a full backup, and returns the function that changes it back.
	duringFull func() (undo func())
	skew       atomic.Int64
	// refusesFull fails the full backups that are taken beside the increments.
	refusesFull atomic.Bool

	mu      sync.Mutex
	values  map[string]string
	chunks  map[ref.Hash]string
	changed []string
	// others has further tables, which have no keys.
	others map[string]otherTable
}

type otherTable struct {
	id      string
	options kv.TableOptions
	horizon int64
}

// set deletes a key if the value is empty.
func (n *node) set(key, value string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.values[key], n.chunks[ref.Sum([]byte(value))] = value, value
	n.changed = append(n.changed, key)
	if value == "" {
		delete(n.values, key)
	}
}

func (n *node) snapshot() map[string]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.values)
}

func (*node) Tables(context.Context) ([]kv.TableInfo, error) { return nil, nil }

func (n *node) BackupIncrement(_ context.Context, to io.Writer, r increment.Request) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.Operation == increment.Chunk {
		if n.chunks[r.Chunk.Hash] == "lost" {
			return kv.ErrContentLost
		}
		_, err := io.WriteString(to, n.chunks[r.Chunk.Hash])
		return err
	}
	if r.Operation == increment.Full && n.refusesFull.Load() {
		return kv.ErrOverloaded
	}
	if r.Operation == increment.Full && n.duringFull != nil {
		defer n.duringFull()()
	}
	r.OmitsIdle = r.OmitsIdle && !n.isOld
	w := increment.NewWriter(to, r)
	w.Summary.Position.StrongVersion = uint64(len(n.changed))
	err := w.Begin(archive.Head{Made: time.Now().Add(time.Duration(n.skew.Load())).UnixMilli(), Lineage: &n.lineage})
	if n.isEmpty || r.Operation == increment.Erasures || w.IsForOtherCluster() {
		return cmp.Or(err, w.Close())
	}
	_, isKnown := w.Since("photos", "1")
	table := increment.Table{Definition: archive.Table{Name: "photos", Options: kv.TableOptions{Copies: 1}}, Kind: increment.Content, ID: "1", IsWhole: !isKnown}
	err = cmp.Or(err, w.BeginTable(table, increment.TablePosition{}))
	entries := map[string]*archive.Entry{}
	for _, key := range n.changed[min(int(r.Since.StrongVersion), len(n.changed)):] {
		entries[key] = nil
		if value := n.values[key]; value != "" {
			hash := ref.Sum([]byte(value))
			entries[key] = &archive.Entry{Key: []byte(key), Versions: []archive.Version{{Chunked: &archive.Chunked{Hash: hash, Size: int64(len(value)), Chunks: hash[:]}}}}
		}
	}
	for key, e := range entries {
		err = cmp.Or(err, w.WriteEntry(key, e))
	}
	for name, t := range n.others {
		_, isKnown := w.Since(name, t.id)
		about := increment.Table{Definition: archive.Table{Name: name, Options: t.options}, ID: t.id, IsWhole: !isKnown}
		err = cmp.Or(err, w.BeginTable(about, increment.TablePosition{Log: []byte(name)}), w.WriteHorizon(t.horizon))
	}
	return cmp.Or(err, w.Close())
}

type file struct {
	data       []byte
	modified   time.Time
	isArchived bool
}

func (f file) info(name string) objects.Info {
	return objects.Info{Name: name, Size: int64(len(f.data)), Modified: f.modified, IsArchived: f.isArchived}
}

type store struct {
	// fault may delay or fail a request. The verb "answer" follows a creation.
	fault func(verb, name string) error

	mu      sync.Mutex
	files   map[string]file
	created []string
	// bytesRead counts what Read has returned.
	bytesRead int
}

// injectFaults makes them depend on the time, and not on the order of concurrent requests.
func (s *store) injectFaults(seed uint64) {
	s.fault = func(verb, name string) error {
		folder, _, _ := strings.Cut(name, "/")
		dice := xxh3.HashStringSeed(fmt.Sprint(verb, folder, time.Now().UnixMilli()), seed)
		if isOfBackgroundTask := folder == "data" || verb == "list" && name == "chunks/"; isOfBackgroundTask {
			<-time.After(time.Duration(dice%3000)*time.Millisecond + time.Microsecond)
		}
		if dice%53 == 0 {
			return errors.New("injected")
		}
		return nil
	}
}

func (s *store) do(ctx context.Context, verb, name string, locked func() error) error {
	if s.fault != nil {
		if err := cmp.Or(s.fault(verb, name), ctx.Err()); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, exists := s.files[name]; !exists && (verb == "read" || verb == "stat") {
		return fs.ErrNotExist
	}
	return locked()
}

func (*store) String() string { return "memory" }

func (s *store) Write(ctx context.Context, name string, data []byte) error {
	err := s.do(ctx, "create", name, func() error {
		s.created = append(s.created, name)
		s.files[name] = file{data: data, modified: time.Now()}
		return nil
	})
	return s.do(ctx, "answer", name, func() error { return err })
}

func (s *store) Read(ctx context.Context, name string) (data []byte, err error) {
	err = s.do(ctx, "read", name, func() error {
		if s.files[name].isArchived {
			return objects.ErrArchived
		}
		data = s.files[name].data
		s.bytesRead += len(data)
		return nil
	})
	return data, err
}

func (s *store) Stat(ctx context.Context, name string) (info objects.Info, err error) {
	err = s.do(ctx, "stat", name, func() error { info = s.files[name].info(name); return nil })
	return info, err
}

func (s *store) Remove(ctx context.Context, name string) error {
	return s.do(ctx, "remove", name, func() error { delete(s.files, name); return nil })
}

func (s *store) List(ctx context.Context, folder string) iter.Seq2[objects.Info, error] {
	return s.list(ctx, folder, func(rest string) string { return strings.SplitAfter(rest, "/")[0] })
}

func (s *store) Walk(ctx context.Context, prefix string) iter.Seq2[objects.Info, error] {
	return s.list(ctx, prefix, func(rest string) string { return rest })
}

func (s *store) list(ctx context.Context, prefix string, shorten func(rest string) string) iter.Seq2[objects.Info, error] {
	return func(yield func(objects.Info, error) bool) {
		found := map[string]file{}
		err := s.do(ctx, "list", prefix, func() error {
			for name, f := range s.files {
				if rest, isBelow := strings.CutPrefix(name, prefix); isBelow {
					found[prefix+shorten(rest)] = f
				}
			}
			return nil
		})
		if err != nil {
			yield(objects.Info{}, err)
		}
		for name, f := range found {
			if !yield(f.info(name), nil) {
				return
			}
		}
	}
}

// names returns the sorted names of the files with a prefix.
func (s *store) names(prefix string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.files)), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

// entry returns the name of the first entry with a number below 1,000.
func (s *store) entry(number int) string { return s.names(fmt.Sprintf("log/000000/%09d", number))[0] }

// The kinds of damage. A flipped bit changes neither the size nor the time of its file.
const removal, truncation, flip, archiving = "removal", "truncation", "flip", "archiving"

func (s *store) damage(name, kind string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, exists := s.files[name]
	switch {
	case !exists, kind == removal:
		delete(s.files, name)
		return
	case kind == truncation:
		f.data, f.modified = f.data[:len(f.data)/2], time.Now()
	case kind == flip && len(f.data) > 0:
		f.data = append([]byte{f.data[0] ^ 1}, f.data[1:]...)
	case kind == archiving:
		f.isArchived = true
	}
	s.files[name] = f
}

func (s *store) numCreated(prefix string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range s.created {
		if strings.HasPrefix(name, prefix) {
			n++
		}
	}
	return n
}

func (s *store) contains(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		if bytes.Contains(f.data, []byte(text)) {
			return true
		}
	}
	return false
}

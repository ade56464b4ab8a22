package continuous

// A State key by key, for a restore that writes as a client.

import (
	"context"
	"io"
	"iter"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
)

// Table describes one of the state's tables.
func (s *State) Table(name string) increment.Table { return s.tables[name].Table }

// HasEntries reports whether Entries yields any.
func (s *State) HasEntries(table string) bool { return len(s.tables[table].entries) > 0 }

// Entries yields the entries of one of the state's tables. Those of absent and erased keys have no versions.
func (s *State) Entries(table string) iter.Seq2[*archive.Entry, error] {
	return s.entries(s.tables[table])
}

// IsErasedNow asks the cluster whether an entry has been erased since the state was read, and counts it if so.
func (s *State) IsErasedNow(ctx context.Context, table string, e *archive.Entry) (bool, error) {
	if _, err := s.erasures.refresh(ctx); err != nil || !s.erasures.appliesToEntry(table, e, e.Notes().Created) {
		return false, err
	}
	s.NumErased++
	return true, nil
}

// OpenValue returns a reader of a version's value, which may consist of chunks.
func (s *State) OpenValue(ctx context.Context, v archive.Version) io.Reader {
	chunks := increment.ChunksOf(v)
	return &partsReader{left: v.Value, next: func() ([]byte, error) {
		if len(chunks) == 0 {
			return nil, io.EOF
		}
		first := chunks[0]
		chunks = chunks[1:]
		return s.from.readChunk(ctx, first)
	}}
}

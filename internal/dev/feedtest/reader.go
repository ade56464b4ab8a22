// Package feedtest reads a feed in tests, and describes its sections as lines of text.
package feedtest

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// Reader reads one feed. It fails the test if the feed breaks or is refused unexpectedly.
type Reader struct {
	// First is the feed's first frame, and Frames holds all later ones that have been read.
	First  feed.Frame
	Frames []feed.Frame

	tb       testing.TB
	decoder  *feed.Decoder
	send     func(id string, s feed.Sync) error
	lastSync uint64
}

// NewReader reads the first frame of a feed. send delivers a sync to the core.
func NewReader(tb testing.TB, from io.Reader, send func(id string, s feed.Sync) error) *Reader {
	tb.Helper()
	r := &Reader{tb: tb, decoder: feed.NewDecoder(from), send: send}
	r.First, r.Frames = r.Next(), nil
	if slices.ContainsFunc(r.First.Sections, func(s feed.Section) bool { return s.Kind == feed.Identity }) {
		r.lastSync = feed.OpeningSync
	}
	return r
}

// Next reads a frame.
func (r *Reader) Next() feed.Frame {
	r.tb.Helper()
	f, err := r.decoder.Next()
	require.NoError(r.tb, err)
	r.Frames = append(r.Frames, f)
	return f
}

// Until reads until all the given lines have come, and returns the lines of all frames that it read.
func (r *Reader) Until(wanted ...string) (lines []string) {
	r.tb.Helper()
	for slices.ContainsFunc(wanted, func(line string) bool { return !slices.Contains(lines, line) }) {
		f := r.Next()
		require.Nil(r.tb, f.Refusal, "after %q", lines)
		lines = append(lines, Lines(f)...)
	}
	return lines
}

// Sync sends a sync that selects more tables, and returns the lines up to its answer.
func (r *Reader) Sync(tables ...string) (lines []string) {
	r.tb.Helper()
	return r.SyncWith(feed.Sync{Tables: tables})
}

// SyncWith gives a sync its ID, sends it, and returns the lines up to its answer.
func (r *Reader) SyncWith(s feed.Sync) (lines []string) {
	r.tb.Helper()
	r.lastSync++
	s.ID = r.lastSync
	require.NoError(r.tb, r.send(r.First.Feed, s))
	return r.UntilAnswer()
}

// UntilAnswer returns the lines up to the answer to the last sync.
func (r *Reader) UntilAnswer() (lines []string) {
	r.tb.Helper()
	for {
		f := r.Next()
		require.Nil(r.tb, f.Refusal, "after %q", lines)
		if lines = append(lines, Lines(f)...); f.Answered == r.lastSync {
			return lines
		}
	}
}

// Refusal reads to the end of the feed, and returns the reason.
func (r *Reader) Refusal() feed.Reason {
	r.tb.Helper()
	for {
		if f := r.Next(); f.Refusal != nil {
			return f.Refusal.Reason
		}
	}
}

// Resumption returns the request with which a replica would reconnect after the frames so far.
func (r *Reader) Resumption(tables ...string) feed.Request {
	req := feed.Request{Tables: tables}
	for _, f := range r.Frames {
		if f.Strong != nil {
			req.Strong = f.Strong.Position
		}
		for _, s := range f.Sections {
			req.Copies = withToken(req.Copies, s)
		}
	}
	return req
}

func withToken(copies []feed.Copy, s feed.Section) []feed.Copy {
	isOfTable := func(c feed.Copy) bool { return c.Table == s.Table }
	if s.Kind == feed.Begin {
		return append(slices.DeleteFunc(copies, isOfTable), feed.Copy{Table: s.Table, ID: s.ID, Token: s.Token})
	}
	if s.Kind == feed.Live {
		copies[slices.IndexFunc(copies, isOfTable)].Token = s.Token
	}
	return copies
}

// Lines describes a frame's sections: "begin t", "synced t" and the like for those without entries,
// and "live t key=value" or "catch-up t -key" for each entry.
func Lines(f feed.Frame) (lines []string) {
	names := map[feed.Kind]string{
		feed.Live: "live", feed.Begin: "begin", feed.Resume: "resume", feed.FullCopy: "full", feed.CatchUp: "catch-up",
		feed.Synced: "synced", feed.Alter: "alter", feed.Absent: "absent", feed.Forbidden: "forbidden", feed.Local: "local", feed.Forwarded: "forwarded",
		feed.Compare: "compare", feed.Bucket: "bucket", feed.Delivered: "delivered",
	}
	for _, s := range f.Sections {
		head := names[s.Kind] + " " + s.Table
		if s.Kind != feed.Live && s.Kind != feed.CatchUp {
			lines = append(lines, head)
		}
		for _, e := range s.Entries {
			lines = append(lines, head+" "+describe(e))
		}
	}
	return lines
}

func describe(e kv.Entry) string {
	switch {
	case !e.Exists():
		return "-" + e.Key
	case e.NumOverlaps > 0:
		return fmt.Sprintf("%s=%s %q of %d", e.Key, e.Value, e.Overlaps, e.NumOverlaps)
	case e.Values != nil:
		return fmt.Sprintf("%s=%s", e.Key, e.Values)
	}
	return e.Key + "=" + strings.TrimSpace(string(e.Value))
}

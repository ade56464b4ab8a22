package follower

// The further entries that a download's first request asks for, which saves a round trip for each. The machine keeps
// no state for them. One that is cut, or is not exactly what its key awaits, is left to a later download.

import (
	"io"
	"time"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

// maxBatchRequestBytes roughly limits the keys and contexts that a request names.
const maxBatchRequestBytes = 8 << 10

// requestsAfter returns those for the next keys in the lane of a download.
func (m *Machine) requestsAfter(dl *download, first *awaited) (more []feed.EntryRequest) {
	bytes, requestBytes := first.Bytes, 0
	ordered.Scan(m.conn.drafts[dl.table].rows.awaited.lanes[first.lane()], func(a *awaited) bool {
		if m.device.isDownloading(dl.table, a.key) {
			return true
		}
		bytes += a.Bytes
		if max(a.Bytes, first.Bytes) > feed.MaxPartBytes || bytes > feed.MaxBatchBytes {
			return false
		}
		r := feed.EntryRequest{Table: dl.table, TableID: dl.tableID, Key: a.key}
		if m.conn.AcceptsPatches {
			m.sourcesOf(&download{table: dl.table, key: a.key}).addTo(&r)
		}
		more = append(more, r)
		requestBytes += len(r.Key) + len(r.Context)
		return 1+len(more) < feed.MaxBatchEntries && requestBytes < maxBatchRequestBytes
	})
	return more
}

// ReceiveMore handles an entry that a Fetch has asked for in its Request.More.
func (m *Machine) ReceiveMore(now time.Duration, stream uint64, key string, head feed.EntryHead, data []byte) {
	first := m.downloadOf(stream)
	if first == nil {
		return
	}
	d := m.conn.drafts[first.table]
	isFollowed := d != nil && d.phase == live && d.id == first.tableID
	if !isFollowed {
		return
	}
	a := d.rows.get(key).note()
	if !a.needsFetch() || a.Sum != head.Sum {
		return
	}
	dl := &download{table: first.table, key: key}
	dl.fetched = partialEntry{head: head, data: data, first: fetchRequest{sources: m.sourcesOf(dl)}}
	m.showDownload(now, dl, d, a)
	m.advanceDownloads(now) // the other lane may be fetching an older version of the key
}

// fetchMore reads the entries that follow the first in a response, and returns why that has ended.
func (f *Follower) fetchMore(body io.Reader, request Fetch) error {
	for _, r := range request.Request.More {
		head, err := feed.ReadEntryHead(body)
		if err != nil {
			return err
		}
		data := make([]byte, head.PartBytes())
		if _, err := io.ReadFull(body, data); err != nil {
			return err
		}
		f.step(func(now time.Duration) { f.machine.ReceiveMore(now, request.Stream, r.Key, head, data) })
	}
	_, _ = body.Read(make([]byte, 1)) // the connection is reused only if the response's end has been read
	return io.EOF
}

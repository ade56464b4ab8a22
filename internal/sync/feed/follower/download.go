package follower

// How a device fetches the entries that its keys await (awaited.go). Package feed has the rules.
//
// Each lane has one download at a time, for its most outdated key. A download outlasts requests and connections,
// and ends when its entry is shown or no longer awaited. Its bytes are in memory, and row.size counts them
// towards Config.MaxBytes from the moment that the reference arrives.

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

// The pause after a request that has brought nothing doubles from minFetchPause to maxFetchPause.
const minFetchPause, maxFetchPause = 250 * time.Millisecond, 30 * time.Second

// Fetch asks to request an entry. The response goes to Machine.ReceiveHead and Machine.ReceiveBytes, and its
// error or io.EOF to Machine.Fail.
type Fetch struct {
	// Core has a stream of its own.
	Core
	Feed    string
	Request feed.EntryRequest
}

// download is an entry that is being fetched.
type download struct {
	table   string
	tableID uint64
	key     string

	fetched partialEntry
	// request is the one in flight. Its stream is 0 if there is none.
	request        fetchRequest
	pause, retryAt time.Duration
	// wantsWhole says that an entry could not be decoded, so the next one should have no patches.
	wantsWhole bool
}

// fetchRequest describes a request for an entry, and what the device knew when it sent it.
type fetchRequest struct {
	stream   uint64
	heardAt  time.Duration
	hasBytes bool
	// awaitedSum is that of the key's reference, and covers the connection's last answered sync.
	awaitedSum uint64
	covers     coverage
	sources    sources
}

// partialEntry is what has arrived of one version of a key.
type partialEntry struct {
	head feed.EntryHead
	data []byte
	// first is the request at which the core chose this version.
	first fetchRequest
	// isInOrder says that the feed has reached this version, so that no older one can follow it. Until then,
	// sync is the sync whose answer will prove that, or 0 if none can.
	isInOrder bool
	sync      uint64
}

func (p *partialEntry) isComplete() bool { return p.head.Bytes > 0 && len(p.data) == p.head.Bytes }

// downloadOf returns the download whose request has a stream, or nil.
func (m *Machine) downloadOf(stream uint64) *download {
	if m.device == nil || stream == 0 {
		return nil
	}
	for _, dl := range m.device.downloads {
		if dl != nil && dl.request.stream == stream {
			return dl
		}
	}
	return nil
}

// ReceiveHead handles the start of the response to a Fetch.
func (m *Machine) ReceiveHead(now time.Duration, stream uint64, head feed.EntryHead) {
	dl := m.downloadOf(stream)
	switch {
	case dl == nil:
	case head.Offset == 0:
		dl.fetched = partialEntry{head: head, first: dl.request, isInOrder: head.Sum == dl.request.awaitedSum}
		if !dl.fetched.isInOrder { // the key has changed again
			dl.fetched.sync = m.RequestSync(now)
		}
	case head.Offset != len(dl.fetched.data) || head.Digest != dl.fetched.head.Digest:
		m.failRequest(now, dl, fmt.Errorf("%w: the response continues another entry", feed.ErrMalformed))
	}
}

// ReceiveBytes handles the next bytes of the response to a Fetch. It copies them.
func (m *Machine) ReceiveBytes(now time.Duration, stream uint64, data []byte) {
	dl := m.downloadOf(stream)
	if dl == nil {
		return
	}
	if len(dl.fetched.data)+len(data) > dl.fetched.head.Bytes {
		m.failRequest(now, dl, fmt.Errorf("%w: an entry is longer than announced", feed.ErrMalformed))
		return
	}
	dl.fetched.data = append(dl.fetched.data, data...)
	dl.request.heardAt, dl.request.hasBytes = now, true
	m.numFailures = 0 // the link works, however often it is cut
}

// failRequest handles the end of a response, which need not have had the whole entry.
func (m *Machine) failRequest(now time.Duration, dl *download, cause error) {
	isMalformed := errors.Is(cause, feed.ErrMalformed)
	if isMalformed {
		dl.fetched = partialEntry{}
	}
	if dl.request.hasBytes && !isMalformed {
		dl.retryAt = now
	} else {
		dl.backOff(now)
	}
	m.closeRequest(dl)
	m.advanceDownloads(now)
}

func (dl *download) backOff(now time.Duration) {
	dl.pause = wait.NextPause(dl.pause, minFetchPause, maxFetchPause)
	dl.retryAt = now + dl.pause
}

func (m *Machine) closeRequest(dl *download) {
	if dl.request.stream != 0 {
		m.out.Closes = append(m.out.Closes, dl.request.stream)
	}
	dl.request = fetchRequest{}
}

// interruptDownloads follows the end of a connection. The next one's syncs say nothing about this one's core.
func (m *Machine) interruptDownloads() {
	for _, dl := range m.device.downloads {
		if dl != nil {
			m.closeRequest(dl)
			dl.fetched.sync, dl.pause, dl.retryAt = 0, 0, 0
		}
	}
}

// doubtDownloads follows the start of a full copy, whose core may lack the versions that are being fetched.
func (d *device) doubtDownloads(table string) {
	for _, dl := range d.downloads {
		if dl != nil && dl.table == table {
			dl.fetched.isInOrder, dl.fetched.sync = false, 0
		}
	}
}

// advanceDownloads shows the complete entries, and requests the next. It must follow every frame, so that a
// download never outlives a small entry that has replaced its reference.
func (m *Machine) advanceDownloads(now time.Duration) {
	if m.device == nil || m.conn == nil {
		return
	}
	for lane := range numLanes {
		dl := m.device.downloads[lane]
		if dl != nil && m.advance(now, dl) {
			continue
		}
		if dl != nil {
			m.closeRequest(dl)
		}
		m.device.downloads[lane] = nil
		if next := m.nextDownload(lane); next != nil {
			m.device.downloads[lane] = next
			m.advance(now, next)
		}
	}
}

// nextDownload returns one for the most outdated key of a lane, or nil.
func (m *Machine) nextDownload(lane int) *download {
	var next *download
	var oldest *awaited
	for name, d := range m.conn.drafts {
		a := d.rows.awaited.first(lane)
		if a == nil || d.phase != live || m.device.isDownloading(name, a.key) {
			continue
		}
		if next == nil || a.shown.sync < oldest.shown.sync || a.shown.sync == oldest.shown.sync && name < next.table {
			next, oldest = &download{table: name, tableID: d.id, key: a.key}, a
		}
	}
	return next
}

// isDownloading finds a key that has changed its size, and with it its lane.
func (d *device) isDownloading(table, key string) bool {
	for _, dl := range d.downloads {
		if dl != nil && dl.table == table && dl.key == key {
			return true
		}
	}
	return false
}

// advance takes the next step of a download, and reports whether it continues.
func (m *Machine) advance(now time.Duration, dl *download) bool {
	d := m.conn.drafts[dl.table]
	if d == nil || d.phase < live {
		return m.state.tables[dl.table] != nil // the catch-up will show whether the key still awaits it
	}
	a := d.rows.get(dl.key).note()
	if !a.needsFetch() || d.id != dl.tableID {
		return false
	}
	p := &dl.fetched
	p.isInOrder = p.isInOrder || p.sync != 0 && m.conn.answered.id >= p.sync
	canShow := p.isInOrder || p.head.Sum == a.Sum
	switch {
	case dl.request.stream != 0:
		if now-dl.request.heardAt > deviceSilence {
			m.closeRequest(dl)
		}
	case p.isComplete() && canShow:
		return !m.showDownload(now, dl, d, a)
	case p.isComplete() && p.sync != 0, now < dl.retryAt:
	case canShow || p.sync != 0:
		m.request(now, dl, a)
	default:
		dl.fetched = partialEntry{}
		m.request(now, dl, a)
	}
	return true
}

func (m *Machine) request(now time.Duration, dl *download, a *awaited) {
	c := m.conn
	m.lastStream++
	dl.request = fetchRequest{stream: m.lastStream, heardAt: now, awaitedSum: a.Sum, covers: coverage{c.answered.id, c.answered.sentAt}}
	r := feed.EntryRequest{Table: dl.table, TableID: dl.tableID, Key: dl.key, Offset: len(dl.fetched.data), Digest: dl.fetched.head.Digest}
	if c.AcceptsPatches && !dl.wantsWhole {
		dl.request.sources = m.sourcesOf(dl)
		dl.request.sources.addTo(&r)
	}
	if r.Offset == 0 && dl.pause == 0 {
		r.More = m.requestsAfter(dl, a)
	}
	m.out.Fetches = append(m.out.Fetches, Fetch{Addr: c.Addr, Stream: m.lastStream, Feed: c.Feed, Request: r})
}

// showDownload publishes a complete entry, and reports whether it has.
func (m *Machine) showDownload(now time.Duration, dl *download, d *draft, a *awaited) bool {
	p := dl.fetched
	e, err := feed.DecodeFetched(dl.key, p.head, p.data, p.first.sources.pending, p.first.sources.copy)
	dl.wantsWhole = dl.wantsWhole || err != nil
	// The sums may differ although the feed has no news, as when the key has expired since the reference.
	hasNoNews := p.sync != 0 && p.first.awaitedSum == a.Sum
	isLatest := p.head.Sum == a.Sum || hasNoNews
	if err != nil || !isLatest && d.isStrong() {
		dl.fetched = partialEntry{}
		dl.backOff(now)
		return false
	}
	r := newRow(&e)
	if !isLatest { // otherwise a key that changes faster than the link can carry it would never be updated
		r = r.awaiting(&awaited{Reference: a.Reference, key: a.key, shown: p.first.covers})
	}
	d.set(dl.key, r)
	d.isChanged, m.isChanged = true, true
	m.publish(now)
	m.limitMemory()
	m.maybeStart()
	m.device.deliveries.againAt = now // one of them may have waited for this entry
	return true
}

// fetch passes the response to a Fetch to the machine, and returns why it has ended.
func (f *Follower) fetch(s *stream, request Fetch) error {
	body, err := f.transport.OpenEntry(s.ctx, request.Addr, request.Feed, request.Request)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // nothing was written
	s.body = body
	head, err := feed.ReadEntryHead(s)
	if err != nil {
		return fmt.Errorf("read a large entry: %w", err)
	}
	f.step(func(now time.Duration) { f.machine.ReceiveHead(now, request.Stream, head) })
	buffer := make([]byte, feed.MaxBlockBytes)
	part := &io.LimitedReader{R: s, N: int64(head.PartBytes())}
	for err == nil {
		var n int
		if n, err = part.Read(buffer); n > 0 {
			f.step(func(now time.Duration) { f.machine.ReceiveBytes(now, request.Stream, buffer[:n]) })
		}
	}
	if part.N == 0 {
		err = f.fetchMore(s, request)
	}
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	return fmt.Errorf("read a large entry: %w", err)
}

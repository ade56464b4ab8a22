package rest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// maxUnstreamedBytes is the size up to which PutFrom sends a value like Put.
const maxUnstreamedBytes = 1 << 20

var (
	_ kv.SiblingOpener   = (*Client)(nil)
	_ kv.ContentVerifier = (*Client)(nil)
	_ kv.ForceForgetter  = (*Client)(nil)
)

// WithContentType stores a media type with a value of a content table; see [kv.WithContentType].
func WithContentType(mediaType string) WriteOption {
	return func(o *writeOptions) { o.contentType = mediaType }
}

// PutFrom reads a value to its end and writes it; see [kv.ContentStore]. If the node refuses the
// value early, a read of it may still be in progress when PutFrom returns.
func (c *Client) PutFrom(ctx context.Context, table, key string, value io.Reader, opts ...WriteOption) (kv.Written, error) {
	short, long, err := valueio.ReadHead(value, maxUnstreamedBytes)
	switch {
	case err != nil:
		return kv.Written{}, err
	case long == nil:
		return c.Put(ctx, table, []kv.KV{{Key: key, Value: short}}, opts...)
	}
	r, err := putRequest(table, []kv.KV{{Key: key}}, gather(opts))
	if err != nil {
		return kv.Written{}, err
	}
	from := &uploadSource{from: long}
	r.stream = from
	written, err := c.write(ctx, r)
	if failure := from.err.Swap(&fs.ErrClosed); failure != nil {
		return kv.Written{}, fmt.Errorf("read the value: %w", *failure)
	}
	return written, err
}

// uploadSource stops reading once it has an error. net/http reads it on a goroutine that may
// outlast the request.
type uploadSource struct {
	from io.Reader
	err  atomic.Pointer[error]
}

func (s *uploadSource) Read(p []byte) (int, error) {
	if err := s.err.Load(); err != nil {
		return 0, *err
	}
	n, err := s.from.Read(p)
	if err != nil && err != io.EOF {
		s.err.Store(new(err))
	}
	return n, err
}

// OpenValue opens a value of any size for reading; see [kv.ContentStore]. The reader makes a new
// request after a seek, and to resume an interrupted response. That fails with kv.ErrConflict if the
// key has another value by then.
func (c *Client) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	return c.open(ctx, keyTarget(table, key))
}

// OpenSibling is OpenValue for one version of a key of a content table; see [kv.SiblingOpener].
func (c *Client) OpenSibling(ctx context.Context, table, key, dot string) (io.ReadSeekCloser, error) {
	return c.open(ctx, withParam(keyTarget(table, key), httpwire.ParamSibling, dot))
}

func (c *Client) open(ctx context.Context, path string) (io.ReadSeekCloser, error) {
	d := &download{
		get: func(header http.Header) (*http.Response, error) {
			header.Set("Accept-Encoding", "identity") // a compressing proxy would hide the size
			return c.send(ctx, request{method: http.MethodGet, path: path, header: header})
		},
		explain: func(err error) error { return c.unreachable(ctx, err) },
	}
	resp, err := d.get(http.Header{})
	if err != nil {
		return nil, err
	}
	d.content = kv.Content{Hash: resp.Header.Get(httpwire.HeaderContent), Size: resp.ContentLength, Type: resp.Header.Get(httpwire.HeaderContentType)}
	if d.content.Hash != "" && d.content.Size >= 0 {
		d.body, d.ReadSeeker = resp.Body, io.NewSectionReader(downloadAt{d}, 0, resp.ContentLength)
		return d, nil
	}
	defer closeBody(resp)
	var value rawValue
	node, _ := c.nodes.current()
	if err := node.decode(ctx, resp, &value); err != nil {
		return nil, err
	}
	return valueio.FromBytes(value), nil
}

// whyOmitted returns the error of a Get whose entry came without its value.
func (c *Client) whyOmitted(ctx context.Context, table string, e kv.Entry) error {
	if e.Content.Size > kv.MaxValueBytes {
		return valueio.ErrNeedsStream
	}
	if _, err := c.Value(ctx, table, e.Key); httpwire.LacksChunk(err) {
		return err
	}
	return kv.ErrContentUnavailable
}

// download reads a value of a content table.
type download struct {
	io.ReadSeeker

	get      func(http.Header) (*http.Response, error)
	explain  func(error) error
	content  kv.Content
	isClosed bool
	// body is the open response, or nil. It began at the offset start, and has reached offset.
	body          io.ReadCloser
	start, offset int64
}

// Content serves kv.ContentOf.
func (d *download) Content() *kv.Content { return new(d.content) }

func (d *download) Close() error {
	d.isClosed = true
	d.dropBody()
	return nil
}

func (d *download) dropBody() {
	if d.body != nil {
		_ = d.body.Close() // see closeBody
		d.body = nil
	}
}

// moveTo makes sure that there is a response whose next byte is at the offset.
func (d *download) moveTo(offset int64) error {
	switch {
	case d.isClosed:
		return fs.ErrClosed
	case d.body != nil && d.offset == offset:
		return nil
	}
	d.dropBody()
	resp, err := d.get(http.Header{"Range": {fmt.Sprintf("bytes=%d-", offset)}}) //nolint:bodyclose // dropBody closes it
	if err == nil {
		d.body, d.start, d.offset = resp.Body, offset, offset
	}
	switch isAnswered := err == nil || resp != nil && resp.StatusCode == http.StatusRequestedRangeNotSatisfiable; {
	case errors.Is(err, kv.ErrNotFound), isAnswered && resp.Header.Get(httpwire.HeaderContent) != d.content.Hash:
		err = reword.As("conflict: the value was replaced while it was being read: read it again", kv.ErrConflict)
	case err == nil && resp.StatusCode != http.StatusPartialContent:
		err = fmt.Errorf("%w: it ignores the header Range: let the proxy pass that on", ErrBadAnswer)
	}
	if err != nil {
		d.dropBody()
	}
	return err
}

// downloadAt keeps ReadAt, which is not safe for concurrent use, from the callers of OpenValue.
type downloadAt struct{ *download }

// ReadAt resumes an interrupted response for as long as each brings some bytes.
func (d downloadAt) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		if err := d.moveTo(offset + int64(n)); err != nil {
			return n, err
		}
		size, err := io.ReadFull(d.body, p[n:])
		n, d.offset = n+size, d.offset+int64(size)
		if err == nil {
			break
		}
		d.dropBody()
		if d.offset == d.start {
			return n, d.explain(io.ErrUnexpectedEOF)
		}
	}
	return n, nil
}

// ContentStatus describes the chunk store of each member; see [kv.ContentStore].
func (c *Client) ContentStatus(ctx context.Context) ([]kv.ContentStatus, error) {
	var body httpwire.ContentStatusJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: httpwire.ContentStatusPath}, &body)
	return body.Nodes, err
}

// CheckContent finds the keys of a content table whose chunks lack copies.
func (c *Client) CheckContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	return c.checkContent(ctx, tablePath(table, httpwire.ContentCheckPath))
}

// VerifyContent is CheckContent, but has the nodes read their copies; see [kv.ContentVerifier].
func (c *Client) VerifyContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	return c.checkContent(ctx, withParam(tablePath(table, httpwire.ContentCheckPath), "verify", "true"))
}

func (c *Client) checkContent(ctx context.Context, path string) (kv.ContentCheck, error) {
	var body httpwire.ContentCheckJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: path}, &body); err != nil {
		return kv.ContentCheck{}, err
	}
	return body.Check()
}

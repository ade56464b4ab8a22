package httpserver

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"net/http"

	"github.com/kvnode/kvnode/rest"
)

// headerMD5 is Content-MD5 (RFC 1864) in canonical form.
const headerMD5 = "Content-Md5"

var (
	errMalformedMD5 = fmt.Errorf("%w: send one header Content-MD5, with the 16 bytes of the body's MD5 in base64", rest.ErrBadRequest)
	errWrongMD5     = fmt.Errorf("%w: the body does not match its Content-MD5, and nothing was written: send it again", rest.ErrBadRequest)
)

// withChecksum returns a request whose body fails at its end unless it matches Content-MD5. Handlers
// read a body to its end before they change anything.
func withChecksum(r *http.Request) (*http.Request, error) {
	lines := r.Header[headerMD5]
	if r.Method == http.MethodGet || lines == nil || len(lines) == 1 && lines[0] == "" {
		return r, nil
	}
	want, err := base64.StdEncoding.DecodeString(lines[0])
	if err != nil || len(want) != md5.Size || len(lines) > 1 {
		return r, errMalformedMD5
	}
	body := &checkedBody{ReadCloser: r.Body, sum: md5.New(), want: want, remaining: r.ContentLength}
	if r.ContentLength == 0 {
		return r, body.verify()
	}
	r = r.WithContext(r.Context()) // a copy, because the fast path reuses its request
	r.Body = body
	return r, nil
}

// withoutChecksum undoes withChecksum for a request that is forwarded. The other node checks it.
func withoutChecksum(r *http.Request) *http.Request {
	if body, ok := r.Body.(*checkedBody); ok {
		r = r.WithContext(r.Context())
		r.Body = body.ReadCloser
	}
	return r
}

// checkedBody is a body with a checksum.
type checkedBody struct {
	io.ReadCloser

	sum       hash.Hash
	want      []byte
	remaining int64 // negative if the length is unknown
}

// Read implements io.Reader. It withholds the last bytes of a body that does not match, because a
// caller that knows the length may not look at the error once it has them.
func (b *checkedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.sum.Write(p[:n])
	if b.remaining -= int64(n); b.remaining == 0 || err == io.EOF {
		if wrong := b.verify(); wrong != nil {
			return 0, wrong
		}
	}
	return n, err
}

func (b *checkedBody) verify() error {
	if !bytes.Equal(b.sum.Sum(nil), b.want) {
		return errWrongMD5
	}
	return nil
}

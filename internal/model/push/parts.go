package push

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// MaxSmallBytes is the size above which a write is large.
const MaxSmallBytes = 16 << 10

// Digest is the SHA-256 of something that travels in parts. It names it, and proves it complete.
type Digest [sha256.Size]byte

// DigestOf returns the digest of some bytes.
func DigestOf(b []byte) Digest { return sha256.Sum256(b) }

// String returns the digest in hexadecimal.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// ParseDigest is the inverse of String.
func ParseDigest(text string) (Digest, error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != sha256.Size {
		return Digest{}, fmt.Errorf("%.80q is not a digest: give a SHA-256 in hexadecimal", text)
	}
	return Digest(b), nil
}

// Part is a range of an upload. One without Data only asks how much the core has.
type Part struct {
	Digest Digest
	// Size is that of the whole upload, and at most MaxMessageBytes.
	Size   int
	Offset int
	Data   []byte
	// Feed is as in Request.
	Feed string
}

// Size returns about how many bytes a write has before compression.
func (w *Write) Size() int { return len(w.Key) + len(w.Value) + len(w.Base) + len(w.Context) }

// IsLarge reports whether a write is sent by itself, after the small ones.
func (w *Write) IsLarge() bool { return w.Size() > MaxSmallBytes }

// EncodeValues returns the upload of a large write: a request whose only write has the value and the base.
// It leaves out the rest, because the watermark may change while the upload lasts.
func (w *Write) EncodeValues() []byte {
	return Request{Writes: []Write{{Value: w.Value, IsDelete: w.IsDelete, Base: w.Base, IsNew: w.IsNew, Encoding: w.Encoding}}}.Encode()
}

// WithUpload returns the request for a write whose EncodeValues has been uploaded.
func WithUpload(w Write, upload Digest) Request {
	w.Value, w.Base, w.Encoding = nil, nil, Whole
	return Request{Writes: []Write{w}, Upload: upload}
}

// AddValues gives a request from WithUpload its value and base back. Errors: ErrMalformed, ErrVersion.
func (r Request) AddValues(upload []byte) error {
	values, err := DecodeRequest(upload)
	switch {
	case err != nil:
		return err
	case len(r.Writes) != 1 || len(values.Writes) != 1:
		return fmt.Errorf("%w: an upload has the values of exactly one write", ErrMalformed)
	}
	w, uploaded := &r.Writes[0], &values.Writes[0]
	w.Value, w.Base, w.Encoding = uploaded.Value, uploaded.Base, uploaded.Encoding
	return nil
}

// Package parts moves bytes from a device to a core in parts, so that a broken connection loses only what
// was on the wire. Package push describes the protocol. [Sender] is the device's side, and [Store] the core's.
package parts

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
)

const (
	minPartBytes, firstPartBytes, maxPartBytes = 4 << 10, 32 << 10, 256 << 10
	// A small write waits for the part before it. So parts grow while they take less than quickPart, and
	// shrink while they take more than slowPart.
	quickPart, slowPart = time.Second, 4 * time.Second
)

var errNotKept = errors.New("the node has not kept a part of the upload: if this recurs, make the load balancer keep each client on one node")

// Upload is the state of one upload at a device.
type Upload struct {
	data   []byte
	digest push.Digest
	// received is how much the core has, unless mustAsk is set.
	received int
	mustAsk  bool
	// isStuck says that nothing has arrived since the last failure.
	isStuck bool
}

// New returns an upload that has not begun. It keeps the data.
func New(data []byte) *Upload { return &Upload{data: data, digest: push.DigestOf(data)} }

// Digest returns the name of the upload at the core.
func (u *Upload) Digest() push.Digest { return u.digest }

// Received returns how many bytes the core is known to have.
func (u *Upload) Received() int { return u.received }

// IsComplete reports whether the core has all bytes.
func (u *Upload) IsComplete() bool { return !u.mustAsk && u.received == len(u.data) }

// Doubt makes the next step ask how much the core has. Call it when the core may have lost the upload.
func (u *Upload) Doubt() { u.mustAsk = true }

// SendFunc sends a part, and returns how many bytes of the upload the core then has.
type SendFunc func(context.Context, push.Part) (received int, err error)

// Sender adapts the size of parts to a link. The zero value is ready. One goroutine uses it.
type Sender struct{ partBytes int }

func (s *Sender) size() int { return cmp.Or(s.partBytes, firstPartBytes) }

// IsNeedless reports whether an upload is so small that its bytes may as well go with their request.
func (s *Sender) IsNeedless(u *Upload) bool {
	return !u.mustAsk && u.received == 0 && len(u.data) <= min(s.size(), firstPartBytes)
}

// Step makes one request for an upload that is not complete. It returns an error only if the caller
// should pause, because the upload has stopped making progress and smaller parts would not help.
func (s *Sender) Step(ctx context.Context, u *Upload, send SendFunc) error {
	part := push.Part{Digest: u.digest, Size: len(u.data), Offset: u.received}
	if !u.mustAsk {
		part.Data = u.data[u.received:min(u.received+s.size(), len(u.data))]
	}
	began := time.Now()
	received, err := send(ctx, part)
	isPossible := received >= 0 && received <= len(u.data)
	isIgnored := len(part.Data) > 0 && received <= part.Offset
	switch {
	case err != nil:
		return s.fail(u, part, err)
	case !isPossible, isIgnored:
		// A load balancer may have sent this part to another core, which lacks the earlier ones.
		return s.fail(u, push.Part{}, errNotKept)
	}
	u.isStuck = u.isStuck && received <= u.received
	u.received, u.mustAsk = received, false
	s.adapt(len(part.Data), time.Since(began))
	return nil
}

// fail halves the parts, because a proxy passes on nothing of a request that is cut or too large for it.
func (s *Sender) fail(u *Upload, part push.Part, cause error) error {
	wasStuck, canShrink := u.isStuck, len(part.Data) > minPartBytes
	u.mustAsk, u.isStuck = true, true
	if canShrink {
		s.partBytes = max(len(part.Data)/2, minPartBytes)
	}
	if wasStuck && !canShrink {
		return cause
	}
	return nil
}

func (s *Sender) adapt(sent int, took time.Duration) {
	switch {
	case sent < s.size():
	case took < quickPart:
		s.partBytes = min(2*sent, maxPartBytes)
	case took > slowPart:
		s.partBytes = max(sent/2, minPartBytes)
	}
}

package replica

import (
	"bytes"
	"strings"

	"github.com/kvnode/kvnode/clock"
)

// Done is the outcome of Set.
type Done struct {
	// Dot and New are those of Written.
	Dot clock.Dot
	New bool
	// NumPrevious is the number of versions that the key had before.
	NumPrevious int
}

// Set is Write for a caller who needs neither versions nor a context. It copies key and value. The
// write must not be a Fork.
func (r *Replica) Set(w Write) (Done, error) {
	w.Key, w.Value = strings.Clone(w.Key), bytes.Clone(w.Value)
	out, err := r.Write(w)
	return Done{Dot: out.Dot, New: out.New, NumPrevious: len(out.Previous)}, err
}

// Sole returns the version of a key that has exactly one, which may be a delete or have expired.
// It allocates nothing.
func (r *Replica) Sole(key string) (Version, bool) {
	if vs := r.Get(key); len(vs) == 1 {
		return vs[0], true
	}
	return Version{}, false
}

// Discard empties the outbox, for when there is nobody to send to.
func (r *Replica) Discard() { r.outbox = outbox{} }

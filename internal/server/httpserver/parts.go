package httpserver

// The uploads in which a device sends a large write or sync; see package push.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/parts"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// newUploads returns the store of all users' uploads. Even with little memory it has room for the largest.
// An erasure removes those that have been abandoned, as by a device that has delivered the write to another node.
func newUploads(memory *memlimit.Limit, erasures func() uint64) *parts.Store {
	return parts.NewStore(parts.Limits{
		MaxBytes:   func() int64 { return memory.ScaleDownTo(128<<20, push.MaxMessageBytes+1<<20) },
		EvictAfter: time.Minute, Lifetime: 15 * time.Minute, Memory: memory,
		Erasures: erasures, LifetimeAfterErasure: time.Minute,
	})
}

// pushPart stores a part as it arrives, so that the start of one that is cut is kept.
func (s *Server) pushPart(w *responseWriter, r *http.Request) error {
	if !s.gateway.Ready() {
		return kv.ErrNotReady
	}
	part, err := partOf(r)
	if err := cmp.Or(err, w.checkAnnouncedBytes(part.Size, true)); err != nil {
		return err
	}
	var answer httpwire.PartAnswer
	buffer := make([]byte, 16<<10)
	for isLast := false; !isLast; part.Offset += len(part.Data) {
		n, readErr := r.Body.Read(buffer)
		part.Data, isLast = buffer[:n], errors.Is(readErr, io.EOF)
		answer.Received, err = s.uploads.Add(w.user.Name(), part)
		switch {
		case errors.Is(err, kv.ErrOverloaded):
			return err
		case err != nil, readErr != nil && !isLast:
			return fmt.Errorf("%w: %w", rest.ErrBadRequest, cmp.Or(err, readErr))
		}
	}
	return writeJSON(w, answer)
}

func partOf(r *http.Request) (push.Part, error) {
	query := r.URL.Query()
	digest, badDigest := push.ParseDigest(query.Get(httpwire.ParamUpload))
	size, badSize := strconv.Atoi(query.Get("size"))
	offset, badOffset := strconv.Atoi(query.Get("offset"))
	if err := cmp.Or(badDigest, badSize, badOffset); err != nil {
		return push.Part{}, fmt.Errorf("%w: a part needs the parameters upload, size and offset: %w", rest.ErrBadRequest, err)
	}
	return push.Part{Digest: digest, Size: size, Offset: offset}, nil
}

// uploadOf returns the user's upload that a request names, or nil if it names none. Call remove once the
// request has succeeded.
func (s *Server) uploadOf(w *responseWriter, r *http.Request) (data []byte, remove func(), _ error) {
	if r.URL.RawQuery == "" {
		return nil, func() {}, nil
	}
	digest, err := push.ParseDigest(r.URL.Query().Get(httpwire.ParamUpload))
	if err == nil {
		data, err = s.uploads.GetVerified(w.user.Name(), digest)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", rest.ErrBadRequest, err)
	}
	return data, func() { s.uploads.Remove(w.user.Name(), digest) }, nil
}

package httpserver

// What the server itself does to keep an end user within the limits; the gateway's view does the rest.

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/userlimit"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// maxDeviceBytes is what a device may always send in a push or an upload: the largest pending write with a base
// three times as large. Writes that exceed a lower limit are refused one by one, with their reason.
const maxDeviceBytes = 4*push.MaxValueBytes + push.MaxBatchBytes

// maxBodyBytes returns the limit on an end user's request, and the error for a larger one.
func (rw *responseWriter) maxBodyBytes(size int64, isAttachment, isOfDevice bool) (limit int64, tooLarge error) {
	if limit, tooLarge = rw.store().MaxBodyBytes(size, isAttachment); isOfDevice {
		limit = max(limit, maxDeviceBytes)
	}
	return limit, tooLarge
}

// admitEndUser limits the body of a request before any of it is read. It gives the request a ticket, which the
// caller must end, and which also covers the memory that the request is charged later.
func (s *Server) admitEndUser(w *responseWriter, r *http.Request, rt route) (*http.Request, error) {
	// A value for a content table is streamed, so only a few of its chunks are in memory at a time.
	const streamedBytes = 2 << 20
	isAttachment := r.Method == http.MethodPut && s.gateway.IsContentTable(r.PathValue("table"))
	limit, tooLarge := w.maxBodyBytes(r.ContentLength, isAttachment, rt.isOfDevice)
	size := r.ContentLength
	if size > limit {
		return r, tooLarge
	}
	if size < 0 {
		r, size = r.WithContext(r.Context()), min(limit, streamedBytes)
		r.Body = &limitedBody{ReadCloser: r.Body, left: limit, tooLarge: tooLarge}
	}
	if isAttachment {
		size = min(size, streamedBytes)
	}
	ticket, err := w.store().Begin(rt.stream, size)
	if err != nil {
		return r, err
	}
	w.ticket = &ticket
	r = r.WithContext(memlimit.WithUser(r.Context(), ticket.Memory()))
	w.memory.WaitInTurn(r.Context())
	return r, nil
}

func isOverUserLimit(err error) bool {
	return errors.Is(err, kv.ErrValueTooLarge) || errors.Is(err, access.ErrTooManyRequests)
}

// limitedBody is a body of unknown length.
type limitedBody struct {
	io.ReadCloser

	left     int64
	tooLarge error
}

func (b *limitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.left -= int64(n); b.left < 0 {
		return 0, b.tooLarge
	}
	return n, err
}

// checkAnnouncedBytes refuses an end user's patch or upload that stands for more than the user could send at once.
func (rw *responseWriter) checkAnnouncedBytes(size int, isOfDevice bool) error {
	if !rw.user.IsEndUser() {
		return nil
	}
	if limit, tooLarge := rw.maxBodyBytes(int64(size), false, isOfDevice); int64(size) > limit {
		return tooLarge
	}
	return nil
}

// errorJSON encodes an error for the user of the request.
func (rw *responseWriter) errorJSON(err error) *httpwire.ErrorJSON {
	j := newErrorJSON(err)
	j.Message = rw.store().Refuse(j.Message)
	if j.Refused != nil && rw.user.IsEndUser() {
		j.Refused.Message = userlimit.WithoutOperatorAdvice(j.Refused.Message)
	}
	return j
}

// EndUserRefusals counts the requests and pushed writes of end users that were refused, by limit.
func (s *Server) EndUserRefusals() map[string]uint64 { return s.gateway.EndUserRefusals() }

// retryAfter returns the header of that name for a request that was throttled.
func retryAfter(err error) string {
	if throttled, ok := errors.AsType[*userlimit.ThrottledError](err); ok {
		return strconv.Itoa(int(throttled.Wait / time.Second))
	}
	return "1"
}

func listEndUsers(w *responseWriter, r *http.Request) error {
	const maxUsers = 10_000
	limit, limitErr := uintParam(r, "limit")
	byContent, orderErr := boolParam(r, "by_content")
	exceptions, err := boolParam(r, "exceptions")
	if err := cmp.Or(limitErr, orderErr, err); err != nil {
		return err
	}
	users, err := w.store().EndUsers(rest.EndUserQuery{ByContent: byContent, Exceptions: exceptions, Limit: int(min(limit, maxUsers))})
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.EndUsersJSON{Users: users})
}

func listBlocks(w *responseWriter, r *http.Request) error {
	issuer, _ := param(r, "issuer")
	known, _ := param(r, "known")
	blocks, err := w.store().Blocks(issuer, known)
	if err != nil {
		return err
	}
	return writeJSON(w, blocks)
}

func changeEndUser(w *responseWriter, r *http.Request) error {
	var to rest.EndUserChange
	if err := readJSON(w, r, maxSpaceBodyBytes, true, &to); err != nil {
		return err
	}
	user, err := w.store().ChangeEndUser(r.Context(), r.PathValue("user"), to)
	if err != nil {
		return err
	}
	return writeJSON(w, user)
}

package httpserver

import (
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var (
	errLostCount       = fmt.Errorf("%w: give 1 to %d entries", rest.ErrBadRequest, lost.MaxEntries)
	errLargePush       = fmt.Errorf("%w: a push has at most %d bytes", rest.ErrRequestTooLarge, push.MaxMessageBytes)
	errNoPushAtReplica = fmt.Errorf("%w: this is a read replica, which accepts no pushes from devices: follow a node of the cluster", kv.ErrUnsupported)
)

// registerPush adds the routes on which devices deliver their writes. A node forwards a push only to the
// node of its feed. If that is not ready, the device is about to follow another, and will push there. The body has no
// deadline as a whole, since one value may take minutes on a slow link.
func (s *Server) registerPush() {
	s.on("POST "+httpwire.PushPath, gateway.Push, route{handle: s.atFeedNode(s.push), isOfDevice: true, query: []string{httpwire.ParamUpload}, isNeverForwarded: true, large: true})
	s.on("POST "+httpwire.PartsPath, gateway.Push, route{handle: s.atFeedNode(s.pushPart), isOfDevice: true, query: []string{httpwire.ParamUpload, "size", "offset"}, isNeverForwarded: true, large: true})
	s.on("POST "+httpwire.LostPath, gateway.Push, route{handle: s.answerLost, isOfDevice: true, isNeverForwarded: true, large: true})
}

// answerLost serves the messages of package lost.
func (s *Server) answerLost(w *responseWriter, r *http.Request) error {
	if !s.gateway.Ready() {
		return kv.ErrNotReady
	}
	var req lost.Request
	if err := readBatch(w, r, lost.MaxRequestBytes, errLostCount, &req); err != nil {
		return err
	}
	if len(req.Entries) == 0 || len(req.Entries) > lost.MaxEntries {
		return errLostCount
	}
	answers, err := w.store().Lost(r.Context(), req)
	if err != nil {
		return err
	}
	return writeJSON(w, lost.Response{Answers: answers})
}

// push serves the messages of package push.
func (s *Server) push(w *responseWriter, r *http.Request) error {
	if !s.gateway.Ready() {
		return kv.ErrNotReady
	}
	body, err := readBody(w, r, push.MaxMessageBytes, errLargePush)
	if err != nil {
		return err
	}
	values, removeUpload, err := s.uploadOf(w, r)
	if err != nil {
		return err
	}
	req, err := decodePush(w, r.Header, body, values)
	if err != nil {
		return err
	}
	answers, err := w.store().Push(r.Context(), req.Writes)
	if err != nil {
		return err
	}
	if len(answers) > 0 && answers[0].Outcome == push.Delivered { // any other write is repeated
		removeUpload()
	}
	if r.Header.Get(httpwire.HeaderReplicaConfirm) == "true" {
		_ = w.store().ConfirmInFeed(r.Header.Get(httpwire.HeaderReplicaFeed), req.Writes, answers) // the device can still ask in a sync
	}
	return writeBytes(w, httpwire.TypeOctets, push.EncodeAnswers(answers))
}

// decodePush reserves the memory of a push and of its expanded patches, and decodes it. values is its upload, or nil.
func decodePush(w *responseWriter, header http.Header, body, values []byte) (push.Request, error) {
	bytes := push.DecodingBytes(body)
	if values != nil {
		bytes += push.DecodingBytes(values)
	}
	if err := w.reserve(bytes); err != nil {
		return push.Request{}, err
	}
	req, err := push.DecodeRequest(body)
	if err == nil && values != nil {
		err = req.AddValues(values)
	}
	if err == nil {
		err = req.DecodeKeepExpiry(header.Get(push.KeepExpiryHeader))
	}
	var expanded int
	if err == nil {
		expanded, err = req.ExpandedBytes()
	}
	if err != nil {
		return push.Request{}, fmt.Errorf("%w: %w", rest.ErrBadRequest, err)
	}
	if expanded > 0 {
		err = w.reserve(expanded)
	}
	return req, err
}

package httpserver

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

// watchEvent is a change, or the error that ends the watch.
type watchEvent struct {
	change kv.Change
	err    error
}

// watch streams changes until the client disconnects, the store ends the watch or the server
// closes. It sends server-sent events if the client accepts them, and otherwise NDJSON.
func (s *Server) watch(w *responseWriter, r *http.Request) error {
	table := r.PathValue("table")
	if _, err := w.store().Table(r.Context(), table); err != nil {
		return err
	}
	if r.Method == http.MethodHead {
		newChangeWriter(w, r)
		w.WriteHeader(http.StatusOK)
		return nil
	}
	ctx, cancel := context.WithCancel(r.Context())
	changes, err := subscribe(ctx, w, r)
	if err != nil {
		cancel()
		return err
	}
	steps := make(chan watchEvent)
	var pump sync.WaitGroup
	pump.Go(func() {
		defer close(steps)
		s.pumpChanges(ctx, changes, steps)
	})
	defer pump.Wait()
	defer cancel()
	return s.writeChanges(ctx, newChangeWriter(w, r), steps)
}

// subscribe starts the watch. A browser that reconnects repeats its original URL, so the header
// Last-Event-Id takes precedence over the parameter since.
func subscribe(ctx context.Context, w *responseWriter, r *http.Request) (iter.Seq2[kv.Change, error], error) {
	since := cmp.Or(r.Header.Get(httpwire.HeaderLastEvent), r.URL.Query().Get("since"))
	if since == "" && r.URL.Query().Has("since") {
		return nil, fmt.Errorf("%w: since is empty; give the token of a change, now or start", kv.ErrBadToken)
	}
	return w.store().Subscribe(ctx, r.PathValue("table"), patternOf(r), since)
}

// pumpChanges copies the changes to a channel, so that the handler can select between them and its
// heartbeat. It returns when the sequence ends or ctx is done.
func (s *Server) pumpChanges(ctx context.Context, changes iter.Seq2[kv.Change, error], steps chan<- watchEvent) {
	for change, err := range changes {
		if !s.passOn(ctx, watchEvent{change, err}, steps) || err != nil {
			return
		}
	}
}

// passOn waits until the handler takes an event, and reports whether it has. Meanwhile a large value
// counts as reserved, since the store may have replaced it.
func (s *Server) passOn(ctx context.Context, event watchEvent, steps chan<- watchEvent) bool {
	if e := event.change.Entry; len(e.Value) > smallJSONBytes {
		pin, _ := s.admission.Pin(ctx, e.Key, e.Value, 0, gateway.Reserved) // it cannot fail
		defer pin.Release()
	}
	select {
	case steps <- event:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *Server) writeChanges(ctx context.Context, w changeWriter, steps <-chan watchEvent) error {
	if err := w.write(httpwire.ChangeJSON{Type: "ready"}); err != nil {
		return err
	}
	heartbeat := time.NewTicker(s.config.Heartbeat)
	defer heartbeat.Stop()
	for {
		select {
		case next, ok := <-steps:
			if err := s.endOfWatch(ctx, next.err, ok); err != nil {
				return w.write(httpwire.ChangeJSON{Type: "end", Error: w.w.errorJSON(err)})
			}
			heartbeat.Reset(s.config.Heartbeat)
			if hasEnded, err := s.writeChange(ctx, w, next.change); hasEnded || err != nil {
				return err
			}
		case <-ctx.Done():
			return w.write(httpwire.ChangeJSON{Type: "end", Error: w.w.errorJSON(s.endOfWatch(ctx, ctx.Err(), true))})
		case <-heartbeat.C:
			if err := w.write(httpwire.ChangeJSON{Type: "heartbeat"}); err != nil {
				return err
			}
		}
	}
}

// changeBytes is like entryBytes, for a change.
func changeBytes(c kv.Change) int64 {
	if c.Previous == nil {
		return entryBytes(c.Entry)
	}
	return entryBytes(c.Entry) + entryBytes(kv.Entry{Value: c.Previous.Value, Values: c.Previous.Values})
}

// writeChange writes one change, and reserves its memory until the write returns. If it gets none, it
// ends the watch.
func (s *Server) writeChange(ctx context.Context, w changeWriter, c kv.Change) (hasEnded bool, _ error) {
	size := changeBytes(c)
	err := w.w.pinEntry(ctx, c.Entry, size)
	defer w.w.unpin()
	if err == nil {
		err = s.admission.ReserveStream(ctx, size)
	}
	if err != nil {
		return true, w.write(httpwire.ChangeJSON{Type: "end", Error: w.w.errorJSON(s.endOfWatch(ctx, err, true))})
	}
	defer s.admission.ReleaseStream(size)
	line := httpwire.NewChangeJSON(c)
	sendValueOnce(w.w, w.r, line.Entry)
	if w.sent != nil && line.Entry != nil {
		defer s.config.Memory.Release(w.sent.sendPatches(ctx, w, c.Entry.Key, line.Entry))
	}
	if size > smallJSONBytes {
		return false, w.writeLarge(line)
	}
	return false, w.write(line)
}

// endOfWatch returns the reason why a watch ends, or nil if it continues. The parameter more is
// false if the store's sequence of changes has ended.
func (s *Server) endOfWatch(ctx context.Context, err error, more bool) error {
	select {
	case <-s.closing:
		return kv.ErrClosed
	default:
	}
	switch {
	case err != nil && !errors.Is(err, context.Canceled):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case !more:
		return fmt.Errorf("%w: the watch ended", kv.ErrClosed)
	default:
		return err
	}
}

// changeWriter writes the lines of a watch, flushing each.
type changeWriter struct {
	w      *responseWriter
	r      *http.Request
	events bool
	sent   *sentValues // nil unless the client accepts patches
}

func newChangeWriter(w *responseWriter, r *http.Request) changeWriter {
	c := changeWriter{w: w, r: r, events: accepts(r, httpwire.TypeSSE)}
	if prefers(r, httpwire.PreferPatches) {
		c.sent = &sentValues{named: heldValueOf(r)}
	}
	contentType := httpwire.TypeNDJSON
	if c.events {
		contentType = httpwire.TypeSSE
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	return c
}

func (c changeWriter) write(line httpwire.ChangeJSON) error {
	body, err := httpwire.EncodeJSON(line)
	if err != nil {
		return err
	}
	if c.events {
		before, after := eventFrame(line)
		body = fmt.Appendf(nil, "%s%s%s", before, body, after)
	}
	_, err = c.w.Write(body)
	return c.flush(err)
}

// writeLarge is write for a line that is too large to encode at once.
func (c changeWriter) writeLarge(line httpwire.ChangeJSON) error {
	var before, after string
	if c.events {
		before, after = eventFrame(line)
	}
	out := bufio.NewWriterSize(c.w, bufferBytes) // errors are sticky
	_, _ = out.WriteString(before)
	if _, err := streamJSON(out, line); err != nil {
		return c.flush(err)
	}
	_, _ = out.WriteString("\n" + after)
	return c.flush(out.Flush())
}

// flush sends a line, unless writing it has failed with err.
func (c changeWriter) flush(err error) error {
	if err != nil {
		return fmt.Errorf("write change: %w", err)
	}
	if err := c.w.controller.Flush(); err != nil {
		return fmt.Errorf("flush change: %w", err)
	}
	return nil
}

// eventFrame returns what surrounds a line of JSON in a server-sent event.
func eventFrame(line httpwire.ChangeJSON) (before, after string) {
	before, after = "event: "+line.Type+"\ndata: ", "\n"
	if line.Token != "" {
		after = "id: " + line.Token + "\n\n"
	}
	return before, after
}

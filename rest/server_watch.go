package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"sync"
	"time"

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
		pumpChanges(ctx, r, changes, steps)
	})
	defer pump.Wait()
	defer cancel()
	return s.writeChanges(ctx, newChangeWriter(w, r), steps)
}

// subscribe starts the watch. A browser that reconnects repeats its original URL, so the header
// Last-Event-Id takes precedence over the parameter since.
func subscribe(ctx context.Context, w *responseWriter, r *http.Request) (iter.Seq2[kv.Change, error], error) {
	since := cmp.Or(r.Header.Get(headerLastEvent), r.URL.Query().Get("since"))
	if since == "" && r.URL.Query().Has("since") {
		return nil, fmt.Errorf("%w: since is empty; give the token of a change, now or start", kv.ErrBadToken)
	}
	return w.store().Subscribe(ctx, r.PathValue("table"), patternOf(r), since)
}

// pumpChanges copies the changes to a channel, so that the handler can select between them and its
// heartbeat. It returns when the sequence ends or ctx is done.
func pumpChanges(ctx context.Context, r *http.Request, changes iter.Seq2[kv.Change, error], steps chan<- watchEvent) {
	for change, err := range changes {
		err = cmp.Or(err, checkOmitted(r, change.Entry))
		select {
		case steps <- watchEvent{change, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

func (s *Server) writeChanges(ctx context.Context, w changeWriter, steps <-chan watchEvent) error {
	if err := w.write(ChangeJSON{Type: "ready"}); err != nil {
		return err
	}
	heartbeat := time.NewTicker(s.config.Heartbeat)
	defer heartbeat.Stop()
	for {
		line, size := ChangeJSON{Type: "heartbeat"}, int64(0)
		select {
		case next, ok := <-steps:
			if err := s.endOfWatch(ctx, next.err, ok); err != nil {
				return w.write(ChangeJSON{Type: "end", Error: newErrorJSON(err)})
			}
			line, size = NewChangeJSON(next.change), changeBytes(next.change)
			heartbeat.Reset(s.config.Heartbeat)
		case <-ctx.Done():
			return w.write(ChangeJSON{Type: "end", Error: newErrorJSON(s.endOfWatch(ctx, ctx.Err(), true))})
		case <-heartbeat.C:
		}
		if err := s.writeChange(ctx, w, line, size); err != nil {
			return err
		}
	}
}

// changeBytes is like lineBytes, for a change.
func changeBytes(c kv.Change) int64 {
	if c.Previous == nil {
		return lineBytes(c.Entry)
	}
	return lineBytes(c.Entry) + lineBytes(kv.Entry{Value: c.Previous.Value, Values: c.Previous.Values})
}

// writeChange writes one line, reserving size bytes until the write returns.
func (s *Server) writeChange(ctx context.Context, w changeWriter, line ChangeJSON, size int64) error {
	if err := s.admission.ReserveStream(ctx, size); err != nil {
		return w.write(ChangeJSON{Type: "end", Error: newErrorJSON(s.endOfWatch(ctx, err, true))})
	}
	defer s.admission.ReleaseStream(size)
	return w.write(line)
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
	events bool
}

func newChangeWriter(w *responseWriter, r *http.Request) changeWriter {
	c := changeWriter{w: w, events: accepts(r, typeSSE)}
	contentType := typeNDJSON
	if c.events {
		contentType = typeSSE
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	return c
}

func (c changeWriter) write(line ChangeJSON) error {
	body, err := encodeJSON(line)
	if err != nil {
		return err
	}
	if c.events {
		body = fmt.Appendf(nil, "event: %s\ndata: %s", line.Type, body)
		if line.Token != "" {
			body = fmt.Appendf(body, "id: %s\n", line.Token)
		}
		body = append(body, '\n')
	}
	if _, err := c.w.Write(body); err != nil {
		return fmt.Errorf("write change: %w", err)
	}
	if err := c.w.controller.Flush(); err != nil {
		return fmt.Errorf("flush change: %w", err)
	}
	return nil
}

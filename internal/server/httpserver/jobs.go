package httpserver

// Indexes and transforms. Both are started by a request, and then run as jobs in the background.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

func (s *Server) listIndexes(w *responseWriter, r *http.Request) error {
	table, err := w.store().Table(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.IndexesJSON{Indexes: httpwire.OrEmpty(table.Indexes)})
}

func (s *Server) addIndex(w *responseWriter, r *http.Request) error {
	var body httpwire.IndexJSON
	if err := readJSON(w, r, httpwire.MaxSmallBytes, true, &body); err != nil {
		return err
	}
	return startJob(w, r, func() (kv.Job, error) {
		return w.store().AddIndex(r.Context(), r.PathValue("table"), kv.Index{Field: r.PathValue("field"), Unique: body.Unique, Each: body.Each})
	})
}

func (s *Server) dropIndex(w *responseWriter, r *http.Request) error {
	return noContent(w, w.store().DropIndex(r.Context(), r.PathValue("table"), r.PathValue("field")))
}

func (s *Server) transform(w *responseWriter, r *http.Request) error {
	var body httpwire.TransformJSON
	if err := readCallBody(w, r, &body); err != nil {
		return err
	}
	t, err := body.Transform()
	if err != nil {
		return err
	}
	return startJob(w, r, func() (kv.Job, error) { return w.store().Transform(r.Context(), r.PathValue("table"), t) })
}

func (s *Server) cancelTransform(w *responseWriter, r *http.Request) error {
	return noContent(w, w.store().CancelTransform(r.Context(), r.PathValue("table")))
}

// startJob starts a job, waits for it if the request says so, and responds with its state.
func startJob(w *responseWriter, r *http.Request, start func() (kv.Job, error)) error {
	waits, err := boolParam(r, httpwire.ParamWait)
	if err != nil {
		return err
	}
	job, err := start()
	if err == nil && waits {
		w.releaseReserved()
		job, err = awaitJob(r.Context(), w, job)
	}
	switch {
	case err != nil:
		return err
	case job.State == kv.JobRunning:
		return writeJSONStatus(w, http.StatusAccepted, job)
	}
	return writeJSON(w, job)
}

// awaitJob is kv.AwaitJob for a request. If the wait is interrupted, the error does not wrap the
// cause: kv.ErrClosed, for example, would tell the client that it may start the job again elsewhere.
func awaitJob(ctx context.Context, w *responseWriter, job kv.Job) (kv.Job, error) {
	job, err := kv.AwaitJob(ctx, w.store(), job, nil)
	if err == nil || job.State == kv.JobFailed || errors.Is(err, kv.ErrNoTable) || errors.Is(err, kv.ErrOutcomeUnknown) {
		return job, err
	}
	if err = cmp.Or(context.Cause(ctx), err); errors.Is(err, context.Canceled) {
		err = kv.ErrClosed // otherwise the client has left, and reads no response
	}
	return job, reword.As(fmt.Sprintf("job %d has started and continues, but waiting for it has failed: read the table's jobs for its result (%s)", job.ID, err), kv.ErrOutcomeUnknown)
}

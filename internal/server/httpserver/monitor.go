package httpserver

import (
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// errStatusFails is the same for all causes, because /statusz needs no login.
var errStatusFails = reword.As("the node needs attention: run 'kvnode cluster health', or see its log", kv.ErrNotReady)

// statusz is the check for monitors: it fails if users cannot save, data is lost, or a continuous backup is behind.
func (s *Server) statusz(w *responseWriter, r *http.Request) error {
	if !s.gateway.IsStatusOK(r.Context()) {
		return errStatusFails
	}
	return writeJSON(w, httpwire.HealthJSON{Status: "ok"})
}

func (s *Server) reportBackup(w *responseWriter, r *http.Request) error {
	var report kv.BackupReport
	if err := readJSON(w, r, httpwire.MaxBackupReportBytes, false, &report); err != nil {
		return err
	}
	return noContent(w, w.store().ReportBackup(r.Context(), report))
}

func (s *Server) forgetBackup(w *responseWriter, r *http.Request) error {
	destination, _ := param(r, "destination")
	if destination == "" {
		return fmt.Errorf("%w: name the backup with ?destination=", rest.ErrBadRequest)
	}
	return noContent(w, w.store().ForgetBackup(r.Context(), destination))
}

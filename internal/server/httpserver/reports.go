package httpserver

import (
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (s *Server) registerReports() {
	query := []string{"user", "device"}
	s.on("GET "+httpwire.ReportsPath, gateway.OverlapReports, route{handle: listReports, query: query})
	s.on("POST "+httpwire.ReportsPath+"/dismiss", gateway.OverlapReports, route{handle: dismissReports, query: query})
}

func personParam(r *http.Request) kv.Person {
	return kv.Person{User: r.URL.Query().Get("user"), Device: r.URL.Query().Get("device")}
}

func listReports(w *responseWriter, r *http.Request) error {
	reports, err := w.store().OverlapReports(r.Context(), personParam(r))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewReportsJSON(reports))
}

func dismissReports(w *responseWriter, r *http.Request) error {
	const maxBodyBytes = 64 << 10
	var body httpwire.DismissalsJSON
	if err := readJSON(w, r, maxBodyBytes, false, &body); err != nil {
		return err
	}
	if len(body.Overlaps) > kv.MaxOverlapReports {
		return fmt.Errorf("%w: dismiss at most %d reports at a time", rest.ErrBadRequest, kv.MaxOverlapReports)
	}
	reports := make([]kv.OverlapReport, len(body.Overlaps))
	for i, d := range body.Overlaps {
		reports[i] = kv.OverlapReport{ID: d.ID, Order: d.Order}
	}
	return noContent(w, w.store().DismissOverlapReports(r.Context(), personParam(r), reports...))
}

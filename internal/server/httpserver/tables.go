package httpserver

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/kvnode/kvnode/internal/features/schema/keywords"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (s *Server) listTables(w *responseWriter, r *http.Request) error {
	tables, err := w.store().Tables(r.Context())
	if err != nil {
		return err
	}
	body := httpwire.TablesJSON{Tables: make([]httpwire.TableJSON, len(tables))}
	for i, table := range tables {
		body.Tables[i] = httpwire.NewTableJSON(table)
	}
	return writeJSON(w, body)
}

func (s *Server) getTable(w *responseWriter, r *http.Request) error {
	table, err := w.store().Table(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewTableJSON(table))
}

// putTable creates a table. It is idempotent.
func (s *Server) putTable(w *responseWriter, r *http.Request) error {
	options, err := readTableOptions(w, r, true)
	if err != nil {
		return err
	}
	table, err := w.store().CreateTable(r.Context(), r.PathValue("table"), options)
	if err != nil {
		return err
	}
	return writeChangedTable(w, table, options)
}

// alterTable changes the options that the body names.
func (s *Server) alterTable(w *responseWriter, r *http.Request) error {
	options, err := readTableOptions(w, r, false)
	if err != nil {
		return err
	}
	table, err := w.store().AlterTable(r.Context(), r.PathValue("table"), options)
	if err != nil {
		return err
	}
	return writeChangedTable(w, table, options)
}

// writeChangedTable answers a request that has created or altered a table.
func writeChangedTable(w *responseWriter, table kv.TableInfo, asked kv.TableOptions) error {
	body := httpwire.NewTableJSON(table)
	body.SchemaWarning = keywords.Warning(asked.Schema)
	return writeJSON(w, body)
}

// readTableOptions takes an empty option for an absent one, as programs with their own structs send it.
// The exception is owned for a new table, whose rows would silently outlive their owners.
func readTableOptions(w *responseWriter, r *http.Request, isNew bool) (_ kv.TableOptions, err error) {
	var body httpwire.TableOptionsJSON
	if err := readJSON(w, r, httpwire.MaxTableBytes, isNew, &body); err != nil {
		return kv.TableOptions{}, err
	}
	if body.Owned != nil {
		if isNew && *body.Owned == "" {
			return kv.TableOptions{}, fmt.Errorf("%w: owned is empty: give it a value, or leave it out", rest.ErrBadRequest)
		}
		body.TableOptions.Owned = *body.Owned
	}
	if body.Shards != nil {
		body.TableOptions.Shards, err = body.Shards.Policy()
	}
	return body.TableOptions, err
}

func (s *Server) dropTable(w *responseWriter, r *http.Request) error {
	return namingAbsent(w, r, w.store().DropTable(r.Context(), r.PathValue("table")))
}

func (s *Server) clearTable(w *responseWriter, r *http.Request) error {
	switch erases, err := boolParam(r, httpwire.ParamErase); {
	case err != nil:
		return err
	case erases:
		return namingAbsent(w, r, w.store().EraseTable(r.Context(), r.PathValue("table")))
	}
	return namingAbsent(w, r, w.store().ClearTable(r.Context(), r.PathValue("table")))
}

// headerAbsent lists the members that a drop or clear has not reached.
const headerAbsent = "Kvnode-Absent"

// namingAbsent is noContent for a change that absent members learn of only when they return.
func namingAbsent(w *responseWriter, r *http.Request, err error) error {
	if err != nil {
		return err
	}
	members, _ := w.store().Members(r.Context()) // the change has succeeded either way
	var absent []string
	for _, m := range members {
		if !m.Connected {
			absent = append(absent, m.Name)
		}
	}
	if len(absent) > 0 {
		w.setHeader(headerAbsent, strings.Join(absent, ", "))
	}
	return noContent(w, nil)
}

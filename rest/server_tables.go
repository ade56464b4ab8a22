package rest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

func (s *Server) listTables(w *responseWriter, r *http.Request) error {
	tables, err := w.store().Tables(r.Context())
	if err != nil {
		return err
	}
	body := TablesJSON{Tables: make([]TableJSON, len(tables))}
	for i, table := range tables {
		body.Tables[i] = NewTableJSON(table)
	}
	return writeJSON(w, body)
}

func (s *Server) getTable(w *responseWriter, r *http.Request) error {
	table, err := w.store().Table(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	return writeJSON(w, NewTableJSON(table))
}

// putTable creates a table. Asking again for the same is no error.
func (s *Server) putTable(w *responseWriter, r *http.Request) error {
	var options kv.TableOptions
	if err := readJSON(w, r, maxSmallBytes, true, &options); err != nil {
		return err
	}
	table, err := w.store().CreateTable(r.Context(), r.PathValue("table"), options)
	if err != nil {
		return err
	}
	return writeJSON(w, NewTableJSON(table))
}

// alterTable changes the options that the body names.
func (s *Server) alterTable(w *responseWriter, r *http.Request) error {
	var options kv.TableOptions
	if err := readJSON(w, r, maxSmallBytes, false, &options); err != nil {
		return err
	}
	table, err := w.store().AlterTable(r.Context(), r.PathValue("table"), options)
	if err != nil {
		return err
	}
	return writeJSON(w, NewTableJSON(table))
}

func (s *Server) dropTable(w *responseWriter, r *http.Request) error {
	return noContent(w, w.store().DropTable(r.Context(), r.PathValue("table")))
}

func (s *Server) clearTable(w *responseWriter, r *http.Request) error {
	return noContent(w, w.store().ClearTable(r.Context(), r.PathValue("table")))
}

// backup answers with a file. One that breaks off is cut, so that the client does not take it for a whole one.
func (s *Server) backup(w *responseWriter, r *http.Request) error {
	wait, err := durationParam(r, "wait_seconds", time.Second)
	if err := cmp.Or(err, checkTablesParam(r)); err != nil {
		return err
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	answer := &backupWriter{w: w}
	if r.Method == http.MethodHead {
		_, err := answer.Write(nil)
		return err
	}
	return w.store().Backup(r.Context(), answer, kv.BackupTables(tablesParam(r)...), kv.BackupWait(time.Duration(min(wait, maxWaitSeconds))*time.Second))
}

// maxWaitSeconds is a year, in seconds.
const maxWaitSeconds = 365 * 24 * 60 * 60

// backupWriter is an answer that says what it is when it begins; an error before that is still JSON.
type backupWriter struct{ w *responseWriter }

func (f *backupWriter) Write(p []byte) (int, error) {
	if !f.w.wrote {
		f.w.Header().Set("Content-Type", typeOctets)
	}
	return f.w.Write(p)
}

// tablesParam are the tables of a query; they contain no commas.
func tablesParam(r *http.Request) []string {
	return strings.FieldsFunc(r.URL.Query().Get("tables"), func(c rune) bool { return c == ',' })
}

// checkTablesParam keeps an empty list of tables from standing for all of them.
func checkTablesParam(r *http.Request) error {
	if hasParam(r, "tables") && len(tablesParam(r)) == 0 {
		return fmt.Errorf("%w: tables is empty: name some, or leave it out for all", ErrBadRequest)
	}
	return nil
}

// restore takes a backup. It is kept in a temporary file until all of it is here, so it may have any size.
func (s *Server) restore(w *responseWriter, r *http.Request) (err error) {
	if err := checkTablesParam(r); err != nil {
		return err
	}
	spool, err := os.CreateTemp("", "kvnode-restore-*")
	if err != nil {
		return fmt.Errorf("keep the backup: %w", err)
	}
	// Without a name the file ends with the process, however that ends. Windows removes no open file.
	isNamed := os.Remove(spool.Name()) != nil
	defer func() {
		if err = errors.Join(err, spool.Close()); isNamed {
			err = errors.Join(err, os.Remove(spool.Name()))
		}
	}()
	if _, err := io.Copy(spool, r.Body); err != nil {
		return fmt.Errorf("keep the backup: %w", err)
	}
	query := r.URL.Query()
	restored, err := w.store().Restore(r.Context(), spool, kv.RestoreTables(tablesParam(r)...), kv.RestoreAs(kv.RestoreMode(query.Get("mode"))),
		kv.RestoreStorage(kv.Storage(query.Get("storage"))))
	if err != nil {
		return err
	}
	return writeJSON(w, restored)
}

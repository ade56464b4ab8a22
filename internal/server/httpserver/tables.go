package httpserver

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/internal/features/schema/keywords"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/increment"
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

// archiveBytes is reserved for a backup or a restore, which hold one record at a time, and its encoded
// and compressed forms.
const archiveBytes = 3 * kv.MaxValueBytes

// backup streams a backup.
func (s *Server) backup(w *responseWriter, r *http.Request) error {
	wait, err := durationParam(r, "wait_seconds", time.Second)
	if err := cmp.Or(err, checkTablesParam(r)); err != nil {
		return err
	}
	return s.streamBackup(w, r, func(to io.Writer) error {
		return w.store().Backup(r.Context(), to, kv.BackupTables(tablesParam(r)...), kv.BackupWait(time.Duration(min(wait, maxWaitSeconds))*time.Second))
	})
}

// streamBackup responds with what write produces. If that fails midway the connection is aborted, so that the client
// does not mistake the output for a complete backup.
func (s *Server) streamBackup(w *responseWriter, r *http.Request, write func(io.Writer) error) error {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	answer := &backupWriter{w: w}
	if r.Method == http.MethodHead {
		_, err := answer.Write(nil)
		return err
	}
	if err := w.chargeAhead(archiveBytes); err != nil {
		return err
	}
	err := write(answer)
	if err != nil && w.wrote && r.Context().Err() == nil {
		s.log.Warn("backup failed", "error", err)
		writeFailure(w, err)
	}
	return err
}

// backupIncrement answers the request of a continuous backup.
func (s *Server) backupIncrement(w *responseWriter, r *http.Request) error {
	body, err := readBody(w, r, increment.MaxRequestBytes, rest.ErrRequestTooLarge)
	if err != nil {
		return err
	}
	asked, err := increment.DecodeRequest(body)
	if err != nil {
		return fmt.Errorf("%w: this route is for 'kvnode backup --follow': %w", rest.ErrBadRequest, err)
	}
	return s.streamBackup(w, r, func(to io.Writer) error { return w.store().BackupIncrement(r.Context(), to, asked) })
}

// maxWaitSeconds is one year. It keeps the conversion to a time.Duration from overflowing.
const maxWaitSeconds = 365 * 24 * 60 * 60

// backupWriter sets the Content-Type at the first write, so that an earlier error can still be sent
// as JSON.
type backupWriter struct{ w *responseWriter }

func (f *backupWriter) Write(p []byte) (int, error) {
	if !f.w.wrote {
		f.w.Header().Set("Content-Type", httpwire.TypeOctets)
	}
	return f.w.Write(p)
}

// tablesParam returns the comma-separated names in the parameter tables. Table names cannot contain
// commas.
func tablesParam(r *http.Request) []string {
	return strings.FieldsFunc(r.URL.Query().Get("tables"), func(c rune) bool { return c == ',' })
}

// checkTablesParam refuses an empty list, which would otherwise mean all tables.
func checkTablesParam(r *http.Request) error {
	if hasParam(r, "tables") && len(tablesParam(r)) == 0 {
		return fmt.Errorf("%w: tables is empty: name some, or leave it out for all", rest.ErrBadRequest)
	}
	return nil
}

// restore restores a backup of any size. It spools the body to a temporary file, because the store
// reads it more than once.
func (s *Server) restore(w *responseWriter, r *http.Request) (err error) {
	if err := checkTablesParam(r); err != nil {
		return err
	}
	spool, err := os.CreateTemp("", "kvnode-restore-*")
	if err != nil {
		return fmt.Errorf("keep the backup: %w", err)
	}
	// Unlink the file now, so that it disappears even if the process crashes. Windows cannot remove
	// an open file.
	isNamed := os.Remove(spool.Name()) != nil
	defer func() {
		if err = errors.Join(err, spool.Close()); isNamed {
			err = errors.Join(err, os.Remove(spool.Name()))
		}
	}()
	if _, err := io.Copy(spool, r.Body); errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("keep the backup: %w: free space there, or start the node with another TMPDIR", err)
	} else if err != nil {
		return fmt.Errorf("keep the backup: %w", err)
	}
	if err := w.chargeAhead(archiveBytes); err != nil {
		return err
	}
	oldMembers, err := boolParam(r, "old_members")
	if err != nil {
		return err
	}
	query := r.URL.Query()
	restored, err := w.store().Restore(r.Context(), spool, kv.RestoreTables(tablesParam(r)...), kv.RestoreAs(kv.RestoreMode(query.Get("mode"))),
		kv.RestoreStorage(kv.Storage(query.Get("storage"))), func(o *kv.RestoreOptions) { o.OldMembers = oldMembers })
	if err != nil {
		return err
	}
	return writeJSON(w, restored)
}

// writeFailure ignores errors, since the connection is about to be aborted.
func writeFailure(w *responseWriter, cause error) {
	body, _ := httpwire.EncodeJSON(newErrorJSON(cause))
	_, _ = w.Write(append([]byte(httpwire.FailurePrefix), body...))
	_ = w.controller.Flush()
}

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

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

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

package rest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// CreateTable creates a table. It succeeds if the table exists with the same options, which
// TableInfo.Existed reports, and returns kv.ErrTableExists if they differ, unless o.IfNotExists is set.
// The handler need not be installed yet; see [LacksHandler].
func (c *Client) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return c.sendTable(ctx, http.MethodPut, name, o)
}

func (c *Client) sendTable(ctx context.Context, method, name string, o kv.TableOptions) (kv.TableInfo, error) {
	var info kv.TableInfo
	if err := tablerules.CheckHandlerConfig(o.HandlerConfig); err != nil { // JSON would replace invalid UTF-8
		return info, err
	}
	if !utf8.ValidString(o.Schema) {
		return info, fmt.Errorf("%w: schema: it is not UTF-8 text: convert it", kv.ErrBadOption)
	}
	o.Storage = o.Storage.Canonical()
	r, err := request{method: method, path: tablePath(name, "")}.withJSON(o)
	if err != nil {
		return info, err
	}
	_, err = c.call(ctx, r, &info)
	return info, err
}

// AlterTable changes a table's options. Zero fields of o are left unchanged.
func (c *Client) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return c.sendTable(ctx, http.MethodPatch, name, o)
}

// DropTable removes a table from the whole cluster.
func (c *Client) DropTable(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: tablePath(name, "")}, nil)
	return err
}

// ClearTable deletes every key of a table.
func (c *Client) ClearTable(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: tablePath(name, "/entries")}, nil)
	return err
}

// Tables lists the tables.
func (c *Client) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	var body httpwire.TablesJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1/tables"}, &body)
	tables := make([]kv.TableInfo, len(body.Tables))
	for i, j := range body.Tables {
		tables[i] = j.TableInfo
	}
	return tables, err
}

// Table describes one table.
func (c *Client) Table(ctx context.Context, name string) (kv.TableInfo, error) {
	var info kv.TableInfo
	_, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(name, "")}, &info)
	return info, err
}

// Backup streams a backup from the node to w. The output is a valid backup only if the error is
// nil.
func (c *Client) Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error {
	o := kv.GatherBackupOptions(opts...)
	query := tablesQuery(o.Tables)
	if o.Wait > 0 {
		query.Set("wait_seconds", strconv.FormatInt(int64((o.Wait+time.Second-1)/time.Second), 10))
	}
	return c.copyBackup(ctx, w, request{method: http.MethodGet, path: "/v1/backup", query: query})
}

// BackupIncrement is for 'kvnode backup --follow'. It writes the node's answer to one request of a continuous backup.
func (c *Client) BackupIncrement(ctx context.Context, w io.Writer, asked increment.Request) error {
	return c.copyBackup(ctx, w, request{method: http.MethodPost, path: "/v1/backup/increment", body: asked.Encode(), contentType: httpwire.TypeOctets, isRead: true})
}

func (c *Client) copyBackup(ctx context.Context, w io.Writer, r request) error {
	resp, err := c.send(ctx, r)
	if err != nil {
		return err
	}
	defer closeBody(resp)
	from, to := &errorRecorder{Reader: resp.Body}, &tailHolder{to: w}
	_, err = io.Copy(to, from)
	if from.err != nil {
		if reason := to.failure(); reason != nil {
			return reason
		}
		return c.unreachable(ctx, from.err)
	}
	if err == nil {
		_, err = w.Write(to.tail)
	}
	if err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	return nil
}

// Restore uploads a backup for the node to restore; see [kv.BackupRestorer].
func (c *Client) Restore(ctx context.Context, from io.Reader, opts ...kv.RestoreOption) (kv.Restored, error) {
	o := kv.GatherRestoreOptions(opts...)
	query := tablesQuery(o.Tables)
	if o.Mode != "" {
		query.Set("mode", string(o.Mode))
	}
	if o.Storage != "" {
		query.Set("storage", string(o.Storage))
	}
	if o.OldMembers {
		query.Set("old_members", "true")
	}
	var out kv.Restored
	own := &errorRecorder{Reader: from}
	_, err := c.call(ctx, request{method: http.MethodPost, path: "/v1/restore", query: query, header: octets(), stream: own}, &out)
	if own.err != nil {
		return out, fmt.Errorf("read the backup: %w", own.err)
	}
	if refusesParam(err, "old_members") {
		return out, fmt.Errorf("%w; it cannot restore the old members of spaces, and nothing was changed", ErrOlderNode)
	}
	return out, err
}

func tablesQuery(names []string) url.Values {
	if len(names) == 0 {
		return url.Values{}
	}
	return url.Values{"tables": {strings.Join(names, ",")}}
}

// errorRecorder remembers a reader's error, to tell it apart from that of the other side of a copy.
type errorRecorder struct {
	io.Reader

	err error
}

func (s *errorRecorder) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}

// LacksHandler reports whether a table explicitly names a handler that is not installed. The
// default handler, which has the table's name, does not count.
func LacksHandler(t kv.TableInfo) bool { return httpwire.NewTableJSON(t).Warning != "" }

package rest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// Backup writes a backup that the node makes. What was written is one only if the error is nil.
func (c *Client) Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error {
	o := kv.GatherBackupOptions(opts...)
	query := tablesQuery(o.Tables)
	if o.Wait > 0 {
		query.Set("wait_seconds", strconv.FormatInt(int64((o.Wait+time.Second-1)/time.Second), 10))
	}
	resp, err := c.send(ctx, request{method: http.MethodGet, path: "/v1/backup", query: query})
	if err != nil {
		return explainOlderNode(err, "it makes no backups")
	}
	defer closeBody(resp)
	from := &errorRecorder{Reader: resp.Body}
	if _, err := io.Copy(w, from); from.err != nil {
		return c.unreachable(ctx, from.err)
	} else if err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	return nil
}

// Restore has the node restore a backup.
func (c *Client) Restore(ctx context.Context, from io.Reader, opts ...kv.RestoreOption) (kv.Restored, error) {
	o := kv.GatherRestoreOptions(opts...)
	query := tablesQuery(o.Tables)
	if o.Mode != "" {
		query.Set("mode", string(o.Mode))
	}
	if o.Storage != "" {
		query.Set("storage", string(o.Storage))
	}
	var out kv.Restored
	own := &errorRecorder{Reader: from}
	_, err := c.call(ctx, request{method: http.MethodPost, path: "/v1/restore", query: query, header: octets(), stream: own}, &out)
	if own.err != nil {
		return out, fmt.Errorf("read the backup: %w", own.err)
	}
	return out, explainOlderNode(err, "it restores no backups")
}

// ExportPlugin returns the bytes of an installed module: of the newest one where several have the name.
func (c *Client) ExportPlugin(ctx context.Context, plugin string) ([]byte, error) {
	resp, err := c.send(ctx, request{method: http.MethodGet, path: pluginPath(plugin) + "/module"})
	if err != nil {
		return nil, explainOlderNode(err, "it gives no modules back")
	}
	defer closeBody(resp)
	module, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, c.unreachable(ctx, err)
	}
	return module, nil
}

func tablesQuery(names []string) url.Values {
	if len(names) == 0 {
		return url.Values{}
	}
	return url.Values{"tables": {strings.Join(names, ",")}}
}

// explainOlderNode says what a node of an earlier release, which does not know the path, cannot do.
func explainOlderNode(err error, what string) error {
	if errors.Is(err, ErrNoResource) {
		return fmt.Errorf("%w; %s", ErrOlderNode, what)
	}
	return err
}

// errorRecorder remembers what kept it from being read to its end.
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

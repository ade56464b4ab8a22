package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// InstallPlugin installs a module under a name on all nodes, optionally with a check report. Zero
// limits mean the node's defaults.
func (c *Client) InstallPlugin(ctx context.Context, name string, module []byte, l kv.Limits, opts ...kv.InstallOption) (kv.PluginInfo, error) {
	var info kv.PluginInfo
	r, err := upload(module, kv.GatherInstallOptions(opts...).Check)
	if err != nil {
		return info, err
	}
	r.method, r.path, r.query = http.MethodPut, pluginPath(name), url.Values{}
	for field, limit := range map[string]uint64{
		"memory_bytes": l.MemoryBytes, "fuel": l.Fuel, "output_bytes": l.OutputBytes, "fuel_per_byte": l.FuelPerByte, "memory_per_byte": l.MemoryPerByte,
	} {
		switch {
		case limit == kv.ZeroPerByte && strings.HasSuffix(field, "_per_byte"):
			r.query.Set(field, "0")
		case limit != 0:
			r.query.Set(field, strconv.FormatUint(limit, 10))
		}
	}
	if l.Reset != "" {
		r.query.Set("reset", string(l.Reset))
	}
	_, err = c.call(ctx, r, &info)
	return info, err
}

// upload returns a request whose body carries a module and, if there is one, its check report.
func upload(module, check []byte) (request, error) {
	if len(check) == 0 {
		return request{header: octets(), body: module}, nil
	}
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for _, part := range []struct {
		name, contentType string
		content           []byte
	}{{httpwire.PartModule, "application/octet-stream", module}, {httpwire.PartCheck, "application/json", check}} {
		header := textproto.MIMEHeader{"Content-Type": {part.contentType}}
		header.Set("Content-Disposition", `form-data; name="`+part.name+`"`)
		w, err := form.CreatePart(header)
		if err != nil {
			return request{}, fmt.Errorf("form: %w", err)
		}
		if _, err := w.Write(part.content); err != nil {
			return request{}, fmt.Errorf("form: %w", err)
		}
	}
	if err := form.Close(); err != nil {
		return request{}, fmt.Errorf("form: %w", err)
	}
	return request{header: http.Header{"Content-Type": {form.FormDataContentType()}}, body: body.Bytes()}, nil
}

func octets() http.Header {
	return http.Header{"Content-Type": {"application/octet-stream"}}
}

func pluginPath(name string) string { return "/v1/plugins/" + pathSegment(name) }

// Plugins lists the installed plugins.
func (c *Client) Plugins(ctx context.Context) ([]kv.PluginInfo, error) {
	var body httpwire.PluginsJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1/plugins"}, &body)
	return body.Plugins, err
}

// Plugin describes in full the modules that a reference matches: all modules of a name, or one
// given as NAME@NUMBER, as a SHA-256 or as a prefix of one.
func (c *Client) Plugin(ctx context.Context, plugin string) ([]kv.PluginInfo, error) {
	var body httpwire.PluginsJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: pluginPath(plugin)}, &body)
	return body.Plugins, err
}

// Activate makes a plugin the table's handler. The reference is as for Plugin.
func (c *Client) Activate(ctx context.Context, table, plugin string) (kv.Handler, error) {
	return c.ActivateAs(ctx, table, plugin, "")
}

var (
	_ kv.MergeActivator    = (*Client)(nil)
	_ kv.HandlerConfigurer = (*Client)(nil)
)

// ActivateAs is Activate with a merge mode; see [kv.MergeActivator].
func (c *Client) ActivateAs(ctx context.Context, table, plugin string, mode kv.MergeMode) (kv.Handler, error) {
	return c.ActivateWith(ctx, table, plugin, kv.Activation{Merge: mode})
}

// ActivateWith is Activate or ActivateShadow with a handler configuration; see [kv.HandlerConfigurer].
func (c *Client) ActivateWith(ctx context.Context, table, plugin string, a kv.Activation) (kv.Handler, error) {
	if err := tablerules.CheckHandlerConfig(a.Config); err != nil { // JSON would replace invalid UTF-8
		return kv.Handler{}, err
	}
	path := tablePath(table, "/handler")
	if a.Shadow {
		path = tablePath(table, "/shadow")
	}
	body := httpwire.ActivateJSON{Plugin: plugin, Merge: a.Merge, HandlerConfig: a.Config, Force: a.Force && !a.Shadow}
	r, err := request{method: http.MethodPut, path: path}.withJSON(body)
	if err != nil {
		return kv.Handler{}, err
	}
	return c.handler(ctx, r)
}

// Rollback reactivates the table's previous handler, or returns kv.ErrNoEarlier.
func (c *Client) Rollback(ctx context.Context, table string) (kv.Handler, error) {
	return c.handler(ctx, request{method: http.MethodPost, path: tablePath(table, "/handler/rollback")})
}

// ForceRollback is Rollback even to a module of a lower shape; see [kv.Activation].
func (c *Client) ForceRollback(ctx context.Context, table string) (kv.Handler, error) {
	return c.handler(ctx, request{method: http.MethodPost, path: tablePath(table, "/handler/rollback"), query: url.Values{"force": {"true"}}})
}

// Disable stops the table's handler until a plugin is activated. It returns kv.ErrNoHandler if
// there is none.
func (c *Client) Disable(ctx context.Context, table string) (kv.Handler, error) {
	return c.handler(ctx, request{method: http.MethodDelete, path: tablePath(table, "/handler")})
}

// handler sends a request whose response is a kv.Handler.
func (c *Client) handler(ctx context.Context, r request) (kv.Handler, error) {
	var record kv.Handler
	_, err := c.call(ctx, r, &record)
	return record, err
}

// RemovePlugin removes a module from all nodes. It returns kv.ErrPluginInUse while the module is a
// table's handler or shadow.
func (c *Client) RemovePlugin(ctx context.Context, plugin string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: pluginPath(plugin)}, nil)
	return err
}

// ExportPlugin returns the bytes of an installed module. If several have the name, it returns the
// newest.
func (c *Client) ExportPlugin(ctx context.Context, plugin string) ([]byte, error) {
	resp, err := c.send(ctx, request{method: http.MethodGet, path: pluginPath(plugin) + "/module"})
	if err != nil {
		return nil, err
	}
	defer closeBody(resp)
	module, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, c.unreachable(ctx, err)
	}
	return module, nil
}

// ActivateShadow runs a plugin alongside the table's handler, to compare their verdicts without
// applying the shadow's.
func (c *Client) ActivateShadow(ctx context.Context, table, plugin string) (kv.Handler, error) {
	return c.ActivateWith(ctx, table, plugin, kv.Activation{Shadow: true})
}

// Shadow reports on the table's shadow, or returns kv.ErrNoShadow.
func (c *Client) Shadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	return c.shadow(ctx, http.MethodGet, table)
}

// EndShadow stops the table's shadow and returns its final report, or kv.ErrNoShadow.
func (c *Client) EndShadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	return c.shadow(ctx, http.MethodDelete, table)
}

func (c *Client) shadow(ctx context.Context, method, table string) (kv.ShadowReport, error) {
	var body httpwire.ShadowJSON
	if _, err := c.call(ctx, request{method: method, path: tablePath(table, "/shadow")}, &body); err != nil {
		return kv.ShadowReport{}, err
	}
	return body.Report()
}

// HandlerLog reads what the node's handlers have printed and why they trapped, for one plugin or,
// if plugin is empty, for all.
//
// With follow it keeps yielding new lines, and finally the error that ended it: that of ctx,
// kv.ErrClosed if the node stops, or ErrUnreachable if the connection breaks. It continues through a
// restart in place. kv.ErrOverloaded means that lines were lost, and does not end the sequence.
//
// The node has responded when HandlerLog returns. The caller must start the iteration or cancel
// ctx.
func (c *Client) HandlerLog(ctx context.Context, plugin string, follow bool) (iter.Seq2[kv.LogLine, error], error) {
	query := url.Values{}
	if plugin != "" {
		query.Set("plugin", plugin)
	}
	if follow {
		query.Set("follow", "true")
	}
	resp, err := c.send(ctx, request{method: http.MethodGet, path: "/v1/logs", query: query}) //nolint:bodyclose // the iteration closes it
	if err != nil {
		return nil, err
	}
	lines := json.NewDecoder(resp.Body)
	return func(yield func(kv.LogLine, error) bool) {
		defer closeBody(resp)
		for {
			line, err := c.nextLogLine(ctx, lines)
			if errors.Is(err, io.EOF) && follow {
				err = c.unreachable(ctx, io.ErrUnexpectedEOF)
			}
			isLast := err != nil && !errors.Is(err, kv.ErrOverloaded)
			if errors.Is(err, io.EOF) || !yield(line, err) || isLast {
				return
			}
		}
	}, nil
}

// nextLogLine reads one line. It returns a bare io.EOF only at the end of a complete response.
func (c *Client) nextLogLine(ctx context.Context, lines *json.Decoder) (kv.LogLine, error) {
	var j httpwire.LogLineJSON
	switch err := lines.Decode(&j); {
	case errors.Is(err, io.EOF):
		return kv.LogLine{}, io.EOF
	case err != nil:
		return kv.LogLine{}, c.unreachable(ctx, err)
	case j.Error != nil:
		return kv.LogLine{}, decodeError(*j.Error)
	}
	return j.Line()
}

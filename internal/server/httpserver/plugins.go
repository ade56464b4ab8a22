package httpserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (s *Server) listPlugins(w *responseWriter, r *http.Request) error {
	plugins, err := w.store().Plugins(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.PluginsJSON{Plugins: httpwire.OrEmpty(plugins)})
}

// getPlugin describes in full the modules that a reference matches.
func (s *Server) getPlugin(w *responseWriter, r *http.Request) error {
	plugins, err := w.store().Plugin(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.PluginsJSON{Plugins: httpwire.OrEmpty(plugins)})
}

// putPlugin installs a module. The body is the module, or a multipart form with the module and a
// check report. The module may be compressed with gzip.
func (s *Server) putPlugin(w *responseWriter, r *http.Request) error {
	limits, err := limitsOf(r)
	if err != nil {
		return err
	}
	module, check, err := readModule(w, r)
	if err != nil {
		return err
	}
	if module, err = httpwire.UnpackModuleWithin(module, w.reserve); err != nil {
		return err
	}
	plugin, err := w.store().InstallPlugin(r.Context(), r.PathValue("name"), module, limits, kv.WithCheck(check))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewInstalledJSON(plugin, check))
}

func readModule(w *responseWriter, r *http.Request) (module, check []byte, err error) {
	mediaType, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || mediaType != "multipart/form-data" {
		module, err = readBody(w, r, kv.MaxModuleBytes, kv.ErrModuleTooLarge)
		return module, nil, err
	}
	body, err := readBody(w, r, kv.MaxModuleBytes+kv.MaxCheckBytes+httpwire.MaxFormBytes, kv.ErrModuleTooLarge)
	if err != nil {
		return nil, nil, err
	}
	if err := w.reserve(len(body)); err != nil { // the parts are copied out of the body
		return nil, nil, err
	}
	return splitForm(multipart.NewReader(bytes.NewReader(body), params["boundary"]))
}

func splitForm(form *multipart.Reader) (module, check []byte, err error) {
	for {
		part, err := form.NextPart()
		if errors.Is(err, io.EOF) && module != nil {
			return module, check, nil
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%w: form: %w", rest.ErrBadRequest, err)
		}
		content, err := io.ReadAll(part)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: form: %w", rest.ErrBadRequest, err)
		}
		switch name := part.FormName(); {
		case name == httpwire.PartModule && module != nil, name == httpwire.PartCheck && check != nil:
			return nil, nil, fmt.Errorf("%w: form: part %q is given more than once", rest.ErrBadRequest, name)
		case name == httpwire.PartModule:
			module = content
		case name == httpwire.PartCheck:
			if check, err = input.Document(content); err != nil {
				return nil, nil, fmt.Errorf("%w: %w", kv.ErrBadCheck, err)
			}
		default:
			return nil, nil, fmt.Errorf("%w: form: unknown part %.40q; known are %q and %q", rest.ErrBadRequest, name, httpwire.PartModule, httpwire.PartCheck)
		}
	}
}

func limitsOf(r *http.Request) (kv.Limits, error) {
	if err := refuseEmptyParams(r, "reset"); err != nil {
		return kv.Limits{}, err
	}
	memory, badMemory := sizeParam(r, "memory_bytes")
	fuel, badFuel := uintParam(r, "fuel")
	output, badOutput := sizeParam(r, "output_bytes")
	fuelPerByte, badFuelPerByte := perByteParam(r, "fuel_per_byte")
	memoryPerByte, badMemoryPerByte := perByteParam(r, "memory_per_byte")
	return kv.Limits{
		MemoryBytes: memory, Fuel: fuel, OutputBytes: output, Reset: kv.Reset(r.URL.Query().Get("reset")),
		FuelPerByte: fuelPerByte, MemoryPerByte: memoryPerByte,
	}, cmp.Or(badMemory, badFuel, badOutput, badFuelPerByte, badMemoryPerByte)
}

// perByteParam parses a limit per byte, for which 0 differs from the default.
func perByteParam(r *http.Request, name string) (uint64, error) {
	n, err := uintParam(r, name)
	if _, isGiven := param(r, name); isGiven {
		n = tablerules.ExactPerByte(n)
	}
	return n, err
}

// putHandler activates a plugin as the table's handler.
func (s *Server) putHandler(w *responseWriter, r *http.Request) error { return activate(w, r, false) }

// putShadow activates a plugin as the table's shadow.
func (s *Server) putShadow(w *responseWriter, r *http.Request) error { return activate(w, r, true) }

func activate(w *responseWriter, r *http.Request, isShadow bool) error {
	var body httpwire.ActivateJSON
	if err := readJSON(w, r, httpwire.MaxHandlerBytes, false, &body); err != nil {
		return err
	}
	if isShadow && body.Merge != "" {
		return fmt.Errorf("%w: a shadow runs in the merge mode of its table: leave merge out", rest.ErrBadRequest)
	}
	a := kv.Activation{Merge: body.Merge, Config: body.HandlerConfig, Shadow: isShadow, Force: body.Force}
	record, err := w.store().ActivateWith(r.Context(), r.PathValue("table"), body.Plugin, a)
	if err != nil {
		return err
	}
	return writeJSON(w, record)
}

// rollBack reactivates the table's previous handler.
func (s *Server) rollBack(w *responseWriter, r *http.Request) error {
	force, err := boolParam(r, "force")
	if err != nil {
		return err
	}
	rollBack := w.store().Rollback
	if force {
		rollBack = w.store().ForceRollback
	}
	record, err := rollBack(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	return writeJSON(w, record)
}

// disableHandler disables the table's handler.
func (s *Server) disableHandler(w *responseWriter, r *http.Request) error {
	record, err := w.store().Disable(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	return writeJSON(w, record)
}

// removePlugin removes a module that is not in use.
func (s *Server) removePlugin(w *responseWriter, r *http.Request) error {
	return noContent(w, w.store().RemovePlugin(r.Context(), r.PathValue("name")))
}

func (s *Server) getShadow(w *responseWriter, r *http.Request) error {
	return writeShadow(w, r, w.store().Shadow)
}

func (s *Server) endShadow(w *responseWriter, r *http.Request) error {
	return writeShadow(w, r, w.store().EndShadow)
}

func writeShadow(w *responseWriter, r *http.Request, report func(context.Context, string) (kv.ShadowReport, error)) error {
	found, err := report(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewShadowJSON(found))
}

// logs streams the handler log as NDJSON.
func (s *Server) logs(w *responseWriter, r *http.Request) error {
	follow, err := boolParam(r, "follow")
	if err != nil {
		return err
	}
	plugin := r.URL.Query().Get("plugin")
	if plugin != "" {
		if _, err := w.store().Plugin(r.Context(), plugin); err != nil {
			return err
		}
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", httpwire.TypeNDJSON)
	w.WriteHeader(http.StatusOK)
	if err := w.controller.Flush(); err != nil { // send the headers without waiting for the first line
		return fmt.Errorf("flush log: %w", err)
	}
	if r.Method == http.MethodHead {
		return nil
	}
	for line, err := range w.store().HandlerLog(r.Context(), plugin, follow) {
		if err := s.writeLogLine(r.Context(), w, line, err); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) writeLogLine(ctx context.Context, w *responseWriter, line kv.LogLine, cause error) error {
	j := httpwire.NewLogLineJSON(line)
	if cause != nil {
		j.Error = newErrorJSON(s.endOfWatch(ctx, cause, true))
	}
	body, err := httpwire.EncodeJSON(j)
	if err != nil {
		return err
	}
	if _, err := w.Write(body); err != nil {
		return fmt.Errorf("write log line: %w", err)
	}
	if err := w.controller.Flush(); err != nil {
		return fmt.Errorf("flush log line: %w", err)
	}
	return nil
}

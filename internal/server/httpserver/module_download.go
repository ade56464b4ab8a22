package httpserver

// A module is a few megabytes, and all pages ask for it at once after an activation. Metering and compressing it takes a
// few hundred milliseconds, so the node keeps the results.

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/kvnode/kvnode/internal/base/lru"
	"github.com/kvnode/kvnode/internal/base/turns"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/plugintools/metered"
	"github.com/kvnode/kvnode/kv"
)

// maxPackedBytes bounds the kept modules together. One in TypeScript takes about 600 kB.
const maxPackedBytes = 16 << 20

// getModule sends a module as it was installed, or metered for a browser. A node of 0.4.0 ignores both headers.
func (s *Server) getModule(w *responseWriter, r *http.Request) error {
	if err := w.chargeAhead(kv.MaxModuleBytes); err != nil {
		return err
	}
	module, err := w.store().ExportPlugin(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	w.vary("Accept")
	w.vary("Accept-Encoding")
	isMetered, isGzipped := lists(r, "Accept", httpwire.TypeMetered), lists(r, "Accept-Encoding", "gzip")
	if !isMetered && !isGzipped {
		return writeBytes(w, httpwire.TypeWasm, module)
	}
	body, err := s.packedModules.get(r.Context(), module, isMetered)
	if err == nil && !isGzipped {
		body, err = gunzip(body)
	}
	if err != nil {
		return err
	}
	if isGzipped {
		w.setHeader("Content-Encoding", "gzip")
	}
	if isMetered {
		return writeBytes(w, httpwire.TypeMetered, body)
	}
	return writeBytes(w, httpwire.TypeWasm, body)
}

// lists reports whether a header lists a name, with a weight other than 0.
func lists(r *http.Request, header, name string) bool {
	for item := range strings.SplitSeq(strings.Join(r.Header[header], ","), ",") {
		listed, weight, hasWeight := strings.Cut(strings.ReplaceAll(item, " ", ""), ";q=")
		if strings.EqualFold(listed, name) {
			return !hasWeight || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}

// packedModules has recent downloads, compressed with gzip. The zero value is ready.
type packedModules struct {
	// packing admits one module at a time, which bounds the memory and lets the others find its result.
	packing turns.ByName

	mu    sync.Mutex
	cache lru.Cache[moduleForm, []byte]
}

type moduleForm struct {
	sha256    [sha256.Size]byte
	isMetered bool
}

func (p *packedModules) get(ctx context.Context, module []byte, isMetered bool) ([]byte, error) {
	form := moduleForm{sha256.Sum256(module), isMetered}
	if packed, ok := p.find(form); ok {
		return packed, nil
	}
	endTurn, err := p.packing.Take(ctx, "")
	if err != nil {
		return nil, err
	}
	defer endTurn()
	if packed, ok := p.find(form); ok {
		return packed, nil
	}
	if isMetered {
		if module, err = metered.Build(module); err != nil {
			return nil, err
		}
	}
	packed := compress(module)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cache.Put(form, packed, int64(len(packed)))
	p.cache.Trim(maxPackedBytes)
	return packed, nil
}

func (p *packedModules) find(form moduleForm) ([]byte, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cache.Get(form)
}

func compress(module []byte) []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(module) // a bytes.Buffer does not fail
	_ = w.Close()
	return bytes.Clone(packed.Bytes())
}

func gunzip(packed []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

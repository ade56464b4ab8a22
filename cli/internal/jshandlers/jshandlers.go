// Package jshandlers generates the one module of the JavaScript client that the binary does not embed.
package jshandlers

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"fmt"

	"github.com/kvnode/kvnode/internal/plugintools/builtin"
)

// Path is the module's place in the package.
const Path = "src/offline/generated/handlers.js"

// Module returns the module that clients/javascript/pack-handlers.js generates for the package.
func Module() []byte {
	modules := map[string][]byte{}
	for _, name := range []string{"json-merge", "text-merge"} {
		var packed bytes.Buffer
		handler, _ := builtin.Find(name)
		w, _ := flate.NewWriter(&packed, flate.BestSpeed) // the level is valid
		_, _ = w.Write(handler.Module())                  // a bytes.Buffer does not fail
		_ = w.Close()
		modules[name] = packed.Bytes()
	}
	encoded, _ := json.Marshal(modules) //nolint:errchkjson // bytes become base64
	return fmt.Appendf(nil, "export const PACKED_HANDLERS = %s;\n", encoded)
}

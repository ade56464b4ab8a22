package kvnode

import (
	"embed"
	"net/http"

	"github.com/kvnode/kvnode/internal/console"
)

// javaScriptClient is embedded here because a package can embed only files below its own directory.
//
//go:embed clients/javascript/src/*.js
var javaScriptClient embed.FS

// consoleHandler returns the web console, or nil if it is turned off.
func (c Config) consoleHandler() http.Handler {
	if c.DisableConsole {
		return nil
	}
	return console.Handler(javaScriptClient)
}

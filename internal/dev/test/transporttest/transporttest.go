// Package transporttest lets parallel tests share the default HTTP transport.
package transporttest

import "net/http"

// KeepIdleConnections must be called from TestMain. Closing any httptest.Server closes the idle connections
// of the default transport, which fails a parallel test whose response has just arrived on one. This wraps the
// transport, and so hides the method that closes them.
func KeepIdleConnections() {
	http.DefaultTransport = struct{ http.RoundTripper }{http.DefaultTransport}
}

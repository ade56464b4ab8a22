package bus

import (
	"crypto/tls"
	"slices"
	"weak"

	"github.com/nats-io/nats-server/v2/server"
)

// plainOptions tracks the options without TLS that the server may still reference. It works around
// a race in the server: a new route fetches the options first, and checks later whether TLS is
// required. If a reload enables TLS in between, the server panics unless the older options have a
// TLS configuration too.
type plainOptions []weak.Pointer[server.Options]

func (p *plainOptions) add(options *server.Options) {
	*p = slices.DeleteFunc(*p, func(w weak.Pointer[server.Options]) bool { return w.Value() == nil })
	*p = append(*p, weak.Make(options))
}

// secure adds config to the tracked options. Call it before a reload that enables TLS. Routes read
// the field only after that reload has required TLS, under the server's lock. The reload must use a
// different *tls.Config, or the server sees no change.
func (p *plainOptions) secure(config *tls.Config) {
	for _, w := range *p {
		if options := w.Value(); options != nil {
			options.Cluster.TLSConfig = config
		}
	}
	*p = nil
}

package bus

import (
	"crypto/tls"
	"slices"
	"weak"

	"github.com/nats-io/nats-server/v2/server"
)

// plainOptions are the options without TLS that the server may still hold. When a route begins, the
// server takes its options first, and looks later whether TLS is required. If a reload has switched
// it on in between, it panics unless those older options have a configuration too.
type plainOptions []weak.Pointer[server.Options]

func (p *plainOptions) add(options *server.Options) {
	*p = slices.DeleteFunc(*p, func(w weak.Pointer[server.Options]) bool { return w.Value() == nil })
	*p = append(*p, weak.Make(options))
}

// secure is called before a reload with TLS. Routes read the field only once that reload has
// required TLS, under the server's lock. The reload must bring another *tls.Config, to see a change.
func (p *plainOptions) secure(config *tls.Config) {
	for _, w := range *p {
		if options := w.Value(); options != nil {
			options.Cluster.TLSConfig = config
		}
	}
	*p = nil
}

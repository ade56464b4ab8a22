package bus

import (
	"errors"

	"github.com/kvnode/kvnode/bus/links"
)

// Links adapts [links.Links] to buses, so that tests and demos can cut real connections between
// nodes on one machine.
//
//	links := bus.NewLinks()
//	defer links.Close()
//	a, err := bus.Open(ctx, links.Wrap("a", bus.Config{ID: "a1", Route: "127.0.0.1:0"}))
//	b, err := bus.Open(ctx, links.Wrap("b", bus.Config{ID: "b1", Route: "127.0.0.1:0", Join: []string{links.Addr("a")}}))
//	links.Cut([]string{"a"}, []string{"b"})
//	links.Heal()
type Links struct{ *links.Links }

// NewLinks returns a Links without nodes.
func NewLinks() *Links { return &Links{links.New()} }

// Wrap returns cfg modified so that all routes of the named node go through the proxies. A later
// incarnation replaces an earlier one of the same name.
func (l *Links) Wrap(name string, cfg Config) Config {
	cfg.Advertise = l.Addr(name)
	cfg.RewriteRoute = func(addr string) string { return l.Rewrite(name, addr) }
	announce := cfg.OnListen
	cfg.OnListen = func(addr string) {
		l.Attach(name, addr)
		if announce != nil {
			announce(addr)
		}
	}
	return cfg
}

// Via returns the address of the proxy from one node to another: what a node in another process has to
// dial in place of Addr(to).
//
// Errors: [ErrClosed].
func (l *Links) Via(from, to string) (string, error) {
	addr, err := l.Links.Via(from, to)
	if errors.Is(err, links.ErrClosed) {
		return "", ErrClosed
	}
	return addr, err
}

package kvnode

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/bus"
)

// Reload reads the node's users, certificates and cluster secrets again, and takes ClusterSecretFile
// and RouteTLS from cfg, which may be the Config of Open. What it has taken also holds after a
// restart in place. It returns the names of the other fields that differ from those of Open: these
// need a new node. Logger, Events, Metrics and WrapBus are ignored.
//
// A cfg that is not valid changes nothing. Where a file is broken, what was read from it before
// holds, and the error names it; the other files take effect, so that a bad certificate does not
// keep a user in who has been removed.
func (n *Node) Reload(ctx context.Context, cfg Config) (needRestart []string, err error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n.reloading.Lock()
	defer n.reloading.Unlock()
	err = errors.Join(n.credentials.reload(), keptOld("routes", n.reloadRoutes(ctx, cfg)))
	n.compareUsers()
	return n.opened.fixedChanges(cfg), err
}

func (n *Node) reloadRoutes(ctx context.Context, cfg Config) error {
	next, err := readRouteCredentials(cfg, n.cfg.Logger)
	if err != nil {
		return err
	}
	for {
		i, err := n.incarnation(ctx)
		if err != nil {
			return err
		}
		if err := n.credentials.setRoutes(i.bus, next); !errors.Is(err, bus.ErrClosed) || n.peek() == i {
			return err
		}
	}
}

// fixedChanges names the fields in which next differs, of those that a running node cannot change.
func (c Config) fixedChanges(next Config) []string {
	same := map[string]bool{
		"Name":                c.Name == next.Name,
		"HTTP":                c.HTTP == next.HTTP,
		"Route":               c.Route == next.Route,
		"Advertise":           c.Advertise == next.Advertise,
		"Join":                slices.Equal(c.Join, next.Join),
		"Dial":                maps.Equal(c.Dial, next.Dial),
		"Cluster":             c.Cluster == next.Cluster,
		"DataDir":             c.DataDir == next.DataDir,
		"Storage":             c.Storage == next.Storage,
		"CacheDir":            c.CacheDir == next.CacheDir,
		"NATSURL":             c.NATSURL == next.NATSURL,
		"OnTrap":              c.OnTrap == next.OnTrap,
		"ReadyWait":           c.ReadyWait == next.ReadyWait,
		"AwaitOthers":         c.AwaitOthers == next.AwaitOthers,
		"ForgetAfter":         c.ForgetAfter == next.ForgetAfter,
		"LateBytes":           c.LateBytes == next.LateBytes,
		"ForgetOnLeave":       c.ForgetOnLeave == next.ForgetOnLeave,
		"StaleAfter":          c.StaleAfter == next.StaleAfter,
		"NATSTLS.Cert":        c.NATSTLS.Cert == next.NATSTLS.Cert,
		"NATSTLS.Key":         c.NATSTLS.Key == next.NATSTLS.Key,
		"NATSTLS.CA":          c.NATSTLS.CA == next.NATSTLS.CA,
		"NATSCredentialsFile": c.NATSCredentialsFile == next.NATSCredentialsFile,
		"TLS.Cert":            c.TLS.Cert == next.TLS.Cert,
		"TLS.Key":             c.TLS.Key == next.TLS.Key,
		"TLS.CA":              c.TLS.CA == next.TLS.CA,
		"RequireClientCert":   c.RequireClientCert == next.RequireClientCert,
		"UsersFile":           c.UsersFile == next.UsersFile,
		"OpenMetrics":         c.OpenMetrics == next.OpenMetrics,
		"AllowOrigins":        slices.Equal(c.AllowOrigins, next.AllowOrigins),
		"MaxConnections":      c.MaxConnections == next.MaxConnections,
	}
	maps.DeleteFunc(same, func(_ string, is bool) bool { return is })
	return slices.Sorted(maps.Keys(same))
}

package readreplica

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/rest"
)

// deviceOption lets package kvnode give the replica a data directory.
type deviceOption = device.Option //nolint:unused // package device reaches it through its methods

// Config configures a replica. Zero fields mean the defaults.
type Config struct {
	deviceOption //nolint:unused // as above

	// Cores lists nodes of the cluster, each as host:port or as an http or https URL. Required. The
	// replica learns the other nodes from them, and connects to those directly.
	Cores []string
	// Dial maps the host:port that a node advertises to the one to connect to instead, such as a tunnel.
	// It does not apply to Cores.
	Dial map[string]string
	// Tables selects the tables to copy, by name or by a pattern of [path.Match] such as "routes*".
	// [Replica.AwaitTables] can select more.
	Tables []string
	// Name is a label for operators. It need not be unique, unless the replica writes to owned
	// tables: there it owns the keys that start with Name and a slash.
	Name string

	// User and Password, or Token, are the login for the feed and for all forwarded calls.
	User, Password, Token string
	// TokenFunc gives the current access token in place of Token; see [rest.ClientConfig]. It must return when its
	// context is done, and must not use the replica.
	//
	// A device also calls it every second. It takes the renewed token of an identity provider for the same login, and
	// another user's token has the effect of [Replica.SetLogin]. If the function fails when the device starts, the
	// device uses Token, or else keeps the data of its last user until it gets a token.
	TokenFunc func(context.Context) (string, error)
	// TLS is as in [rest.ClientConfig]. If it is set or one of Cores is an https URL, the replica also
	// uses https for Cores without a scheme, and for the nodes that it learns of.
	TLS *tls.Config
	// Proxy is as in [rest.ClientConfig].
	Proxy string

	// MaxBytes limits the estimated memory of the copies. Default 1 GiB. A new full copy of a table
	// counts in addition to the old one until it is complete. Beyond the limit the replica gives up a
	// table, whose reads then fail with [ErrTooLarge]. It tries again when it next connects.
	MaxBytes int64
	// MaxStaleness is the staleness beyond which reads of a copy fail with [ErrStale]. It is at least
	// 2 s, because staleness reaches 1 s in normal operation. Default: no limit.
	MaxStaleness time.Duration
	// ReadLocal serves all reads of selected strong tables from the copy, so that they are fast and
	// work without a core, but are no longer linearizable.
	ReadLocal bool

	// OnEvent is called for each event, in order, on one goroutine. It may use the replica, but must
	// not close it. Events are dropped while thousands are waiting for it.
	OnEvent func(Event)
}

// Validate returns an error that names a field whose value cannot work.
func (c Config) Validate() error {
	switch {
	case len(c.Cores) == 0:
		return errors.New("replica: Cores is empty: give the HTTP address of a node")
	case slices.ContainsFunc(c.Cores, func(addr string) bool { return strings.Contains(addr, "@") }):
		return errors.New("replica: an address in Cores has credentials: give them as User and Password")
	case len(c.Name) > feed.MaxNameBytes:
		return fmt.Errorf("replica: Name is too long: use at most %d bytes", feed.MaxNameBytes)
	case c.MaxBytes < 0:
		return errors.New("replica: MaxBytes is negative: give a size, or 0 for the default")
	case c.MaxStaleness != 0 && c.MaxStaleness < follower.MinMaxStaleness:
		return fmt.Errorf("replica: MaxStaleness is %s: give at least 2s, or 0 for no limit", c.MaxStaleness)
	}
	if err := feed.Selection(c.Tables).Validate(); err != nil {
		return fmt.Errorf("replica: Tables: %s", strings.TrimPrefix(err.Error(), feed.ErrMalformed.Error()+": "))
	}
	if err := c.client(c.Cores...).Validate(); err != nil {
		return fmt.Errorf("replica: Cores, Proxy or login: %w", err)
	}
	return nil
}

func (c Config) client(addrs ...string) rest.ClientConfig {
	return rest.ClientConfig{Addrs: addrs, User: c.User, Password: c.Password, Token: c.Token, TokenFunc: c.TokenFunc, TLS: c.TLS, Proxy: c.Proxy}
}

func (c Config) needsTLS() bool {
	isHTTPS := func(addr string) bool { return strings.HasPrefix(strings.ToLower(addr), "https://") }
	return c.TLS != nil || slices.ContainsFunc(c.Cores, isHTTPS)
}

func (c Config) follower() follower.Config {
	return follower.Config{
		Name: c.Name, Started: time.Now().UTC().Truncate(time.Microsecond), Cores: c.Cores, Tables: c.Tables,
		MaxBytes: cmp.Or(c.MaxBytes, follower.DefaultMaxBytes), MaxStaleness: c.MaxStaleness, ReadLocal: c.ReadLocal,
		NeedsTLS: c.needsTLS(), Dial: maps.Clone(c.Dial),
	}
}

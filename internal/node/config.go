package node

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/tuning"
	"github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/httpserver"
)

// Config is a valid kvnode.Config with its defaults, sorted by the parts that it concerns. Fields
// without a comment are those of kvnode.Config.
type Config struct {
	Name, Cluster     string
	DataDir, CacheDir string
	MaxMemory         int64
	ForgetOnLeave     bool
	Insecure          bool
	BootstrapExpect   int
	LeaveTimeout      time.Duration
	Logger            *slog.Logger
	Events            func(engine.Event)
	Metrics           prometheus.Registerer
	WrapBus           func(bus.Config) bus.Config
	// Tuning is the field Internal of kvnode.Config.
	Tuning tuning.Options

	// HTTPAddr and RESPAddr are the addresses of the ports for clients.
	HTTPAddr, RESPAddr string
	RESPAdvertise      string
	// Files has the credentials, and ContentKeyFile the key of content hashes.
	Files          security.Files
	ContentKeyFile string
	// OwnSecret is a cluster secret that is only in memory; see route_secret.go.
	OwnSecret string

	// These have the user's settings. The node adds what connects each part to the others.
	Bus     bus.Config
	Engine  engine.Config
	Journal journal.Config
	Content contentkind.Config
	HTTP    httpserver.Config
}

package node

import (
	"fmt"
	"net"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

// derivation is the value that applies for a setting whose own value does not, and how it comes about.
type derivation struct {
	// value is nil if only a running node knows it.
	value any
	// rule is empty if the setting's own value applies.
	rule string
}

// derive returns what the process would make of a setting.
func (c configuration) derive(s setting) derivation {
	switch s.into {
	case &c.LateBytes:
		return c.deriveLateBytes()
	case &c.MaxConnections:
		return c.deriveMaxConnections()
	case &c.Content.MaxBytes:
		return c.deriveContentBytes()
	case &c.Advertise:
		return c.deriveAdvertise()
	case &c.DataDir:
		if c.isDataDirChosen {
			return derivation{c.DataDir, "in the current directory"}
		}
	case &c.Storage:
		if c.Storage == "" {
			return derivation{string(kv.OnDisk), "memory for tables that evict"}
		}
	case &c.BootstrapExpect:
		if c.BootstrapExpect == 0 && c.DataDir != "" && len(c.Join) > 0 {
			return derivation{rule: "the number of distinct nodes in --join, counting this one once"}
		}
	case &c.HistoryBytes:
		if c.HistoryBytes == 0 {
			return derivation{rule: "256 MiB plus four times the size of the three-way tables"}
		}
	case &c.RESPAdvertise:
		if c.RESPAdvertise == "" && c.RESP != "" {
			return derivation{rule: "the address at which each client reaches --resp, or with TLS the node's host name"}
		}
	case &c.Content.Slots:
		if c.Content.Slots == "from-name" {
			slots, _ := content.ResolveSlots(c.Content.Slots, c.Name)
			return derivation{slots, "the end of --name"}
		}
	}
	return derivation{}
}

func (c configuration) deriveLateBytes() derivation {
	if bytes := memlimit.New(c.MaxMemory).LateBytes(); !c.FixLateBytes && bytes != c.LateBytes {
		return derivation{bytes, "1/128 of --max-memory"}
	}
	return derivation{}
}

func (c configuration) deriveMaxConnections() derivation {
	switch byFiles, byMemory := gateway.ConnectionLimits(c.MaxConnections, memlimit.New(c.MaxMemory)); {
	case byMemory < byFiles:
		return derivation{byMemory, "one for each 256 KiB of --max-memory"}
	case byFiles < c.MaxConnections:
		return derivation{byFiles, "what the limit on open files (ulimit -n) leaves"}
	}
	return derivation{}
}

func (c configuration) deriveContentBytes() derivation {
	isGiven, share := c.Content.MaxBytes > 0, memlimit.New(c.MaxMemory).DataShare()
	switch {
	case c.DataDir != "" && isGiven:
	case c.DataDir != "":
		return derivation{rule: "the free space in --data, less a reserve"}
	case c.Content.MaxBytes > share, !isGiven && contentkind.DefaultMemoryBytes > share:
		return derivation{share, "half of --max-memory, shared with the tables, since there is no --data"}
	case !isGiven:
		return derivation{contentkind.DefaultMemoryBytes, fmt.Sprintf("%d GiB of memory, since there is no --data", contentkind.DefaultMemoryBytes>>30)}
	}
	return derivation{}
}

func (c configuration) deriveAdvertise() derivation {
	if c.Advertise != "" || c.NATSURL != "" {
		return derivation{}
	}
	host, port, _ := net.SplitHostPort(c.Route) // it has been validated
	if isChosenAtStart := host == "" || net.ParseIP(host).IsUnspecified() || port == "0"; isChosenAtStart {
		return derivation{rule: "the address at which --route listens"}
	}
	return derivation{c.Route, "the same as --route"}
}

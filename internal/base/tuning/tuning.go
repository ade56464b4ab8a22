// Package tuning has the settings of a node that only the command line and the tests of this module choose.
package tuning

import (
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/base/steady"
)

// Options is the field Internal of kvnode.Config. A zero field means its default.
type Options struct {
	// Process is the command line's, which runs nothing but the node.
	Process memlimit.Process

	// The other fields are for tests.

	// Clocks replaces those of the machine.
	Clocks steady.System
	// ShardDelays are those of sharded tables.
	ShardDelays sharddelay.Delays
	// ForgetDelay is the time after which the node forgets the members that are not expected back. Operators have
	// Config.ForgetAfter, which applies to every member.
	ForgetDelay time.Duration
	// ForgetDevicesAfter replaces the field of that name in Config, and may be shorter than that allows.
	ForgetDevicesAfter time.Duration
}

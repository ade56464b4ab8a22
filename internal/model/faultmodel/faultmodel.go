// Package faultmodel says which settings the guarantee of three-way tables needs. With them, every edit counts once and
// no key fails, through any crashes and network splits and the loss of one disk at a time. At the default level, all, an
// edit is lost with its only disk, unless a device has made it. The manual's page on guarantees has the whole model, and
// package engine/sim checks it.
package faultmodel

import "github.com/kvnode/kvnode/kv"

// Page is the place in the manual that describes the model.
const Page = "docs/reference/guarantees.md#the-fault-model"

// WaitEvent is the kind of the event that says why a node with --bootstrap-expect is not ready.
const WaitEvent = "node waits for others"

// TwoLineages ends a message about a cluster and one that was restored from its backup. Either may be the one that is in use.
const TwoLineages = "and merging the two would bring deleted keys back: stop the nodes of the one that you do not need, " +
	"and empty their data directories before they join"

// MissingOptions returns the options that a three-way table lacks, as flags of 'kvnode table alter'.
func MissingOptions(o kv.TableOptions) (flags []string) {
	if o.Storage != kv.OnDisk {
		flags = append(flags, "--storage disk")
	}
	if o.Ack == kv.AckLocal || o.Ack == kv.AckOne {
		flags = append(flags, "--ack all")
	}
	if o.Sync.Patience() > 0 {
		flags = append(flags, "--sync always")
	}
	if o.Scope == kv.SiteScope { // a site may have one disk
		flags = append(flags, "--scope cluster")
	}
	return flags
}

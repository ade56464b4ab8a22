package tables

import (
	"slices"

	"github.com/kvnode/kvnode/strong/shard"
)

// AddsValues reports whether a request stores a value in a user's table. Other requests, such as
// deletes and drops, take little space and must work on a full disk.
func AddsValues(r *shard.Request) bool {
	return slices.ContainsFunc(r.Writes, func(w shard.Write) bool { return !w.Delete && w.Key.Table() > lastReserved })
}

package node

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// numLargestPrefixes is how many prefixes the status names.
const numLargestPrefixes = 5

var _ quota.Node = (*Node)(nil)

// QuotaTable implements quota.Node.
func (n *Node) QuotaTable(name string) quota.Table {
	if e := n.Engine(); e != nil && e.Ready() {
		return e.QuotaTable(n.credentials.Users.QuotaRules(), name)
	}
	return nil
}

// Ledgers yields the ledgers of all counted tables, by name.
func (n *Node) Ledgers() iter.Seq2[string, *quota.Ledger] {
	if e := n.Engine(); e != nil && e.Ready() {
		return e.QuotaLedgers(n.credentials.Users.QuotaRules())
	}
	return func(func(string, *quota.Ledger) bool) {}
}

// MemoryRoom implements quota.Node. Once values leave memory, it is the room on disk if that is fuller.
func (n *Node) MemoryRoom() quota.Room {
	if e := n.Engine(); e != nil {
		memory, disk := e.QuotaRoom(), e.ScratchRoom()
		if disk.Percent() > memory.Percent() {
			return disk
		}
		return memory
	}
	return quota.Room{}
}

// ChunkRoom implements quota.Node. Without a data directory, chunks also need memory.
func (n *Node) ChunkRoom() quota.Room {
	room := n.Content.Room()
	if memory := n.MemoryRoom(); n.cfg.DataDir == "" && memory.Percent() > room.Percent() {
		return memory
	}
	return room
}

// ownerOf implements journal.Config.Owner.
func (n *Node) ownerOf(table, key string) (prefix string, limit int64) {
	return n.credentials.Users.QuotaRules().Owner(table, key)
}

// maintainLedgers starts to count new tables, whose users may write only at other nodes, and releases collected chunks.
func (n *Node) maintainLedgers(e *engine.Engine) {
	var bytes int64
	for _, ledger := range e.QuotaLedgers(n.credentials.Users.QuotaRules()) {
		ledger.ReleaseGarbage(n.Content.CollectedUntil())
		bytes += ledger.Bytes()
	}
	n.ledgerBytes.Store(bytes)
}

// endUserRoom describes the resources of which end users have taken so much that health warns.
func (n *Node) endUserRoom(e *engine.Engine) (all []kv.EndUserRoom) {
	add := func(resource string, room quota.Room, part func(quota.Size) int64) {
		if room.Percent() < quota.WarningPercent {
			return
		}
		if largest := n.largestPrefixes(e, part); len(largest) > 0 {
			all = append(all, kv.EndUserRoom{Resource: resource, Percent: int(room.Percent()), Largest: largest})
		}
	}
	add("memory", e.QuotaRoom(), quota.Size.Memory)
	add("disk", e.ScratchRoom(), quota.Size.Memory)
	add("content", n.ChunkRoom(), func(s quota.Size) int64 { return s.Chunks })
	return all
}

func (n *Node) largestPrefixes(e *engine.Engine, part func(quota.Size) int64) (largest []kv.PrefixSize) {
	bySize := func(a, b kv.PrefixSize) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Table, b.Table), strings.Compare(a.Prefix, b.Prefix))
	}
	for table, ledger := range e.QuotaLedgers(n.credentials.Users.QuotaRules()) {
		ledger.Each(func(prefix string, size quota.Size) {
			p := kv.PrefixSize{Table: table, Prefix: prefix, Bytes: part(size)}
			if at, _ := slices.BinarySearchFunc(largest, p, bySize); p.Bytes > 0 && at < numLargestPrefixes {
				largest = slices.Insert(largest[:min(len(largest), numLargestPrefixes-1)], at, p)
			}
		})
	}
	return largest
}

// Quota implements gateway.Node.
func (n *Node) Quota() quota.Node { return n }

package follower

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// unusualStaleness is the staleness that counts as a problem even without a limit.
const unusualStaleness = 10 * time.Second

// Copies lists the published copies with their names and sizes. Keys include the expired ones that no
// core has deleted yet.
func (s *Snapshot) Copies() (copies []kv.TableInfo) {
	for _, t := range s.tables {
		if t.hasCopy() {
			copies = append(copies, kv.TableInfo{Name: t.name, Keys: t.rows.tree.Len(), Bytes: t.rows.bytes})
		}
	}
	return copies
}

// copiedBytes estimates the memory of the published copies.
func (s *Snapshot) copiedBytes() (n int64) {
	for _, t := range s.tables {
		if t.hasCopy() {
			n += t.rows.bytes
		}
	}
	return n
}

// Status describes the replica.
func (s *Snapshot) Status(now time.Duration) kv.Status {
	_, notReady := s.CheckReady(now)
	own := &kv.ReadReplicaStatus{Core: s.coreName, Staleness: s.Staleness(now), Selection: slices.Clone(s.selection), Bytes: s.copiedBytes()}
	own.Missing = slices.DeleteFunc(s.selection[:s.numAnnounced].Names(), func(name string) bool { return s.tables[name] != nil })
	status := kv.Status{Name: s.cfg.Name, Ready: notReady == nil, Uptime: now, ReadReplica: own}
	lasting := cmp.Or(s.storageError, s.Refusal())
	own.NeedsOperator = lasting != nil
	if problem := cmp.Or(notReady, lasting, s.problem, s.checkTables(now), s.checkAside()); problem != nil {
		own.Problem = problem.Error()
	}
	for _, t := range s.Copies() {
		status.Tables, status.Keys = status.Tables+1, status.Keys+t.Keys
	}
	if s.Cluster == nil {
		return status
	}
	status.Cluster = s.Cluster.Name
	for _, core := range s.Cluster.Cores {
		isUp := core.IsReached && s.Core.Addr != ""
		status.Members = append(status.Members, kv.Member{Name: core.Name, HTTP: core.HTTP, Connected: isUp, Ready: isUp})
	}
	return status
}

// checkTables finds what is wrong with a replica that is ready and has a core.
func (s *Snapshot) checkTables(now time.Duration) error {
	limit := timingOf(s.cfg).unusualStaleness
	for _, name := range slices.Sorted(maps.Keys(s.tables)) {
		switch t := s.tables[name]; {
		case t.status == forbidden && slices.Contains(s.selection, name):
			return s.refusal(t)
		case t.access.SpacesPaused:
			return fmt.Errorf("the spaces in table %s are not updated, because node %s lacks their members: see 'kvnode cluster health' there", name, s.coreName)
		case t.hasCopy() && since(now, t.freshAt) > limit:
			return fmt.Errorf("table %s has not been up to date within %s: check the network, and 'kvnode cluster health' at a node", name, limit)
		}
	}
	if s.Cluster != nil && !s.Cluster.IsMajority() {
		return fmt.Errorf("node %s does not reach a majority of the cluster, and may lack writes: see 'kvnode cluster health' there", s.coreName)
	}
	return nil
}

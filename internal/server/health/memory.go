package health

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

const (
	// warningPercent is the part of their share from which the data are a reason to warn.
	warningPercent = 80
	// recoveryPercent is how far the data must fall below a threshold before the log says so.
	recoveryPercent = 5

	stepForMemory = "delete keys, drop a table, or raise --max-memory"
	// stepForReserve is for a member that may lack keys, of which others then have the only copies.
	stepForReserve = stepForMemory + "; until then, do not restart or forget members if you have tables in memory"
)

// dataPercent returns how much of their share the data take. It leaves out those that can be evicted,
// since a cache is meant to be full.
func dataPercent(s *kv.MemoryStatus) int64 {
	if s == nil || s.DataLimit <= 0 {
		return 0
	}
	return 100 * (s.DataBytes - s.EvictableBytes) / s.DataLimit
}

// IsMemoryNearlyFull reports whether a node's data have reached the size at which it warns. s may be nil.
func IsMemoryNearlyFull(s *kv.MemoryStatus) bool { return dataPercent(s) >= warningPercent }

// memoryProblem describes a member that is full, and returns "" for any other.
func memoryProblem(m kv.Member) string {
	switch {
	case m.MemoryExhausted:
		return "its memory is full, including the reserve for replication, so it may lack the writes of other members: " + stepForReserve
	case m.MemoryFull:
		return "its memory is full, so writes that add data are refused: " + stepForMemory
	}
	return ""
}

// memoryWarning describes a node that is nearly full but not full, and returns "" for any other.
func memoryWarning(s kv.Status) string {
	if !IsMemoryNearlyFull(s.Memory) || selfOf(s).MemoryFull {
		return ""
	}
	share := "their share of memory"
	if s.Memory.EvictableBytes > 0 {
		share += " (not counting tables that evict)"
	}
	return fmt.Sprintf("its data take %d%% of %s, beyond which writes are refused: %s", dataPercent(s.Memory), share, stepForMemory)
}

func selfOf(s kv.Status) kv.Member {
	if i := slices.IndexFunc(s.Members, func(m kv.Member) bool { return m.Self }); i >= 0 {
		return s.Members[i]
	}
	return kv.Member{}
}

// MemoryWarnings describes the members that are full, and the node itself if it is nearly so.
func MemoryWarnings(s kv.Status) (all []string) {
	for _, m := range s.Members {
		if problem := memoryProblem(m); problem != "" {
			all = append(all, "member "+m.Name+": "+problem)
		}
	}
	if warning := memoryWarning(s); warning != "" {
		all = append(all, "member "+s.Name+": "+warning)
	}
	return all
}

func (h *Member) assessMemory(s kv.Status) {
	if problem := memoryProblem(selfOf(s)); problem != "" {
		h.addProblem(Degraded, problem)
	}
	if advice := absenceAdvice(s); advice != "" {
		h.Notes = slices.Insert(h.Notes, 0, advice)
	}
	if warning := memoryWarning(s); warning != "" {
		h.warn(warning)
	}
	if hasScratch := s.Memory != nil && s.Memory.Scratch != nil; hasScratch && s.Memory.Scratch.Failures > 0 {
		h.warn("a scratch file could not be read or written: check the disk, and restart the node")
	}
	if warning := historyWarning(s); warning != "" {
		h.warn(warning)
	}
}

// historyWarning describes a history that is kept for absent members, once it has taken half of the room that the other
// data leave. It returns "" before that, and for a node that is full.
func historyWarning(s kv.Status) string {
	absent := absentMembers(s)
	if s.Memory == nil || s.Memory.DataLimit <= 0 || absent == "" || selfOf(s).MemoryFull {
		return ""
	}
	room := s.Memory.DataLimit - (s.Memory.DataBytes - s.Memory.EvictableBytes - s.HistoryBytes)
	if room <= 0 || s.HistoryBytes < room/2 {
		return ""
	}
	return fmt.Sprintf("the history that three-way tables keep for members that are down (%s) takes %d%% of the room left for data, "+
		"beyond which writes are refused: start them, or 'kvnode cluster forget' them if gone permanently", absent, 100*s.HistoryBytes/room)
}

// absentMembers returns the names of the members that are not connected.
func absentMembers(s kv.Status) string {
	var absent []string
	for _, m := range s.Members {
		if !m.Connected && !m.Self {
			absent = append(absent, m.Name)
		}
	}
	return strings.Join(absent, ", ")
}

// absenceAdvice names the members for which a full node may be keeping memory. It returns "" if there are
// none, or if it is not safe to forget them.
func absenceAdvice(s kv.Status) string {
	absent := absentMembers(s)
	if absent == "" || !selfOf(s).MemoryFull || slices.ContainsFunc(s.Members, func(m kv.Member) bool { return m.MemoryExhausted }) {
		return ""
	}
	return "tables with a handler keep overwritten values for members that are down (" + absent +
		"): start them, or 'kvnode cluster forget' them if gone permanently"
}

// memoryLevel says how full a node is.
type memoryLevel int

const (
	memoryFree memoryLevel = iota
	memoryNearlyFull
	memoryFull
	memoryExhausted
)

// MemoryLog logs when a node becomes fuller, and when it has room again. Data that hover around a
// threshold are logged only once.
type MemoryLog struct {
	Logger *slog.Logger

	logged memoryLevel
}

// Note takes the present state of the node, which is the member self.
func (l *MemoryLog) Note(s *kv.MemoryStatus, self kv.Member) {
	level, percent := memoryFree, dataPercent(s)
	switch {
	case self.MemoryExhausted:
		level = memoryExhausted
	case self.MemoryFull:
		level = memoryFull
	case percent >= warningPercent:
		level = memoryNearlyFull
	}
	hasRecovered := percent < warningPercent-recoveryPercent || l.logged >= memoryFull && level < memoryFull && percent < 100-recoveryPercent
	if level == l.logged || level < l.logged && !hasRecovered {
		return
	}
	l.logged = level
	log := l.Logger.With("percent", percent, "non_evictable_bytes", s.DataBytes-s.EvictableBytes, "data_limit", s.DataLimit)
	switch level {
	case memoryFree:
		log.Info("memory has room for data again")
	case memoryNearlyFull:
		log.Warn("memory is nearly full", "next", stepForMemory)
	case memoryFull:
		log.Error("memory is full, so writes that add data are refused", "next", stepForMemory)
	case memoryExhausted:
		log.Error("memory is full, including the reserve for replication, so this node may lack the writes of others", "next", stepForReserve)
	}
}

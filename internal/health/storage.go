package health

import "github.com/kvnode/kvnode/kv"

// noteMemoryTables names the tables that are not on disk although a member has one. All members have the
// same tables, so only the first that reports any gets the note.
func (c Cluster) noteMemoryTables() {
	for _, h := range c {
		if s := h.Status(); s != nil && len(s.MemoryTables) > 0 {
			h.Notes = append(h.Notes, describeMemoryTables(s.MemoryTables))
			return
		}
	}
}

func describeMemoryTables(tables []string) string {
	operand := "TABLE"
	if len(tables) == 1 {
		operand = tables[0]
	}
	return DescribeRisk(kv.SiteRisk{
		Tables:  tables,
		Problem: "the keys are only in memory, and are lost when all nodes stop",
		Remedy:  "to keep them, run 'kvnode table alter " + operand + " --storage disk'",
	})
}

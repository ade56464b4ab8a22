package health

import "github.com/kvnode/kvnode/kv"

// noteMemoryTables warns of the tables that are not on disk, although a member has one and nobody has chosen that. All
// members have the same tables, so only the first that reports any gets the warning.
func (c Cluster) noteMemoryTables() {
	for _, h := range c {
		if s := h.Status(); s != nil && len(s.MemoryTables) > 0 {
			h.warn(describeMemoryTables(s.MemoryTables))
			return
		}
	}
}

func describeMemoryTables(tables []string) string {
	return DescribeRisk(kv.SiteRisk{
		Tables:  tables,
		Problem: "the keys are only in memory, and are lost when all nodes stop",
		Remedy:  "to keep them, run 'kvnode table alter " + operandFor(tables) + " --storage disk', or else confirm this with --storage memory",
	})
}

// operandFor returns what a command in a note about these tables takes as its table.
func operandFor(tables []string) string {
	if len(tables) == 1 {
		return tables[0]
	}
	return "TABLE"
}

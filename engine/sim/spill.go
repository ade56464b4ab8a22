package sim

import "github.com/kvnode/kvnode/internal/base/scratch"

const countSpilled = "step with values out of memory"

// scratchFolder returns the scratch folder for a new disk, or nil without Options.Spills. It draws no random numbers.
func (w *world) scratchFolder() *scratch.Folder {
	if !w.options.Spills {
		return nil
	}
	return scratch.New(scratch.Config{TakesAll: true, Stop: func(err error) { panic(err) }})
}

// Scratch gives the engine that folder.
func (d *disk) Scratch() *scratch.Folder { return d.scratch }

// countSpills notes that a node has values out of memory.
func (n *node) countSpills() {
	if n.w.options.Spills && n.driver.NumSpilled() > 0 {
		n.w.counts[countSpilled]++
	}
}

package sim

import (
	"fmt"
	"strings"
)

// Faults is a set of kinds of fault. The zero value means all of them.
type Faults uint64

// The kinds of fault.
const (
	// Loss loses frames.
	Loss Faults = 1 << iota
	// Duplicate delivers frames twice.
	Duplicate
	// Delay delays frames unevenly, so that those of different lanes and senders are reordered.
	Delay
	// Cut splits the network in two.
	Cut
	// Asymmetric cuts one direction of one connection.
	Asymmetric
	// Pause suspends nodes.
	Pause
	// Crash stops nodes and discards their memory.
	Crash
	// Join adds nodes.
	Join
	// Skew makes clocks wrong by up to hours, and makes them jump.
	Skew
	// Drop drops tables, and creates them again.
	Drop
	// Handler installs and activates handlers.
	Handler
	// Trap makes handlers trap, so that nodes restart in place or exit.
	Trap
	// Bulk makes some values so long that transfers take several chunks.
	Bulk
	// Restart stops nodes gracefully and restarts them with their memory.
	Restart
	// Slow makes nodes process their inbox late, and lose the frames that overflow it.
	Slow
	// Forget makes nodes unreachable, removes them from the membership, and lets most of them
	// return.
	Forget
	// Garbage sends nodes invalid frames, and frames from another cluster.
	Garbage
	// Twin starts a second node under a name that is in use.
	Twin
	// None selects no faults. Combined with others, it has no effect.
	None
)

// faultNames returns the names of the faults, in bit order.
func faultNames() []string {
	return []string{
		"loss", "duplicate", "delay", "cut", "asymmetric", "pause", "crash", "join", "skew", "drop", "handler", "trap", "bulk",
		"restart", "slow", "forget", "garbage", "twin", "none",
	}
}

// AllFaults returns every kind of fault.
func AllFaults() Faults { return None - 1 }

// Has reports whether the set includes a kind.
func (f Faults) Has(kind Faults) bool { return f == 0 || f&kind != 0 }

// String returns the names separated by commas, or "all" for the zero value.
func (f Faults) String() string {
	if f == 0 {
		return "all"
	}
	var out []string
	for i, name := range faultNames() {
		if f&(1<<i) != 0 {
			out = append(out, name)
		}
	}
	return strings.Join(out, ",")
}

// ParseFaults parses the output of String. The error for an unknown name lists the valid ones.
func ParseFaults(text string) (Faults, error) {
	if text == "all" || text == "" {
		return 0, nil
	}
	var out Faults
	for name := range strings.SplitSeq(text, ",") {
		f, err := parseFault(strings.TrimSpace(name))
		if err != nil {
			return 0, err
		}
		out |= f
	}
	return out, nil
}

func parseFault(name string) (Faults, error) {
	for i, known := range faultNames() {
		if name == known {
			return 1 << i, nil
		}
	}
	return 0, fmt.Errorf("fault %.40q is unknown; use all, or some of %s", name, strings.Join(faultNames(), ","))
}

package meter

// Fuel costs that are not in the opcode table.
const (
	costDivide = 8   // division, remainder, square root
	costFloat  = 3   // float arithmetic together with making its NaN canonical
	costHost   = 50  // calls of the host, memory.grow, table.grow
	costRef    = 300 // ref.func, which asks the runtime
	costBulk   = 20  // bulk memory and table operations, besides their length
	costCall   = 4   // calls, besides the values that they move
	costTable  = 8   // the look-up and type check of call_indirect

	costBasicBlock = 1 // the charge at the start of a basic block
	costChecked    = 2 // charging and checking, at entries and loop heads
	costFrame      = 2 // charging and releasing stack weight

	// A bulk operation costs its length shifted right by one of these amounts. That makes one unit
	// per 8 bytes, and one unit per table entry or page.
	shiftBytes   = 3
	shiftEntries = 0

	// localsPerUnit is the number of locals that are zeroed for one unit.
	localsPerUnit = 8
)

// A frame's weight, in bytes, estimates the size of the compiled frame to within a factor of about
// four. A compiler may keep a slot for each local and for each value that the code produces. Most
// opcodes produce only a few values. The exceptions refer to a function type, which gives the
// number.
const (
	weightFrame = 64
	weightValue = 8
	weightMax   = 1 << 29

	// A leaf function can only be on top of the stack, so it is not charged up to this weight.
	weightLeaf = 1 << 10
)

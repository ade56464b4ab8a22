package meter

// The types on the operand stack are tracked for the sake of select, whose opcode does not give its
// operand type. For invalid code the tracked types may be wrong or missing, but the runtime refuses
// such code.

// Placeholders in opInfo.pushes for the type of the local or global that an instruction refers to.
const (
	typeOfLocal  = 1
	typeOfGlobal = 2
)

// operate applies the stack effect of an instruction that neither calls nor branches.
func (f *function) operate(info *opInfo) {
	f.pop(int(info.pops))
	switch info.pushes { //nolint:exhaustive // the others are types
	case 0:
	case typeOfLocal:
		f.push(f.localTypes[f.named])
	case typeOfGlobal:
		f.push(f.m.globals[f.named].Type)
	default:
		f.push(info.pushes)
	}
}

func (f *function) push(types ...ValType) {
	if !f.dead {
		f.operands = append(f.operands, types...)
	}
}

func (f *function) pop(n int) {
	if !f.dead {
		f.operands = f.operands[:max(len(f.operands)-n, 0)]
	}
}

// operand returns the type of the value n places below the top, or 0 if there is none, as in dead
// code.
func (f *function) operand(n int) ValType {
	if f.dead || n >= len(f.operands) {
		return 0
	}
	return f.operands[len(f.operands)-1-n]
}

// below returns how many operands lie below those that a block takes.
func (f *function) below(op byte, block FuncType) int {
	if f.dead {
		return 0
	}
	return max(len(f.operands)-len(block.Params)-int(f.ops[op].pops), 0)
}

// resetOperands truncates the stack to its height at the block's entry, and pushes types. It does
// nothing for a dead block, in which the stack did not change.
func (f *function) resetOperands(block *frame, types []ValType) {
	if block.dead {
		return
	}
	f.operands = append(f.operands[:min(block.operands, len(f.operands))], types...)
}

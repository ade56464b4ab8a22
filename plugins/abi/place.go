package abi

// placeBytes is the size of a place's record, which has three pointers with their lengths.
const placeBytes = 24

const (
	offPlaceRule    = 0
	offPlacePointer = 8
	offPlaceMerged  = 16
)

// RuleUpgrade is the Rule of a Place that is a whole document of an earlier shape. No path is spelled like it.
const RuleUpgrade = "upgrade"

// Place is one value of a JSON document that both sides have changed, and whose path has the rule "own".
type Place struct {
	// Rule is the path as merge_rules has it, such as /lines/*/price.
	Rule []byte
	// Pointer is the JSON Pointer of the value in the result, such as /lines/2/price.
	Pointer []byte
	// Merged is what json-merge offers, with the results of the rules for places within it.
	Merged []byte
}

// blobBytes returns the size of what the record points to.
func (p *Place) blobBytes() uint64 {
	return align(uint64(len(p.Rule))) + align(uint64(len(p.Pointer))) + align(uint64(len(p.Merged)))
}

// place fills the record at an offset, and writes what it points to as blob does.
func (w writer) place(off int, p *Place, at int) int {
	at = w.blob(w.buf[off+offPlaceRule:], p.Rule, at)
	at = w.blob(w.buf[off+offPlacePointer:], p.Pointer, at)
	return w.blob(w.buf[off+offPlaceMerged:], p.Merged, at)
}

func (r *reader) place(off int) *Place {
	if off+placeBytes > len(r.buf) {
		r.err = explain(ErrFrame, "place at", uint64(off))
		return nil
	}
	return &Place{Rule: r.bytes(off + offPlaceRule), Pointer: r.bytes(off + offPlacePointer), Merged: r.bytes(off + offPlaceMerged)}
}

package generated

import "github.com/kvnode/kvnode/internal/dev/plugintest/wasm"

// locals are those of a function (in i32, out i32): how many of each type.
type locals [4]int

// index is that of local number n of type number t.
func (l locals) index(t, n int) byte {
	at := 2 + n
	for _, before := range l[:t] {
		at += before
	}
	return byte(at)
}

// declare is the head of the function's body.
func (l locals) declare() []byte {
	var groups [][]byte
	for i, t := range valueTypes() {
		groups = append(groups, wasm.Cat(wasm.Number(l[i]), []byte{t}))
	}
	return wasm.Vec(groups...)
}

// load fills them from what lies at in.
func (l locals) load() []byte {
	return l.each(func(t, n int, offset []byte) []byte {
		return wasm.Cat([]byte{localGet, 0, byte(i32Load + t), 0}, offset, []byte{localSet, l.index(t, n)})
	})
}

// store writes them to out.
func (l locals) store() []byte {
	return l.each(func(t, n int, offset []byte) []byte {
		return wasm.Cat([]byte{localGet, 1, localGet, l.index(t, n), byte(i32Store + t), 0}, offset)
	})
}

func (l locals) each(code func(t, n int, offset []byte) []byte) []byte {
	var all []byte
	offset := 0
	for t, count := range l {
		for n := range count {
			all = append(all, code(t, n, wasm.Number(offset))...)
			offset += 8
		}
	}
	return all
}

// size is what store writes.
func (l locals) size() int {
	n := 0
	for _, count := range l {
		n += 8 * count
	}
	return n
}

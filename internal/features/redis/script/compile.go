package script

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

const chunkName = "user_script"

// program is a compiled script. It is immutable, so states share it.
type program struct {
	sha    string
	source []byte
	proto  *lua.FunctionProto
	// bytes is roughly the memory that it takes in the cache.
	bytes int
	// isReadOnly is the flag no-writes.
	isReadOnly bool
}

// compileBytes estimates the memory that compiling takes: the syntax tree, and what trim frees.
func compileBytes(source []byte) int64 {
	const perByte, perFunction = 128, 24 << 10
	if len(source) > maxSourceBytes {
		return 0 // it is refused at once
	}
	return int64(perByte*len(source) + perFunction*(1+bytes.Count(source, []byte("function"))))
}

func compile(source []byte) (*program, error) {
	body, isReadOnly, err := cutShebang(source)
	if err != nil {
		return nil, err
	}
	proto, err := compileChunk(body)
	if err != nil {
		return nil, fmt.Errorf("ERR Error compiling script (new function): %w", err)
	}
	// The text is held as the source, as the cache's key, and in constants.
	size := 3*len(source) + trim(proto)
	return &program{sha: sha1Hex(source), source: bytes.Clone(source), proto: proto, bytes: size, isReadOnly: isReadOnly}, nil
}

func compileChunk(source []byte) (_ *lua.FunctionProto, err error) {
	if len(source) > maxSourceBytes {
		return nil, errSource
	}
	// The rewriter rejects a script by panicking, and gopher-lua's compiler sometimes does too.
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%s: %v", chunkName, reason)
		}
	}()
	chunk, err := parse.Parse(bytes.NewReader(source), chunkName)
	if syntax, ok := errors.AsType[*parse.Error](err); ok {
		line, token := syntax.Pos.Line, syntax.Token
		if line == parse.EOF {
			line, token = 1+bytes.Count(source, []byte{'\n'}), "<eof>"
		}
		return nil, fmt.Errorf("%s:%d: %s near '%.80s'", chunkName, line, syntax.Message, token)
	}
	if err != nil {
		return nil, err
	}
	new(rewriter).block(chunk)
	return lua.Compile(chunk, chunkName)
}

// trim frees the 15 KiB of spare capacity in each function, and estimates the remaining size. It
// also disables Lua 5.0's table arg, which each call would allocate without being charged.
func trim(p *lua.FunctionProto) (size int) {
	const functionBytes, instructionBytes, entryBytes = 2 << 10, 12, 48
	p.IsVarArg &^= lua.VarArgNeedsArg
	p.Code, p.DbgSourcePositions = slices.Clone(p.Code), slices.Clone(p.DbgSourcePositions)
	p.DbgCalls = slices.Clone(p.DbgCalls)
	size = functionBytes + instructionBytes*len(p.Code) +
		entryBytes*(len(p.Constants)+len(p.DbgCalls)+len(p.DbgLocals)+len(p.DbgUpvalues))
	for _, inner := range p.FunctionPrototypes {
		size += trim(inner)
	}
	return size
}

func sha1Hex(data []byte) string {
	sum := sha1.Sum(data)
	return hex.EncodeToString(sum[:])
}

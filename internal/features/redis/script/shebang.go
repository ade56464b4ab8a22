package script

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
)

// cutShebang removes a first line such as "#!lua flags=no-writes", but keeps its line break.
func cutShebang(source []byte) (body []byte, isReadOnly bool, _ error) {
	if !bytes.HasPrefix(source, []byte("#!")) || len(source) > maxSourceBytes {
		return source, false, nil
	}
	end := bytes.IndexByte(source, '\n')
	if end < 0 {
		return nil, false, errors.New("ERR Invalid script shebang")
	}
	words := strings.Fields(string(source[:end]))
	if words[0] != "#!lua" {
		return nil, false, fmt.Errorf("ERR Unexpected engine in script shebang: %s", words[0])
	}
	for _, option := range words[1:] {
		flags, isFlags := strings.CutPrefix(option, "flags=")
		if !isFlags {
			return nil, false, fmt.Errorf("ERR Unknown lua shebang option: %s", option)
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				isReadOnly = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys": // nothing to do here
			default:
				return nil, false, fmt.Errorf("ERR Unexpected flag in script shebang: %s", flag)
			}
		}
	}
	return source[end:], isReadOnly, nil
}

package pluginlimits

import (
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
)

// sectionName is that of the custom section, which has a Declared in JSON.
const sectionName = "kvnode.limits"

// Of returns what a module declares. Like any custom section, one that is malformed is ignored.
func Of(module []byte) Declared {
	s, ok := wasmsection.FindCustom(module, sectionName)
	var d Declared
	if !ok || json.Unmarshal(s.Content, &d) != nil {
		return Declared{}
	}
	if d.MaxValueBytes != 0 && checkMaxValue(d.MaxValueBytes) != nil {
		return Declared{}
	}
	return d
}

// Embed returns a copy of the module that declares d, instead of what it has declared so far.
func (d Declared) Embed(module []byte) []byte {
	module = slices.Clone(module)
	if s, ok := wasmsection.FindCustom(module, sectionName); ok {
		module = slices.Delete(module, s.Start, s.End)
	}
	if d == (Declared{}) {
		return module
	}
	text, _ := json.Marshal(d) // numbers and strings always encode
	return wasmsection.AppendCustom(module, sectionName, text)
}

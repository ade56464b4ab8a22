package writes

import (
	"bytes"
	"time"

	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/sdk/internal/rawjson"
)

// New makes a write for a test. before is nil for a creation, and after for a delete. Its Changes have no limit.
// Its Now is the present, so that it agrees with time.Now, as it does in a module.
func New(user User, before, after []byte) Write {
	w := Write{Key: []byte("key"), User: user, Before: before, After: after, Now: uint64(time.Now().UnixMilli())}
	oldText, wasJSON := w.before().at(nil)
	newText, isJSON := w.after().at(nil)
	if !wasJSON || !isJSON {
		w.Changes = []abi.Field{w.field("", string(before), string(after))}
		return w
	}
	w.Changes = w.changesAt("", oldText, newText)
	if !rawjson.IsArray(oldText) && !rawjson.IsArray(newText) {
		for _, member := range rawjson.Pairs(oldText, newText) {
			w.members = append(w.members, w.field("/"+escapeName(member.Name), member.Before, member.After))
		}
	}
	return w
}

func (w Write) changesAt(pointer, before, after string) []abi.Field {
	if rawjson.Equal(before, after) {
		return nil
	}
	if !rawjson.AreSameContainer(before, after) {
		return []abi.Field{w.field(pointer, before, after)}
	}
	var changes []abi.Field
	for _, child := range rawjson.Pairs(before, after) {
		changes = append(changes, w.changesAt(pointer+"/"+escapeName(child.Name), child.Before, child.After)...)
	}
	return changes
}

func (w Write) field(pointer, before, after string) abi.Field {
	span := func(value []byte, part string) abi.Span {
		return abi.Span{Offset: uint32(bytes.Index(value, []byte(part))), Len: uint32(len(part))}
	}
	return abi.Field{Pointer: []byte(pointer), Before: span(w.Before, before), After: span(w.After, after)}
}

package main

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

func decode(value []byte, order *Order) error {
	if hasGroup(value, order.ProtoReflect().Descriptor()) {
		return errors.New("it has a group")
	}
	return proto.Unmarshal(value, order)
}

// hasGroup reports whether a message uses that obsolete encoding. The library skips unknown groups by
// recursing up to 10,000 levels deep, whatever its RecursionLimit, which exhausts the stack.
func hasGroup(value []byte, message protoreflect.MessageDescriptor) bool {
	for len(value) > 0 {
		number, kind, tagBytes := protowire.ConsumeTag(value)
		if kind == protowire.StartGroupType {
			return true
		}
		_, _, fieldBytes := protowire.ConsumeField(value)
		if fieldBytes < 0 {
			return false // Unmarshal stops here too
		}
		field := message.Fields().ByNumber(number)
		if isMessage := kind == protowire.BytesType && field != nil && field.Message() != nil; isMessage {
			if content, _ := protowire.ConsumeBytes(value[tagBytes:]); hasGroup(content, field.Message()) {
				return true
			}
		}
		value = value[fieldBytes:]
	}
	return false
}

func encode(order *Order) ([]byte, error) { return proto.Marshal(order) }

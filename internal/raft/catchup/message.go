package catchup

import (
	"encoding/json"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// statusField is the field of etcd's StatusResponse that carries a Status in JSON. Clients of etcd skip it. It is not among the
// response's errors, because operators take a member with errors for broken.
const statusField = 1100

// Attach adds a Status to the status response of a member. nil adds nothing.
func Attach(response proto.Message, s *Status) {
	if text, err := json.Marshal(s); s != nil && err == nil {
		r := response.ProtoReflect()
		r.SetUnknown(protowire.AppendBytes(protowire.AppendTag(r.GetUnknown(), statusField, protowire.BytesType), text))
	}
}

// Of returns the Status that a response carries, or nil.
func Of(response proto.Message) (s *Status) {
	for rest := response.ProtoReflect().GetUnknown(); len(rest) > 0; {
		number, kind, size := protowire.ConsumeField(rest)
		if size < 0 {
			return nil
		}
		if number == statusField && kind == protowire.BytesType {
			text, _ := protowire.ConsumeBytes(rest[protowire.SizeTag(number):])
			if json.Unmarshal(text, &s) != nil {
				return nil
			}
			return s
		}
		rest = rest[size:]
	}
	return nil
}

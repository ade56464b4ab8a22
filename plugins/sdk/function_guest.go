//go:build wasip1

package sdk

import "github.com/kvnode/kvnode/plugins/abi"

// lastWrites keeps the last command's values alive until the host has read them.
//
//nolint:gochecknoglobals // like guest
var lastWrites []abi.Write

// ServeCall runs f on the frame at an address, and returns the status. It implements the exports of
// packages command and query; plugins do not call it.
func ServeCall(f Function, frame uint32) int32 {
	defer trapOnPanic()
	buf := frameBytes()
	status := abi.StatusDone
	c, err := decodeCall(buf, frame)
	if err == nil {
		guest.output, lastWrites, err = invoke(f, c)
	}
	if err != nil {
		guest.output, lastWrites, status = []byte(err.Error()), nil, abi.StatusRefused
	}
	abi.EncodeReply(buf, guest.output, address(guest.output))
	for i, w := range lastWrites {
		abi.EncodeWrite(buf, i, w, address(w.Value))
	}
	return int32(status)
}

// decodeCall reads the frame in buf, whose address is addr.
func decodeCall(buf []byte, addr uint32) (Call, error) {
	f, err := abi.DecodeFunction(buf, addr)
	if err != nil {
		return Call{}, err
	}
	c := Call{Arg: f.Arg, Now: f.Now, Seed: f.Seed, Records: make([]*Record, len(f.Records))}
	for i, r := range f.Records {
		c.Records[i] = &Record{Key: r.Key, Value: r.Value, Absent: r.IsAbsent, TTLMillis: r.TTL}
	}
	return c, nil
}

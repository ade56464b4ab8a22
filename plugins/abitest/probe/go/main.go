// The probe of plugins/abitest, in Go.
package main

import (
	"bytes"
	"errors"
	"strconv"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/changes"
	"github.com/kvnode/kvnode/plugins/sdk/config"
)

func init() {
	sdk.Handle(probe)
	config.Handle(checkConfig)
	changes.Handle(listChanges)
}

func listChanges(e sdk.Edit) ([]sdk.Change, error) {
	if len(e.Value) == 0 {
		return nil, errors.New("empty")
	}
	return []sdk.Change{
		{Place: sdk.Hash(e.Key), Value: sdk.Hash(e.Value)},
		{Place: sdk.Hash(e.Config), Value: sdk.Hash(e.Base), Kind: sdk.Removed},
	}, nil
}

func checkConfig(text []byte) error {
	if reason, ok := bytes.CutPrefix(text, []byte("!")); ok {
		return errors.New(string(reason))
	}
	return nil
}

func probe(c sdk.Conflict) sdk.Verdict {
	name, arg, _ := bytes.Cut(c.Key, []byte(":"))
	switch string(name) {
	case "keep":
		return sdk.Keep()
	case "delete":
		return sdk.Delete()
	case "pick":
		return number(arg, sdk.Pick)
	case "set":
		return sdk.Set(arg)
	case "grow":
		return number(arg, grow)
	case "echo":
		return sdk.Set(dump(c))
	case "config":
		return sdk.Set(c.Config)
	case "overlaps":
		return overlaps(c, arg)
	case "stamp":
		return stamp(c, arg)
	case "error":
		return sdk.Fail(string(arg))
	case "log":
		println(string(arg))
		return sdk.Keep()
	case "trap":
		panic("as asked")
	}
	return sdk.Fail("unknown command " + strconv.Quote(string(name)))
}

func overlaps(c sdk.Conflict, arg []byte) sdk.Verdict {
	v := sdk.Set(arg)
	if string(arg) == "error" {
		v = sdk.Fail("error")
	}
	for _, version := range c.Versions {
		v = v.WithOverlaps(string(version.Value))
	}
	return v
}

func stamp(c sdk.Conflict, place []byte) sdk.Verdict {
	s, ok := c.StampAt(sdk.Hash(place))
	if !ok {
		return sdk.Keep()
	}
	var out []byte
	for _, n := range []uint64{s.Value, uint64(s.Kind), s.Time, s.Earliest, uint64(c.Edit)} {
		out = strconv.AppendUint(append(out, ' '), n, 10)
	}
	return sdk.Set(out[1:])
}

// number calls f with the number in arg.
func number(arg []byte, f func(int) sdk.Verdict) sdk.Verdict {
	n, err := strconv.Atoi(string(arg))
	if err != nil {
		return sdk.Fail(err.Error())
	}
	return f(n)
}

func grow(n int) sdk.Verdict {
	value := make([]byte, n)
	for i := range value {
		value[i] = byte(i % 251)
	}
	return sdk.Set(value)
}

func dump(c sdk.Conflict) []byte {
	out := blob([]byte("key "), c.Key)
	out = append(strconv.AppendUint(append(out, "\nnow "...), c.Now, 10), "\nseed "...)
	out = append(strconv.AppendUint(out, c.Seed, 10), '\n')
	for _, v := range c.Versions {
		out = version(append(out, "version "...), v)
		if v.Expires != 0 {
			out = append(strconv.AppendUint(append(out, "expires "...), v.Expires, 10), '\n')
		}
	}
	switch {
	case c.Base != nil:
		return version(append(out, "base "...), *c.Base)
	case c.New:
		return append(out, "base new\n"...)
	}
	return append(out, "base none\n"...)
}

func version(out []byte, v sdk.Version) []byte {
	out = append(strconv.AppendUint(out, v.Time, 10), ' ')
	out = append(strconv.AppendUint(out, v.Origin, 10), ' ')
	if v.Deleted {
		return append(blob(append(out, "1 "...), v.Value), '\n')
	}
	return append(blob(append(out, "0 "...), v.Value), '\n')
}

func blob(out, b []byte) []byte {
	out = append(strconv.AppendInt(out, int64(len(b)), 10), ':')
	return append(out, b...)
}

func main() {}

// The probe of plugins/abitest, in Go.
package main

import (
	"bytes"
	"errors"
	"strconv"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/config"
)

func init() {
	sdk.Handle(probe)
	config.Handle(checkConfig)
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

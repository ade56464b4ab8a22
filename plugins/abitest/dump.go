package abitest

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/plugins"
)

// dump is what the command echo answers.
func dump(in plugins.Input, seed uint64) []byte {
	out := blob([]byte("key "), in.Key)
	out = fmt.Appendf(out, "\nnow %d\nseed %d\n", in.Versions[len(in.Versions)-1].Time, seed)
	for i := range in.Versions {
		out = version(out, "version", &in.Versions[i])
		if expiry := in.Versions[i].Expires; expiry != 0 {
			out = fmt.Appendf(out, "expires %d\n", expiry)
		}
	}
	switch {
	case in.Base != nil:
		return version(out, "base", in.Base)
	case in.New:
		return append(out, "base new\n"...)
	default:
		return append(out, "base none\n"...)
	}
}

// dumpCall is what a function of the probe replies to echo.
func dumpCall(kind functions.Kind, in functions.Input) []byte {
	out := blob([]byte(kind+" "), in.Arg)
	out = fmt.Appendf(out, "\nnow %d\nseed %d\n", in.Now.UnixMilli(), in.Seed)
	for _, r := range in.Records {
		flag := 0
		if r.IsAbsent {
			flag = 1
		}
		out = blob(append(out, "key "...), []byte(r.Key))
		out = fmt.Appendf(out, "\nvalue %d %d ", flag, r.TTL.Milliseconds())
		out = append(blob(out, r.Value), '\n')
	}
	return out
}

// required returns the conflict without the features that an SDK may omit: the New flag and expiry
// times.
func required(in plugins.Input) plugins.Input {
	in.New, in.Versions = false, slices.Clone(in.Versions)
	for i := range in.Versions {
		in.Versions[i].Expires = 0
	}
	return in
}

// version appends the line of one version.
func version(out []byte, name string, v *plugins.Version) []byte {
	deleted := 0
	if v.Deleted {
		deleted = 1
	}
	out = fmt.Appendf(out, "%s %d %d %d ", name, v.Time, v.Origin, deleted)
	return append(blob(out, v.Value), '\n')
}

// blob appends a length, a colon and the bytes.
func blob(out, b []byte) []byte {
	out = append(strconv.AppendInt(out, int64(len(b)), 10), ':')
	return append(out, b...)
}

package plugins

import (
	"bytes"
	"fmt"
	"math"
	"math/bits"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/plugins/abi"
)

// Version is one of the concurrent versions of a key. The host reads its Value during Resolve only.
type Version = abi.Sibling

// MaxExpires is the latest expiry time of a Version.
const MaxExpires = abi.MaxExpires

// Input is one conflict.
type Input struct {
	Key []byte
	// Versions holds two or more versions, strictly ascending by (Time, Origin). The handler gets
	// the last one's time as the current time.
	Versions []Version
	// Base is the version that all of them overwrote; nil when it is not known or there is none.
	Base *Version
	// New means that there never was a base, because every side created the key independently. It
	// is ignored if Base is set.
	New bool
	// Config is the table's handler configuration, or empty. It should have passed
	// [Module.CheckConfig]. The verdict is Failed if the module accepts none.
	Config []byte
	// RemovalsWin is the table's choice; see [abi.FlagRemovalsWin].
	RemovalsWin bool
	// Stamps are the key's field stamps, in any order and each with another place. Edit is the index of the
	// version whose change is being applied to the other. A module without list_changes gets neither.
	Stamps []abi.Stamp
	Edit   int
}

// Size returns the size of the input's frame in bytes, to which the limits per byte apply.
func (in *Input) Size() uint64 {
	f := abi.Frame{Key: in.Key, Versions: in.Versions, Base: in.Base, Config: in.Config, Stamps: in.Stamps}
	return f.Size()
}

// Kind is what a handler decided.
type Kind int

// The verdicts of a handler.
const (
	// Keep: the handler leaves the conflict unresolved.
	Keep Kind = iota
	// Set: Value is what readers see.
	Set
	// Delete: readers see no value.
	Delete
	// Pick: readers see the version at Index, which may be a delete.
	Pick
	// Failed: the handler cannot decide, or the frame or output exceeds its limit. Message says
	// why.
	Failed
)

// String returns the verdict's name in the journal: "keep", "set", "delete", "pick", "failed".
func (k Kind) String() string {
	switch k {
	case Keep:
		return "keep"
	case Set:
		return "set"
	case Delete:
		return "delete"
	case Pick:
		return "pick"
	case Failed:
		return "failed"
	default:
		return fmt.Sprintf("Kind(%d)", int(k))
	}
}

// Verdict is the outcome of a call: a function of module, limits and input, the same at every node.
type Verdict struct {
	Kind Kind
	// Value is owned by the caller for Set, and aliases the input for Pick.
	Value []byte
	// Index is the version that Pick names.
	Index int
	// Message is the text of Failed, at most 4 KiB of UTF-8.
	Message string
	// NumOverlaps is the number of places where a Set or Delete had to choose between changes. Overlaps lists
	// them in at most 4 KiB of UTF-8, so it may have fewer. The handler defines what a place is.
	Overlaps    []string
	NumOverlaps int
	// Fuel is how much the call used.
	Fuel uint64
}

// String formats the verdict: `set "plum"`, "pick 1", `failed "not a cart"`.
func (v Verdict) String() string {
	switch v.Kind {
	case Set:
		return fmt.Sprintf("set %q", v.Value)
	case Pick:
		return fmt.Sprintf("pick %d", v.Index)
	case Failed:
		return fmt.Sprintf("failed %q", v.Message)
	case Keep, Delete:
	}
	return v.Kind.String()
}

// validate returns ErrInput unless there are at least two versions in strictly ascending order.
func (in *Input) validate(takesOneVersion bool) error {
	if len(in.Versions) == 0 || len(in.Versions) == 1 && !takesOneVersion {
		return fmt.Errorf("%w: it has %d", ErrInput, len(in.Versions))
	}
	for i := range in.Versions[1:] {
		a, b := &in.Versions[i], &in.Versions[i+1]
		if a.Time > b.Time || a.Time == b.Time && a.Origin >= b.Origin {
			return fmt.Errorf("%w: version %d", ErrInput, i+1)
		}
	}
	return in.validateStamps()
}

// fill sets f to the frame for this input.
func (in *Input) fill(f *abi.Frame) {
	f.Key, f.Versions, f.Base, f.New, f.Config = in.Key, in.Versions, in.Base, in.New, in.Config
	f.RemovalsWin = in.RemovalsWin
	f.Now, f.Seed = in.Versions[len(in.Versions)-1].Time, in.seed()
}

// seed hashes the key, the versions, the base and the configuration, so that it is the same on
// every node. An empty configuration does not change it.
func (in *Input) seed() uint64 {
	seed := xxh3.Hash(in.Key)
	for i := range in.Versions {
		seed = mix(seed, &in.Versions[i])
		if expiry := in.Versions[i].Expires; expiry != 0 {
			seed = fold(seed^expiry, foldStep)
		}
	}
	if in.Base != nil {
		seed = mix(seed, in.Base)
	}
	if len(in.Config) > 0 {
		seed = fold(seed^xxh3.Hash(in.Config), foldStep)
	}
	return seed
}

// mix adds a version to a seed by folded multiplication, as in wyhash (Wang Yi, 2019). The values
// are hashed independently of the seed, so that the processor can overlap the work.
func mix(seed uint64, v *Version) uint64 {
	origin := v.Origin
	if v.Deleted {
		origin = ^origin
	}
	return fold(seed^xxh3.Hash(v.Value), fold(v.Time^splitMixStep, origin^foldStep))
}

// foldStep is a multiplier of SplitMix64.
const foldStep = 0xbf58476d1ce4e5b9

// fold multiplies to 128 bits, and folds the halves.
func fold(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}

// frameViolation says why a frame of this size exceeds the limits, or returns "".
func (l *Limits) frameViolation(f *abi.Frame, size uint64) string {
	if len(f.Versions) > l.Versions {
		return fmt.Sprintf("%d versions, at most %d are allowed", len(f.Versions), l.Versions)
	}
	if size > l.FrameBytes {
		return fmt.Sprintf("a frame of %d bytes, at most %d are allowed", size, l.FrameBytes)
	}
	return ""
}

// setFromOutput sets v, apart from its fuel, from a decoded output.
func (v *Verdict) setFromOutput(out *abi.Output, f *abi.Frame, limits *Limits) {
	switch out.Status {
	case abi.StatusKeep:
		*v = Verdict{Kind: Keep}
	case abi.StatusDelete:
		*v = Verdict{Kind: Delete}
	case abi.StatusPick:
		*v = Verdict{Kind: Pick, Index: out.Index, Value: f.Versions[out.Index].Value}
	case abi.StatusError:
		*v = Verdict{Kind: Failed, Message: message(out.Value)}
	case abi.StatusSet:
		if uint64(len(out.Value)) > limits.OutputBytes {
			*v = Verdict{Kind: Failed}
			v.Message = fmt.Sprintf("the handler's value has %d bytes, at most %d are allowed", len(out.Value), limits.OutputBytes)
			return
		}
		*v = Verdict{Kind: Set, Value: append([]byte{}, out.Value...)}
	}
	if out.NumOverlaps > 0 {
		v.NumOverlaps = int(min(out.NumOverlaps, math.MaxInt32))
		v.Overlaps = places(out.Overlaps, v.NumOverlaps)
	}
}

// places returns at most n places of a handler's list of overlaps. A last line without its line end
// counts, unless the list is long enough to have been cut.
func places(list []byte, n int) []string {
	if len(list) >= abi.MaxOverlapBytes {
		list = list[:bytes.LastIndexByte(list[:abi.MaxOverlapBytes], '\n')+1]
	}
	var all []string
	for line := range strings.Lines(strings.ToValidUTF8(string(list), "?")) {
		if len(all) == n {
			break
		}
		all = append(all, strings.TrimSuffix(line, "\n"))
	}
	return all
}

// maxMessageBytes is how much of a handler's own error is kept.
const maxMessageBytes = 4 << 10

// message truncates a handler's error message and makes it valid UTF-8.
func message(b []byte) string {
	b = b[:min(len(b), maxMessageBytes)]
	return string(bytes.ToValidUTF8(bytes.TrimSpace(b), []byte("?")))
}

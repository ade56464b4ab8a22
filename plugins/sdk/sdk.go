// Package sdk is the library for plugins written in Go: conflict handlers and functions.
//
// # Rules and checks
//
// For JSON documents, start with package rules, which adds your functions to json-merge, and package
// writes, which refuses writes. `kvnode plugin new NAME --rules` creates a project with both.
//
// # Handlers
//
// A complete handler:
//
//	package main
//
//	import "github.com/kvnode/kvnode/plugins/sdk"
//
//	func init() { sdk.Handle(newest) }
//
//	func newest(c sdk.Conflict) sdk.Verdict { return sdk.Pick(len(c.Versions) - 1) }
//
//	func main() {}
//
// Build it with the standard Go toolchain:
//
//	GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -ldflags="-s -w" -o newest.wasm .
//
// A handler that uses Conflict.Base should be three-way: register it with Handle of package
// threeway instead. It sees deletes if it is three-way, or was checked with deletes in its fixtures.
//
// A handler is a pure function of the Conflict. It has no access to files, the network, the
// environment, a clock or randomness, and nothing that it stores survives the call. What it prints
// appears in the node's log. A panic is a trap, which restarts the merging node, so a handler that
// simply cannot decide should return Fail.
//
// A plugin may import any package, but opening a file or a socket fails. time.Now gives the time of the
// write in a check, that of the call in a function, and the start of 1970 in a merge. time.Local is UTC.
// `kvnode plugin build` embeds the time zones if the plugin uses time.LoadLocation. Random numbers are
// never secret. Those of crypto/rand differ between the calls of a function, and all others repeat.
//
// The package compiles on every platform, so a handler can be tested with plain "go test": call it
// with NewConflict, or through Run.
//
// # Configuration and overlaps
//
// A table can give its handler a configuration, which the handler finds in Conflict.Config. A module
// accepts one only if it registers a check for it with package config:
//
//	func init() { config.Handle(func(text []byte) error { _, err := parseRules(text); return err }) }
//
// Where a handler has to choose between two changes, it should report the place, so that users can
// find what lost:
//
//	return sdk.Set(merged).WithOverlaps("/title")
//
// # Field stamps
//
// A merged value has the time of its latest edit, whatever that changed. To learn which side has changed
// one field last, a three-way handler registers a [Lister] with package changes, and asks
// [Conflict.StampAt] where both sides have changed a field.
//
// # Functions
//
// A plugin registers its command with package command, and its query with package query. It needs
// no handler. This command stores its argument and replies with the old value:
//
//	import (
//		"github.com/kvnode/kvnode/plugins/sdk"
//		"github.com/kvnode/kvnode/plugins/sdk/command"
//	)
//
//	func init() { command.Handle(swap) }
//
//	func swap(c sdk.Call) ([]byte, error) {
//		old := c.Records[0].Value
//		c.Records[0].Set(c.Arg)
//		return old, nil
//	}
//
// A function is built and isolated like a handler, but its panic is only an error for the caller.
// Test it with NewCall and RunCommand or RunQuery.
package sdk

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/plugins/abi"
)

// Version is one of the concurrent versions of a key. Its Value is valid during the call and must
// not be written to.
type Version = abi.Sibling

// Conflict is a handler's input.
type Conflict struct {
	// Key is the key of all versions; valid during the call.
	Key []byte
	// Versions are two or more, ascending by (Time, Origin) on every node: the last is the newest.
	Versions []Version
	// Base is the version that all of Versions overwrote, for three-way merges. It is nil if the
	// node does not know it, or if there never was one (see New).
	Base *Version
	// New means that every side created the key independently, so everything in the versions is an
	// addition. It is false on nodes that cannot tell.
	//
	// With neither Base nor New, an element that one side lacks may or may not have been removed
	// there. A three-way merge should then decide only if that makes no difference, and otherwise
	// return Fail.
	New bool
	// Now is the time of the newest version. There is no other clock.
	Now uint64
	// Seed is the same on every node for the same conflict: seed random decisions with it.
	Seed uint64
	// Config is the table's handler configuration, or empty; valid during the call. It has passed the
	// check that the module registered with package config.
	Config []byte
	// Stamps has the newest known change of up to 128 places, if the module lists changes. If there are
	// any, Edit is the index of the version whose change is being applied to the other.
	Stamps []Stamp
	Edit   int
	// Place is set in a call for one rule of package rules. The versions and the base then have only the
	// JSON of that place.
	Place *Place
}

// Place is a value in a JSON document that both sides have changed.
type Place = abi.Place

// Size returns the combined size of the versions' values and the base, in bytes. A handler's fuel
// use grows with it, and running out of fuel is a trap, so refuse oversized conflicts with Fail.
func (c Conflict) Size() int {
	size := 0
	for _, v := range c.Versions {
		size += len(v.Value)
	}
	if c.Base != nil {
		size += len(c.Base.Value)
	}
	return size
}

// Handler decides one conflict. The same input must give the same verdict.
type Handler func(Conflict) Verdict

// Verdict is a handler's decision. Make one with Keep, Set, Delete, Pick or Fail; the zero Verdict
// is Keep.
type Verdict struct{ output abi.Output }

// Keep leaves the conflict unresolved. All versions stay, and readers see the newest and learn that
// there are others.
func Keep() Verdict { return Verdict{} }

// Set makes value what readers see. The node copies it when the handler returns.
func Set(value []byte) Verdict {
	return Verdict{abi.Output{Status: abi.StatusSet, Value: value}}
}

// Delete makes the key absent for readers.
func Delete() Verdict { return Verdict{abi.Output{Status: abi.StatusDelete}} }

// Pick makes Versions[index] what readers see. An index that does not exist is a trap.
func Pick(index int) Verdict {
	return Verdict{abi.Output{Status: abi.StatusPick, Index: index}}
}

// Fail reports that the handler cannot decide. All versions stay, and users see the reason,
// truncated to 4 KiB. It is not a trap.
func Fail(reason string) Verdict {
	return Verdict{abi.Output{Status: abi.StatusError, Value: []byte(reason)}}
}

// WithOverlaps returns v with further overlaps: places, such as JSON Pointers or line numbers, where
// the handler had to choose between changes. It has no effect unless v is a Set. A place is counted
// but not listed if it contains a line end, or if the list would exceed 4 KiB.
func (v Verdict) WithOverlaps(places ...string) Verdict {
	if v.output.Status != abi.StatusSet {
		return v
	}
	list := slices.Clip(v.output.Overlaps) // other copies of v keep their list
	for _, place := range places {
		if len(list)+len(place) < abi.MaxOverlapBytes && !strings.Contains(place, "\n") {
			list = append(append(list, place...), '\n')
		}
	}
	v.output.Overlaps, v.output.NumOverlaps = list, v.output.NumOverlaps+uint32(len(places))
	return v
}

// String formats the verdict: keep, set "...", delete, pick 1, fail "...". Overlaps follow a set:
// set "..."; overlap "/a"; overlap "/b"; 2 more.
func (v Verdict) String() string {
	switch v.output.Status {
	case abi.StatusKeep:
		return "keep"
	case abi.StatusSet:
		return "set " + strconv.Quote(string(v.output.Value)) + v.overlapsText()
	case abi.StatusDelete:
		return "delete"
	case abi.StatusPick:
		return "pick " + strconv.Itoa(v.output.Index)
	case abi.StatusError:
		return "fail " + strconv.Quote(string(v.output.Value))
	}
	return "status " + strconv.Itoa(int(v.output.Status))
}

func (v Verdict) overlapsText() string {
	var text strings.Builder
	unlisted := uint64(v.output.NumOverlaps)
	for place := range strings.Lines(string(v.output.Overlaps)) {
		text.WriteString("; overlap " + strconv.Quote(strings.TrimSuffix(place, "\n")))
		unlisted--
	}
	if unlisted > 0 {
		text.WriteString("; " + strconv.FormatUint(unlisted, 10) + " more")
	}
	return text.String()
}

// NewConflict makes a conflict for a test: the values, oldest first, each from another origin. Its
// base is not known.
func NewConflict(key string, values ...string) Conflict {
	c := Conflict{Key: []byte(key), Now: uint64(len(values)), Seed: 1, Versions: make([]Version, len(values))}
	for i, v := range values {
		c.Versions[i] = Version{Value: []byte(v), Time: uint64(i + 1), Origin: uint64(i + 1)}
	}
	return c
}

// WithBase returns c with a base that is older than all its versions. It is for tests.
func (c Conflict) WithBase(value string) Conflict {
	c.Base, c.New = &Version{Value: []byte(value)}, false
	return c
}

// AsNew returns c with New set and no base. It is for tests.
func (c Conflict) AsNew() Conflict {
	c.Base, c.New = nil, true
	return c
}

// WithConfig returns c with a handler configuration. It is for tests.
func (c Conflict) WithConfig(config string) Conflict {
	c.Config = []byte(config)
	return c
}

// WithPlace returns c as a call for one rule, to which json-merge offers merged. It is for tests.
func (c Conflict) WithPlace(rule, pointer, merged string) Conflict {
	c.Place = &Place{Rule: []byte(rule), Pointer: []byte(pointer), Merged: []byte(merged)}
	return c
}

// Run calls h the way a node does, for a test: c travels through the frame that a module receives,
// and the verdict comes back through it. It returns an error for a verdict that a node would treat
// as a trap.
func Run(h Handler, c Conflict) (Verdict, error) {
	frame := abi.Frame{Key: c.Key, Versions: c.Versions, Base: c.Base, New: c.New, Now: c.Now, Seed: c.Seed, Config: c.Config, Stamps: c.Stamps, Edit: c.Edit, Place: c.Place}
	memory := make([]byte, frame.Size())
	frame.Encode(memory, 0)
	v, err := serve(h, memory, 0)
	if err != nil {
		return Verdict{}, err
	}
	at := uint32(len(memory))
	memory = slices.Concat(memory, v.output.Value, v.output.Overlaps)
	abi.EncodeOutput(memory, v.output, at)
	abi.EncodeOverlaps(memory, v.output, at+uint32(len(v.output.Value)))
	var out abi.Output
	if err := out.Decode(memory, 0, int32(v.output.Status), len(c.Versions)); err != nil {
		return Verdict{}, err
	}
	out.Value, out.Overlaps = bytes.Clone(out.Value), bytes.Clone(out.Overlaps)
	return Verdict{out}, nil
}

// serve decodes the frame in buf, whose address is addr, and calls h.
func serve(h Handler, buf []byte, addr uint32) (Verdict, error) {
	f, err := abi.Decode(buf, addr)
	if err != nil {
		return Verdict{}, err
	}
	if h == nil {
		return Fail("the module has no handler: call sdk.Handle in an init function"), nil
	}
	return h(Conflict{Key: f.Key, Versions: f.Versions, Base: f.Base, New: f.New, Now: f.Now, Seed: f.Seed, Config: f.Config, Stamps: f.Stamps, Edit: f.Edit, Place: f.Place}), nil
}
